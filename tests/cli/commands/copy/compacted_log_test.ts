/** Tests that copies, backups and restores keep the offsets of a log with gaps. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { inspectBackup } from "../../../../cli/commands/backup/read_backup.ts";
import { restoreBackup } from "../../../../cli/commands/backup/restore_backup.ts";
import { restoreLogs } from "../../../../cli/commands/backup/restore_logs.ts";
import { takeBackup } from "../../../../cli/commands/backup/take_backup.ts";
import { Throttle } from "../../../../cli/commands/backup/throttle.ts";
import { copyLog } from "../../../../cli/commands/copy/copy_log.ts";
import type { LogRecord } from "../../../../net/client/mod.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import { until } from "../../../e2e/support/process.ts";
import {
  appendAt,
  collectOffsets,
  createSparseLog,
  GAP_LABELS,
  withNewAgent,
} from "../../../support/sparse_log.ts";

const disk = createDisk();
/** More runs than one append may have. */
const OFFSETS = Array.from({ length: 1_100 }, (_, n) => 5 + 2 * n);

function copy(client, { target = client, onWarning = (_) => {} } = {}) {
  return copyLog({
    source: { client, log: "table", clusterId: () => client.clusterId },
    target: { client: target, log: "mirror" },
    follow: false,
    signal: new AbortController().signal,
    clock: createClock(),
    scheduler: createScheduler(),
    onBegin: () => {},
    onCopied: () => {},
    onWarning,
  });
}

/** Returns a client whose first append adds only two records and then throws. */
function crashingClient(client) {
  return {
    logs: client.logs,
    queues: client.queues,
    topics: client.topics,
    consume: (range) => client.consume(range),
    produce: async (_, { log }) => {
      const originals = client.records({ log: "table" });
      const records = [
        (await originals.next()).value,
        (await originals.next()).value,
      ];
      await originals.return();
      await client.produce(records.map(({ key, value }) => ({ key, value })), {
        log,
        expectNextOffset: 0,
        offsetDeltas: OFFSETS.slice(0, 2),
      });
      throw new Error("killed");
    },
  };
}

function backUp(client, path) {
  const throttle = new Throttle({
    clock: createClock(),
    scheduler: createScheduler(),
    bytesPerSecond: Infinity,
  });
  const options = { patterns: ["*"], nowMs: 1, onRecords: () => {} };
  return takeBackup({
    ...options,
    client,
    disk,
    path,
    throttle,
    onBegin: () => {},
  });
}

const offsetsOf = (client, log) => collectOffsets(client.records({ log }));
// Values are compared as text, because they may or may not be Buffers.
const listRecords = (client, log) =>
  Array.fromAsync(
    client.records({ log, appendTimes: "all" }),
    (record: LogRecord) => ({
      ...record,
      key: new TextDecoder().decode(record.key),
      value: new TextDecoder().decode(record.value),
    }),
  );

Deno.test("copyLog() keeps offsets and settings, and resumes after a partial append", () =>
  withNewAgent(async ({ client }) => {
    await createSparseLog(client, "table", OFFSETS);
    await assert.rejects(
      copy(client, { target: crashingClient(client) }),
      /killed/,
    );
    await copy(client);
    await appendAt(client, "table", [9_000]);
    assert.equal(await copy(client), 9_001);
    assert.deepEqual(await offsetsOf(client, "mirror"), [...OFFSETS, 9_000]);
    const { labels } = await client.logs.describe("mirror");
    assert.equal(labels["proglog.compact"], "off");
    const [original, copied] = await Promise.all(
      ["table", "mirror"].map(async (log) =>
        (await listRecords(client, log)).at(-1)
      ),
    );
    assert.equal(copied.timestampMs, original.appendTimeMs);
  }));

Deno.test("copyLog() stops if another writer took an offset of the source", () =>
  withNewAgent(async ({ client }) => {
    await createSparseLog(client, "table", [2, 5]);
    await copy(client);
    await appendAt(client, "table", [6, 9]);
    await client.produce({ key: "x", value: "foreign" }, { log: "mirror" });
    await assert.rejects(
      copy(client),
      { code: "conflict", message: /offset 6 of mirror is not from/ },
    );
  }));

Deno.test("copyLog() renumbers records for a target that is not compacted, and warns", () =>
  withNewAgent(async ({ client }) => {
    await createSparseLog(client, "table", [2, 5]);
    await client.logs.create("mirror");
    const warnings = [];
    await copy(client, { onWarning: (message) => warnings.push(message) });
    await appendAt(client, "table", [9]);
    await copy(client);
    const records = await listRecords(client, "mirror");
    assert.deepEqual(
      records.map(({ offset, value }) => [offset, value]),
      [[0, "2"], [1, "5"], [2, "9"]],
    );
    assert.match(warnings.join(), /get new offsets/);
  }));

Deno.test("a backup restores offsets, times and cursors, whole or by log", () =>
  withNewAgent(async ({ client, directory }) => {
    await createSparseLog(client, "table", OFFSETS);
    await client.cursors.put({ log: "table", cursor: "c", offset: 8 });
    const path = join(directory, "backup");
    const summary = await backUp(client, path);
    assert.deepEqual([summary.recordCount, summary.expiredCount], [1_100, 0]);
    const contents = await inspectBackup(disk, path);
    const options = { disk, path, contents, onRecords: () => {} };

    const log = contents.logs.find(({ name }) => name === "table")!;
    const restoreAs = (name, target) =>
      restoreLogs({
        ...options,
        client: target,
        selections: [{ log, name }],
        ledgers: new Map(),
      });
    await assert.rejects(restoreAs("again", crashingClient(client)), /killed/);
    await restoreAs("again", client);
    assert.deepEqual(await offsetsOf(client, "again"), OFFSETS);
    const cursor = await client.cursors.get({ log: "again", cursor: "c" });
    assert.equal(cursor.nextOffset, 8);

    await assert.rejects(restoreAs("shared", crashingClient(client)), /killed/);
    // Only a conditional append can reach a topic during its restore.
    await client.produce([{ key: "x", value: "a" }, { key: "x", value: "b" }], {
      log: "shared",
      expectNextOffset: (await client.logs.describe("shared")).nextOffset,
    });
    await assert.rejects(restoreAs("shared", client), /another writer/);

    const before = await listRecords(client, "table");
    await withNewAgent(async ({ client }) => {
      await restoreBackup({ ...options, client });
      assert.deepEqual(await listRecords(client, "table"), before);
      const { lowestOffset, labels } = await client.logs.describe("table");
      assert.deepEqual([lowestOffset, labels], [0, GAP_LABELS]);
    });
  }));

Deno.test("a backup fails if compaction is enabled and leaves gaps after it saved the state", () =>
  withNewAgent(async ({ client, directory }) => {
    await client.logs.create("table");
    const record = { key: "a", value: "1" };
    await client.produce([record, record], { log: "table" });
    const backups = {
      readState: async () => {
        const state = await client.backups.readState();
        await client.logs.alter("table", { compact: true });
        await client.storage.erase();
        await until(
          "the log is compacted",
          async () => (await client.status()).storage.isErased,
        );
        return state;
      },
      readRecords: (ranges) => client.backups.readRecords(ranges),
    };
    await assert.rejects(
      backUp({ backups }, join(directory, "backup")),
      /take the backup again/,
    );
  }));
