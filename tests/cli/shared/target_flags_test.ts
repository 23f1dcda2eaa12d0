/** Tests that a suggested command selects the cluster of the command that has printed it. */
import assert from "node:assert/strict";
import { addTargetFlags } from "../../../cli/shared/target_flags.ts";
import {
  CONFIRMED,
  PAUSE_LABEL,
} from "../../../core/cluster/logs/retention_pause.ts";
import { withSecureCluster } from "../support/secure_cluster.ts";
import { TestCluster } from "../support/cluster.ts";

Deno.test("addTargetFlags() puts the flags before the arguments of each command", () => {
  const flags = { cluster: " C", identity: " I" };
  const rows = {
    "`proglog topics delete -- -a`": "`proglog topics delete C I -- -a`",
    "`proglog consume a | proglog produce b`":
      "`proglog consume C I a | proglog produce C I b`",
    "`proglog access grants-only on`": "`proglog access grants-only C on`",
    "`proglog cluster feature-level unpin`":
      "`proglog cluster feature-level unpin C I`",
    "`proglog queues --topic a`": "`proglog queues --topic a`",
    "`proglog repair verify DIR`": "`proglog repair verify DIR`",
  };
  for (const [message, expected] of Object.entries(rows)) {
    assert.equal(addTargetFlags(message, flags), expected);
  }
});

Deno.test("an error and doctor repeat the address of their command line", async () => {
  await using cluster = await TestCluster.start();
  const flag = `--addr ${cluster.address}`;
  const run = (line: string) => cluster.run(line.split(" "));
  const missing = "consume --topic missing";
  assert.match((await run(missing)).err, /topics create NAME`/);
  const { err } = await run(`${missing} ${flag}`);
  assert.ok(err.includes(`topics create ${flag} NAME`), err);

  await cluster.create("kept", "a");
  await cluster.client.logs.alter("kept", {
    labels: { [PAUSE_LABEL]: CONFIRMED },
  });
  const { out } = await run(`doctor ${flag}`);
  assert.ok(out.includes(`topics release ${flag} --all`), out);
});

Deno.test("a denial does not advise a grant in the context of the denied user", () =>
  withSecureCluster(async ({ expect, address }) => {
    const token = await expect("users create a --grant consume:shop", /add/);
    await expect(`config context add mine addr=${address}`, /mine/);
    await expect(
      "status --context mine",
      /`proglog access grant --addr \S+ a describe:cluster`/,
      { env: { PROGLOG_AUTH_TOKEN: token.trim() }, code: 1 },
    );
  }));
