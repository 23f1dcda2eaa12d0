/**
 * Tests that every destructive command supports `--dry-run` and reports its
 * plan in the same format.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { Workspace } from "./support/process.ts";

Deno.test("--dry-run prints a plan for each destructive command and changes nothing", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const names = cluster.names.join(", ");
    const last = cluster.names.at(-1) ?? "";
    const dryRun = async (...args: string[]) => {
      const run = await cluster.workspace.run([
        ...args,
        "--dry-run",
        "--json",
        ...cluster.agent(last).address,
      ]);
      const plan = JSON.parse(run.stdout);
      assert.equal(plan.done, false);
      return { ...plan, code: run.code, stderr: run.stderr };
    };
    await cluster.run("topics", "create", "orders");
    await cluster.run("produce", "--log", "orders", "a", "b", "c");
    await cluster.run("produce", "--log", "orders", "d");
    await cluster.run(
      ...["consume", "--log", "orders", "--cursor", "billing", "--count", "1"],
    );

    const trim = await dryRun("topics", "trim", "orders", "--before", "3");
    assert.equal(trim.records, 3);
    assert.ok(trim.bytes > 0);
    const [billing] = trim.cursors;
    assert.deepEqual(
      [billing.cursor, billing.from_offset, billing.to_offset, billing.skipped],
      ["billing", 1, 3, 2],
    );
    for (const name of cluster.names) {
      // Every node rejects the trim, because followers forward it to the
      // leader.
      const beyond = ["topics", "trim", "orders", "--before", "1767225600"];
      const { code, stderr } = await cluster.workspace.run([
        ...beyond,
        ...cluster.agent(name).address,
      ]);
      assert.equal(code, 1);
      assert.match(stderr, /before offset 1767225600: its next offset is 4/);
    }
    const setSizeLimit = ["topics", "set", "orders", "--retention-bytes", "1"];
    assert.equal(
      (await dryRun(...setSizeLimit)).records,
      3,
      "the last entry is kept",
    );
    const setAgeLimit = ["topics", "set", "default", "--retention-age", "1h"];
    assert.equal((await dryRun(...setAgeLimit)).records, 0);
    assert.equal((await dryRun("topics", "delete", "orders")).cursor_count, 1);
    const reset = ["groups", "reset", "billing", "--topic", "orders", "--to"];
    assert.equal((await dryRun(...reset, "earliest")).cursors[0].repeated, 1);
    const deleteCursor = ["groups", "delete", "billing", "--topic", "orders"];
    assert.equal((await dryRun(...deleteCursor)).cursors[0].skipped, 3);

    const remove = await dryRun("cluster", "remove", last);
    assert.equal(remove.code, 1);
    assert.match(
      remove.stderr,
      /: it is alive.*; stop it first, or add --force/,
    );
    assert.equal(remove.before.voters.join(", "), names);
    assert.equal(remove.after.voters.length, 2);
    const drain = await dryRun("cluster", "drain");
    assert.deepEqual([drain.after.reachable, drain.remarks], [2, []]);
    assert.equal((await dryRun("cluster", "leave")).after.voters.length, 2);

    assert.equal(
      await cluster.run("consume", "--log", "orders"),
      "a\nb\nc\nd\n",
    );
    await cluster.untilVoters(cluster.names);
    const cursors = await cluster.run(
      "topics",
      "describe",
      "orders",
      "--partition",
      "0",
      "--json",
    );
    assert.equal(JSON.parse(cursors).cursors[0].next_offset, 1);
  });
});
