/** Tests the outcomes of transactions in discarded entries and in a dump. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../core/ids.ts";
import { dumpLogFiles } from "../../../core/log/recovery/dump.ts";
import { decodeRecords } from "../../../core/log/record/record_walk.ts";
import { markTransactions } from "../../../core/node/dump_transactions.ts";
import { readDiscardedEntries } from "../../../core/node/read_discarded.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import {
  DISCARDED_HEADER_BYTES,
  encodeHeaderAndNames,
  listDiscardedFiles,
} from "../../../core/replica/stored/discarded_file.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { DirectProducer } from "../../support/transaction_commands.ts";
import { flipEntry, locateEntries } from "../replica/support/damage.ts";
import { blackOut, flipLastEntry } from "../replica/support/last_entry.ts";
import {
  createLog,
  encodeValues,
  readValues,
  ReplicaWorld,
} from "../replica/support/replica_world.ts";

const DIRECTORY = "/data/default";

Deno.test("readDiscardedEntries() applies the outcomes of Kafka transactions", async () => {
  const { disk } = await loseEntries(runTransactions, { firstLost: "plain" });
  assert.deepEqual(
    [...describeSaved(disk)],
    [
      "plain",
      "credit: partial",
      "rolled back: aborted",
      "first half",
      "unfinished: open",
      "second half",
    ],
  );
});

Deno.test("readDiscardedEntries() withholds the records of producers if a file has no outcomes, or is damaged", async () => {
  const { disk } = await loseEntries(runTransactions, { firstLost: "plain" });
  const [{ path }] = listDiscardedFiles(disk, DIRECTORY);
  const bytes = disk.contentOf(path);
  removeOutcomes(disk);
  const isKnown = (line: string): boolean => !line.endsWith(": unknown");
  assert.deepEqual([...describeSaved(disk)].filter(isKnown), ["plain"]);
  bytes[findText(bytes, "second half")] ^= 1;
  disk.put(path, bytes);
  const lines: string[] = [];
  assert.throws(() => describeSaved(disk).forEach((line) => lines.push(line)), {
    code: "corrupt",
  });
  assert(lines.includes("first half: unknown"));
});

Deno.test("readDiscardedEntries() needs no outcomes in a cluster without transactions", async () => {
  const { disk } = await loseEntries(async (replica) => {
    const producer = { id: 7n, sequence: 1 };
    await replica.propose({
      records: encodeValues(["plain"]),
      count: 1,
      producer,
    });
  }, { firstLost: "plain" });
  removeOutcomes(disk);
  assert.deepEqual([...describeSaved(disk)], ["plain"]);
});

Deno.test("readDiscardedEntries() withholds atomic writes that the cluster has kept or that are incomplete", async () => {
  const { disk, kept } = await loseEntries(async (replica, otherLogId) => {
    for (const n of [1, 2, 3]) {
      const appends = [DEFAULT_LOG_ID, otherLogId].map((logId, position) => ({
        position,
        logId,
        count: 1,
        records: encodeValues([`${["debit", "credit"][position]} ${n}`]),
      }));
      const request = { producerId: 1n, sequence: n, checksum: 0 };
      await replica.atomicWriter.execute({
        kind: "write",
        ...request,
        appends,
        commits: [],
        jobs: [],
      });
      await replica.log(otherLogId).whenReadable(
        n - 1,
        new AbortController().signal,
      );
    }
  }, { firstLost: "debit 1", firstUnwritten: "credit 3" });
  assert.deepEqual(kept, ["debit 1"]);
  assert.deepEqual(
    [...describeSaved(disk)],
    [
      "debit 1: kept",
      "credit 1: kept",
      "debit 2",
      "credit 2",
      "debit 3: partial",
    ],
  );
});

Deno.test("markTransactions() does not pass off the records after damage as committed", async () => {
  const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 400 });
  const { replica, disk } = await world.leader();
  const logId = await world.time.settled(createLog(replica, "other"));
  await world.time.settled(runTransactions(replica, logId));
  await blackOut(world);
  flipEntry(disk, findEntry(disk, "plain").index);
  const lines = markTransactions(dumpLogFiles(disk, `${DIRECTORY}/log`), {
    disk,
    directory: DIRECTORY,
  });
  assert.equal(
    lines.find(({ value }) => value === "rolled back")?.transaction,
    "unknown",
  );
});

async function runTransactions(
  replica: Replica,
  otherLogId: LogId,
): Promise<void> {
  const [first, second] = [1n, 2n].map((id) => new DirectProducer(replica, id));
  await first.send(["debit"]);
  await replica.propose({ records: encodeValues(["plain"]), count: 1 });
  await first.run("committed", ["credit"], otherLogId);
  await first.run("aborted", ["rolled back"]);
  await first.send(["first half"]);
  await second.send(["unfinished"]);
  await first.run("committed", ["second half"], otherLogId);
}

/**
 * Runs `write`, and forces an election that loses the entries from the record
 * `firstLost` on. Returns the disk of the node that saved them, up to the record
 * `firstUnwritten`, and the values that the default log has kept.
 */
async function loseEntries(
  write: (replica: Replica, otherLogId: LogId) => Promise<void>,
  { firstLost, firstUnwritten }: { firstLost: string; firstUnwritten?: string },
): Promise<{ disk: MemoryDisk; kept: string[] }> {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    raft: { doubtMaxMs: 0 },
  });
  const intact = await world.leader();
  const followers = world.getFollowers(intact);
  const logId = await world.time.settled(createLog(intact.replica, "other"));
  await world.time.settled(write(intact.replica, logId));
  await world.converge();
  await blackOut(world);
  for (const { disk } of followers) tearAt(disk, firstLost);
  if (firstUnwritten !== undefined) tearAt(intact.disk, firstUnwritten);
  for (const { id } of followers) await world.open(id);
  await world.leader();
  await world.open(intact.id);
  await world.time.run(2_000);
  const kept = readValues(intact.replica);
  await world.stopAll();
  return { disk: intact.disk, kept };
}

/** Makes the entry with a record the torn tail of a log. */
function tearAt(disk: MemoryDisk, value: string): void {
  const { index } = findEntry(disk, value);
  const next = locateEntries(disk).find((entry) => entry.index === index + 1);
  if (next) {
    disk.put(next.path, disk.contentOf(next.path).subarray(0, next.position));
  }
  flipLastEntry(disk);
}

/** Returns the last entry that contains a text. */
function findEntry(disk: MemoryDisk, text: string): { index: number } {
  return locateEntries(disk).findLast(({ path, position }) =>
    findText(disk.contentOf(path), text) > position
  )!;
}

function findText(bytes: Uint8Array, text: string): number {
  return new TextDecoder("latin1").decode(bytes).lastIndexOf(text);
}

/** Rewrites the saved file as version 0.6.0 would have written it. */
function removeOutcomes(disk: MemoryDisk): void {
  const [{ path }] = listDiscardedFiles(disk, DIRECTORY);
  const bytes = disk.contentOf(path);
  const end = findText(bytes, "{");
  const { header, names } = encodeHeaderAndNames({ 1: "default" }, end);
  disk.put(
    path,
    concatBytes([header, bytes.subarray(DISCARDED_HEADER_BYTES, end), names]),
  );
}

function* describeSaved(disk: MemoryDisk): Generator<string> {
  for (const { entry, reasons } of readDiscardedEntries(disk, DIRECTORY)) {
    for (const [n, { value }] of decodeRecords(entry.records).entries()) {
      yield new TextDecoder().decode(value) +
        (reasons[n] ? `: ${reasons[n]}` : "");
    }
  }
}
