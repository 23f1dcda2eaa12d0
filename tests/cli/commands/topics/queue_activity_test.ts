/** Tests the time of the last activity that `proglog groups` shows for a queue. */
import assert from "node:assert/strict";
import { formatGroupTable } from "../../../../cli/commands/topics/group_output.ts";
import { withSecureCluster } from "../../support/secure_cluster.ts";

Deno.test("groups does not report a queue as inactive while its first job is open", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("produce -t mail stuck a", /0/);
    await expect("queues discard mail 1 --yes", /1/);
    await expect("groups", /^mail .* unknown +root$/m);
    await expect("groups describe mail --kind queue", /^active +unknown$/m);
    await expect("queues discard mail 0 --yes", /0/);
    await expect("groups", /^mail .* changed (at most )?\d+ s ago +root$/m);
  }));

Deno.test("formatGroupTable() shows the activity of a share group like that of a queue", () => {
  const format = (records: number, memberCount = 1) => {
    const lag = { records, ageMs: 0 };
    const topics = [{ topic: "mail", lag, uncommittedCount: 0 }];
    const group = {
      name: "a",
      type: "share",
      state: "Stable",
      memberCount,
      activeMs: 1,
      lag,
      topics,
    };
    return formatGroupTable([group as never], {
      nowMs: 300_001,
      width: 200,
    })[1];
  };
  assert.match(format(1), / unknown +-$/);
  assert.match(format(0), / at most 5 min ago +-$/);
  assert.match(format(0, 0), / changed at most 5 min ago +-$/);
});

Deno.test("formatGroupTable() shows the recent activity of a queue whose workers have a backlog", () => {
  const format = (nowMs: number) => {
    const lag = { records: 9, ageMs: 0 };
    const queue = {
      name: "workers",
      kind: "queue",
      state: "Stable",
      memberCount: 1,
      activeMs: 1,
      lag,
      topics: [{ topic: "mail", lag, uncommittedCount: 0 }],
    };
    return formatGroupTable([queue as never], { nowMs, width: 200 })[1];
  };
  assert.match(format(5_001), / at most 5 s ago +-$/);
  assert.match(format(600_001), / unknown +-$/);
});

Deno.test("groups does not present the reset of a group as its activity", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("topics create orders", /created/);
    await expect("groups reset billing -t orders --to earliest", /billing/);
    await expect("groups", /^billing .* orders .* changed \d+ s ago /m);
  }));

Deno.test("groups does not present the last commit of a cursor as its last change", () =>
  withSecureCluster(async ({ expect, root }) => {
    const readCommitTime = async (): Promise<number | undefined> =>
      (await Array.fromAsync(root.cursors.list()))[0]!.committedMs;
    await expect("topics create orders", /created/);
    await expect("produce -t orders a b", /1/);
    await expect("consume -t orders --cursor billing -n 1", /a/);
    const committedMs = await readCommitTime();
    await expect("groups reset billing --kind cursor --to earliest", /moved/);
    assert.equal(await readCommitTime(), committedMs);
    await expect("groups", /^billing .* orders .* \d+ s +\d+ s ago +root$/m);
  }));

Deno.test("groups names the owner of a queue", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("queues set mail", /mail/);
    await expect("groups", /^mail .* root$/m);
    await expect("groups describe mail --kind queue", /^owner +root$/m);
  }));
