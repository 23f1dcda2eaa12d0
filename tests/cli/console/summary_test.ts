/** Tests the console's cluster summary, retention text and sorting of logs. */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../core/timing/time.ts";
import {
  formatRetention,
  summarizeCluster,
} from "../../../cli/console/ui/summary.ts";
import { createSnapshot, sortLogs } from "../../../cli/console/ui/log_rates.ts";
import type { LogInfo, NodeStatus } from "../../../cli/console/ui/messages.ts";

function node(version: string, certificateDays: number): NodeStatus {
  const certificateEndsMs = `${certificateDays * DAY_MS}`;
  const retentionMs = `${7 * DAY_MS}`;
  return { version, certificateEndsMs, retentionMs, logs: [] } as never;
}

Deno.test("summarizeCluster() reports the versions, the earliest certificate expiry and the default retention", () => {
  const summarize = (nodes: NodeStatus[]) =>
    summarizeCluster(nodes, 0).map(({ name, text, isUrgent }) =>
      `${name} ${text}${isUrgent ? "!" : ""}`
    );
  assert.deepEqual(summarize([node("0.2.0", 300), node("0.2.0", 90)]), [
    "Version 0.2.0",
    "Certificates expire in 90 days",
    "Default retention 7 days",
  ]);
  const [versions, certificates] = summarize([
    node("0.2.0", 0),
    node("0.1.0", 5),
  ]);
  assert.equal(versions, "Version 0.1.0 and 0.2.0!");
  assert.equal(certificates, "Certificates expire in 5 days!");
  assert.deepEqual(summarize([]), []);
});

Deno.test("summarizeCluster() reports the default retention and feature level of the leader", () => {
  const follower = { ...node("0.9.0", 90), featureLevel: { level: 14 } };
  const leader = {
    ...follower,
    retentionMs: `${30 * DAY_MS}`,
    featureLevel: { level: 15 },
    logs: [{ raft: { isLeader: true, term: "2" } }],
  };
  const items = summarizeCluster([follower, leader], 0);
  const getText = (name: string) => items.find((it) => it.name === name).text;
  assert.equal(getText("Default retention"), "30 days");
  assert.equal(getText("Feature level"), "15");
});

Deno.test("formatRetention() combines a log's own limits with the defaults", () => {
  const defaults = { retentionMs: `${7 * DAY_MS}`, retentionBytes: "0" };
  const own = (settings: object) => ({ settings: { labels: {}, ...settings } });
  assert.equal(formatRetention(own({}), defaults), "7 days");
  const small = own({ retentionBytes: "2000000" });
  assert.equal(formatRetention(small, defaults), "7 days, 2.0 MB");
  const all = own({ retentionMs: "0" });
  assert.equal(formatRetention(all, defaults), "everything");
  assert.equal(formatRetention(own({}), {}), "the cluster's default");
  const hidden = { ...own({}), hasHiddenSettings: true };
  assert.match(formatRetention(hidden, defaults), /unknown|hidden/);
});

Deno.test("sortLogs() sorts logs by name, size, rate and last record", () => {
  const log = (name: string, nextOffset: number, sizeBytes: number) =>
    ({
      name,
      nextOffset: `${nextOffset}`,
      sizeBytes: `${sizeBytes}`,
      appendedMs: `${1_000 - sizeBytes}`,
    }) as LogInfo;
  const first = createSnapshot(undefined, {
    atMs: 0,
    logs: [log("b", 0, 100), log("a", 0, 50), log("c", 0, 900)],
  });
  const second = createSnapshot(first, {
    atMs: 2_000,
    logs: [log("b", 20, 100), log("a", 10, 50), log("c", 0, 900)],
  });
  assert.deepEqual(second.rates.get("b"), [10]);
  const names = (order: Parameters<typeof sortLogs>[1]) =>
    sortLogs(second, order).map(({ name }) => name).join("");
  assert.equal(names("name"), "abc");
  assert.equal(names("size"), "cba");
  assert.equal(names("rate"), "bac");
  assert.equal(names("appended"), "abc");
});

Deno.test("summarizeCluster() reports the packs and the archive, and highlights a blocked node", () => {
  const storage = {
    archive: { url: "s3://logs" },
    isCurrent: true,
    packCount: "2",
    localPackBytes: "0",
    archivedBytes: "2000000",
    sourceBytes: "9000000",
    damagedPackCount: "0",
    error: "",
  };
  const nodes = [{ ...storage, error: "denied", isCurrent: false }, storage]
    .map((storage) => ({ ...node("0.4.0", 90), storage }) as never);
  assert.deepEqual(summarizeCluster(nodes, 0).slice(-2), [
    { name: "Packs", text: "2.0 MB for 9.0 MB of records", isUrgent: true },
    { name: "Archive", text: "s3://logs", isUrgent: false },
  ]);
});

Deno.test("summarizeCluster() reports the lag of the backup only if it can be restored", () => {
  const describe = (backup: object) => {
    const storage = { packCount: "0", backup: { error: "", ...backup } };
    return summarizeCluster([{ ...node("0.4.0", 90), storage } as never], 0)
      .at(-1)?.text;
  };
  const behind = { pendingEntries: "7", lagMs: "2000" };
  assert.equal(describe({ ...behind, restorableToMs: "1" }), "2 s behind");
  assert.equal(
    describe({ ...behind, restorableToMs: "1", error: "refused" }),
    "at least 2 s behind",
  );
  assert.equal(
    describe({ ...behind, restorableToMs: "0" }),
    "no restorable state is confirmed",
  );
  assert.equal(
    describe({ pendingEntries: "0", restorableToMs: "1" }),
    "up to date",
  );
});
