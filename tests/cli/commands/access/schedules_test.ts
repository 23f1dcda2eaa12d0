/** Tests that a withdrawal of access names the schedules that the access has left running. */
import assert from "node:assert/strict";
import {
  type SecureCluster,
  withSecureCluster,
} from "../../support/secure_cluster.ts";

const REMOVAL =
  /schedule "promo" of topic orders, declared by shop, .*`proglog queues schedule orders promo --delete`/;

/** Creates a user with the given flags, and returns the options that run a command as it. */
async function createUser(
  { expect }: SecureCluster,
  nameAndFlags: string,
): Promise<{ env: Record<string, string> }> {
  const token = await expect(`users create ${nameAndFlags}`, /added/);
  return { env: { PROGLOG_AUTH_TOKEN: token.trim() } };
}

Deno.test("every revocation names the schedules that rely on the access", () =>
  withSecureCluster(async (cluster) => {
    const { expect, run, directory } = cluster;
    await expect("topics create orders", /orders/);
    await expect("access roles create writers --grant produce:orders", /added/);
    const shop = await createUser(cluster, "shop --grant consume:orders");
    await expect("access roles assign writers shop", /added/);
    await expect("queues schedule orders promo x --every 1h", /set/, shop);
    await expect("queues schedule orders report x --every 1h", /set/);
    const rules = await expect("access export", /member writers shop/);
    Deno.writeTextFileSync(
      `${directory}/rules`,
      rules.replace("member writers shop\n", ""),
    );
    for (
      const line of [
        "users token revoke shop",
        "users disable shop",
        "users delete shop",
        "access revoke role:writers produce:orders",
        "access roles unassign writers shop",
        "access roles delete writers",
        "access deny shop produce:orders",
        "access apply $D/rules",
      ]
    ) {
      const { code, err } = await run(`${line} --dry-run`);
      assert.equal(code, 0, err);
      assert.match(err, REMOVAL, line);
      assert.doesNotMatch(err, /report/, line);
    }
    const unrelated = await run("access revoke shop consume:orders --yes");
    assert.doesNotMatch(unrelated.err, /schedule/);

    await expect("users delete shop --yes", REMOVAL);
    assert.match((await run("doctor")).out, /promo/);
    await expect("queues schedule orders promo --delete", /deleted/);
    assert.doesNotMatch((await run("doctor")).out, /promo/);
  }));

Deno.test("the revocation of a certificate names the schedules of its user", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create orders", /orders/);
    await expect("access grant nobody produce:orders", /added/);
    await expect("queues schedule orders a x --every 1h --as nobody", /set/);
    await expect("users cert revoke nobody --yes", /schedule "a" .* by nobody/);
  }));

Deno.test("the user that last declared a schedule is its author", () =>
  withSecureCluster(async (cluster) => {
    const { expect, root } = cluster;
    const listNotes = async () =>
      (await root.access.listPage({ includeNotes: true })).notes.join("\n");
    await expect("topics create orders", /orders/);
    const shop = await createUser(cluster, "shop --grant produce:orders");
    const declare = "queues schedule orders promo unwanted --every 1h";
    await expect(declare, /set/, shop);
    await expect("queues schedule orders", /AUTHOR +DATA\n.* shop +unwanted/);
    assert.equal(await listNotes(), "");
    await expect("users disable shop --yes", REMOVAL);
    assert.match(await listNotes(), REMOVAL);
    await expect(declare, /unchanged/);
    await expect("queues schedule orders --json", /"author":"root"/);
    assert.equal(await listNotes(), "");
  }));

Deno.test("a note quotes the ID of a schedule, and hides it from a caller that cannot see the topic", () =>
  withSecureCluster(async (cluster) => {
    const { expect, run } = cluster;
    await expect("topics create orders", /orders/);
    const shop = await createUser(cluster, "shop --grant produce:orders");
    const monitor = await createUser(cluster, "eye --grant describe:cluster");
    await expect("queues schedule --every 1h -- orders -a;b", /set/, shop);
    await expect(
      "users disable shop --yes",
      /`proglog queues schedule --delete -- orders '-a;b'`/,
    );
    const { out } = await run("doctor --json", monitor);
    assert.match(out, /1 schedule on topics that you may not see/);
    assert.doesNotMatch(out, /a;b/);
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
