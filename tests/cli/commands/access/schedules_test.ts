/** Tests that a schedule runs with the current access of its author. */
import assert from "node:assert/strict";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";
import { until } from "../../../e2e/support/process.ts";

/** Creates a user with the given flags, and returns the options that run a command as it. */
async function createUser(
  { expect }: SecureCluster,
  nameAndFlags: string,
): Promise<{ env: Record<string, string> }> {
  const token = await expect(`users create ${nameAndFlags}`, /added/);
  return { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
}

Deno.test("every withdrawal of access stops the schedules that rely on it, and shows why", () =>
  withSecureCluster(async (cluster) => {
    const { expect, root } = cluster;
    const findError = async () =>
      (await root.queues.schedules("orders"))[0].error;
    await expect("topics create orders", /orders/);
    await expect("access roles create writers --grant produce:orders", /added/);
    const shop = await createUser(cluster, "shop --role writers");
    await expect("queues schedule orders promo x --every 1h", /set/, shop);
    for (
      const [withdrawal, reversal, reason] of [
        ["users disable shop", "users enable shop", /was disabled/],
        [
          "access roles unassign writers shop",
          "access roles assign writers shop",
          /may not write/,
        ],
        [
          "access deny shop produce:orders",
          "access revoke shop produce:orders --denial --yes",
          /may not write/,
        ],
      ]
    ) {
      assert.equal(await findError(), undefined);
      await expect(`${withdrawal} --yes`, /shop/);
      assert.match(await findError(), reason);
      await expect(reversal, /shop/);
    }

    await expect("users delete shop --yes", /removed/);
    const successor = await createUser(cluster, "shop --role writers");
    assert.match(await findError(), /a new user has that name/);
    const declare = "queues schedule orders promo x --every 1h";
    await expect(declare, /unchanged/, successor);
    assert.equal(await findError(), undefined);
  }));

Deno.test("a refused schedule adds no jobs until another user declares it", () =>
  withSecureCluster(async (cluster) => {
    const { expect, root, run } = cluster;
    const listNotes = async () =>
      (await root.access.listPage({ includeNotes: true })).notes.join("\n");
    const findLastMs = async () =>
      (await root.queues.schedules("orders"))[0].lastMs ?? 0;
    await expect("topics create orders", /orders/);
    const shop = await createUser(cluster, "shop --grant produce:orders");
    const monitor = await createUser(cluster, "eye --grant describe:cluster");
    const declare = "queues schedule orders promo unwanted --every 1s";
    await expect(declare, /set/, shop);
    await until("the first job", async () => await findLastMs() > 0);
    await expect("users disable shop --yes", /disabled/);
    const disabledMs = Date.now();
    await until("the refusal", async () => await listNotes() !== "");
    assert.ok(await findLastMs() <= disabledMs);
    assert.match((await run("doctor")).out, /"promo" of topic orders/);
    assert.doesNotMatch((await run("doctor --json", monitor)).out, /promo/);
    await expect("queues schedule orders", /was disabled/);

    await expect(declare, /unchanged/);
    await expect("queues schedule orders --json", /"author":"root"/);
    await until("the next job", async () => await findLastMs() > disabledMs);
    assert.equal(await listNotes(), "");
  }));

Deno.test("a restore names the user who had declared each schedule", () =>
  withSecureCluster(async (cluster) => {
    const { expect, run } = cluster;
    await expect("topics create orders", /orders/);
    const shop = await createUser(cluster, "shop --grant produce:orders");
    await expect("queues schedule orders promo x --every 1h", /set/, shop);
    assert.equal((await run("backup take $D/f")).code, 0);
    const { err } = await run("backup restore $D/f --topic orders=copy");
    assert.match(err, /"promo" \(declared by shop\)/);
  }));
