/** Tests packing, compaction, retention and restores of logs with transactions. */
import assert from "node:assert/strict";
import { encodeAtomicCommand } from "../../../../core/cluster/atomic_writes/commands.ts";
import {
  decodeTransactionResult,
  encodeTransactionCommand,
} from "../../../../core/cluster/transactions/commands.ts";
import { encodeNodeIdentity } from "../../../../core/cluster/node_identity.ts";
import { replaceFileDurably } from "../../../../core/disk/directories.ts";
import { whenWarm } from "../../../../core/cold_read.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../../core/ids.ts";
import {
  offsetAfter,
  recordOffset,
} from "../../../../core/log/record/batch_offsets.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { forceNewCluster } from "../../../../core/node/force_new_cluster.ts";
import { inspectNode } from "../../../../core/node/inspect.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import { ArchiveWorld } from "../../archive/archive_world.ts";
import { createLog, encodeValues } from "../support/replica_world.ts";
import {
  createCluster,
  packAll,
  requestErasure,
  transferTo,
} from "./pack_world.ts";
import { ATOMIC_WRITES } from "../../../../core/cluster/section_tags.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A transactional producer of one log. All its records have the same key. */
class Producer {
  readonly #cluster: ArchiveWorld;
  readonly #logId: LogId;
  readonly #claim;
  #sequence = 0;

  constructor(cluster: ArchiveWorld, producerId = 1n, logId = DEFAULT_LOG_ID) {
    this.#cluster = cluster;
    this.#logId = logId;
    this.#claim = { id: `producer-${producerId}`, producerId, epoch: 0 };
  }

  /** Opens a transaction if none is open. */
  async begin() {
    const { id, producerId: newProducerId } = this.#claim;
    if (this.#sequence === 0) {
      await this.#execute({
        kind: "init",
        id,
        owner: "",
        timeoutMs: 1e6,
        newProducerId,
      });
    }
    await this.#execute({ kind: "add", logIds: [this.#logId] });
  }

  /** Proposes a batch of the open transaction. */
  propose(replica: Replica, values: string[]) {
    const key = encoder.encode("key");
    const sequence = this.#sequence + 1;
    this.#sequence += values.length;
    return replica.log(this.#logId).propose({
      records: encodeRecords(
        values.map((value) => ({ key, value: encoder.encode(value) })),
      ),
      count: values.length,
      producer: {
        id: this.#claim.producerId,
        sequence,
        countsRecords: { issuedAtMs: 0 },
      },
    });
  }

  async send(...values: string[]) {
    await this.begin();
    const { replica } = await this.#cluster.leader();
    await this.#cluster.time.settled(this.propose(replica, values));
  }

  /** Sends the given values, if any, and ends the transaction. */
  async end(outcome: "committed" | "aborted", ...values: string[]) {
    if (values.length > 0) await this.send(...values);
    await this.#execute({ kind: "end", outcome });
  }

  async #execute(command) {
    const { replica } = await this.#cluster.leader();
    const result = await this.#cluster.time.settled(
      replica.execute(encodeTransactionCommand({ ...this.#claim, ...command })),
    );
    assert.equal(decodeTransactionResult(result.response).status, "done");
  }
}

/** Returns the readable records of a log as "OFFSET VALUE". */
async function read(
  { time }: ArchiveWorld,
  replica: Replica,
  logId = DEFAULT_LOG_ID,
) {
  const log = replica.log(logId);
  const lines: string[] = [];
  for (let offset = log.lowestOffset; offset < log.stableOffset;) {
    const request = {
      offset,
      endOffset: log.stableOffset,
      bytesMax: 1_000,
      headroomBytes: 0,
    };
    const batch = await time.settled(whenWarm(() => log.read(request)));
    decodeRecords(batch.buffer.subarray(batch.recordsStart)).forEach((
      { value },
      n,
    ) => lines.push(`${recordOffset(batch, n)} ${decoder.decode(value)}`));
    offset = offsetAfter(batch);
  }
  return lines;
}

async function assertOnAllNodes(
  cluster: ArchiveWorld,
  expected: string[],
  logId?: LogId,
) {
  for (const id of cluster.ids) {
    assert.deepEqual(
      await read(cluster, cluster.world.node(id).replica, logId),
      expected,
      id,
    );
  }
}

function untilRangeCount(
  { time }: ArchiveWorld,
  replica: Replica,
  count: number,
) {
  return time.until(
    () => replica.sections.transactions.abortedRangeCount === count,
    30_000,
  );
}

/** Commits "a" at offset 0 and "b" at offset 3, and aborts the records between them. */
async function writeWithAbort(cluster: ArchiveWorld) {
  const producer = new Producer(cluster);
  await producer.end("committed", "a");
  await producer.end("aborted", "x", "y");
  await producer.end("committed", "b");
  return producer;
}

Deno.test("Packer omits the aborted parts of shared entries, and the ranges are forgotten", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { replica } = await cluster.leader();
  const [good, bad] = [new Producer(cluster, 1n), new Producer(cluster, 2n)];
  await good.begin();
  await bad.begin();
  await cluster.time.settled(Promise.all([
    bad.propose(replica, ["x", "x"]),
    good.propose(replica, ["a"]),
    bad.propose(replica, ["x"]),
    good.propose(replica, ["b", "c"]),
    bad.propose(replica, ["x", "x"]),
  ]));
  await good.end("committed");
  await bad.end("aborted");
  await cluster.time.settled(replica.trim(1));
  await packAll(cluster);
  // The range that ends the log stays, and only it needs a marker.
  await untilRangeCount(cluster, replica, 1);
  assert.equal(replica.manifest.findExtent(DEFAULT_LOG_ID, 2)!.count, 4);
  await assertOnAllNodes(cluster, ["2 a", "4 b", "5 c"]);
  // These packs hold only a marker each, and are then merged.
  for (let n = 0; n < 5; n++) {
    await bad.end("aborted", "x");
    await packAll(cluster);
  }
  await good.end("committed", "d");
  await untilRangeCount(cluster, replica, 0);
  await cluster.world.converge();
  await assertOnAllNodes(cluster, ["2 a", "4 b", "5 c", "13 d"]);
  const { lastIndex } = replica.status();
  await cluster.time.run(12_000);
  assert.equal(replica.status().lastIndex, lastIndex);
});

Deno.test("compaction lets neither an open nor an aborted record supersede a committed one", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { replica } = await cluster.leader();
  const labels = new Map([["proglog.compact", "on"]]);
  const logId = await cluster.time.settled(
    createLog(replica, "table", { labels }),
  );
  const producer = new Producer(cluster, 1n, logId);
  await producer.end("committed", "old", "new");
  await producer.send("x");
  await requestErasure(cluster);
  await cluster.time.run(6_000);
  assert.partialDeepStrictEqual(replica.packStatus, {
    isErased: false,
    blockingTransaction: "producer-1",
    lastError: undefined,
  });
  assert.equal(replica.manifest.getEndOffset(logId), 2);
  await producer.end("aborted");
  await cluster.time.until(() => replica.packStatus.isErased, 30_000);
  assert.equal(replica.packStatus.blockingTransaction, undefined);
  await assertOnAllNodes(cluster, ["1 new"], logId);
  await producer.end("committed", "newest");
  await packAll(cluster);
  await assertOnAllNodes(cluster, ["3 newest"], logId);
});

Deno.test("ManifestInstaller rejects packs that hold an aborted record", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  await writeWithAbort(cluster);
  const leader = await cluster.leader();
  leader.replica.sections.transactions.logs.get(DEFAULT_LOG_ID).aborted
    .dropUpTo(Infinity);
  await requestErasure(cluster);
  const [{ replica }] = cluster.world.getFollowers(leader);
  await cluster.time.until(
    () => replica.packStatus.lastError !== undefined,
    30_000,
  );
  assert.match(
    replica.packStatus.lastError.message,
    /alter the record at offset 2/,
  );
});

Deno.test("AbortedRangeCollector waits for every member, and a snapshot carries the ranges", async () => {
  await using cluster = await createCluster(["a", "b", "c"]);
  const { replica } = await transferTo(cluster, cluster.world.node("a"));
  await new Producer(cluster, 2n).begin();
  await cluster.world.stop("c");
  const producer = await writeWithAbort(cluster);
  await packAll(cluster);
  await producer.send("open");
  await cluster.time.run(12_000);
  assert.equal(replica.sections.transactions.abortedRangeCount, 1);
  await cluster.open("c");
  await untilRangeCount(cluster, replica, 0);
  await assertOnAllNodes(cluster, ["0 a", "3 b"]);
});

Deno.test("a node that lacks the manifest of forgotten ranges does not pack their entries", async () => {
  await using cluster = await createCluster(["a"]);
  await writeWithAbort(cluster);
  const { replica } = await cluster.leader();
  const ends = [{ logId: DEFAULT_LOG_ID, offset: 3 }];
  await cluster.time.settled(
    replica.execute(encodeTransactionCommand({ kind: "forget", ends })),
  );
  await requestErasure(cluster);
  await cluster.time.until(
    () => replica.packStatus.lastError !== undefined,
    30_000,
  );
  assert.match(
    replica.packStatus.lastError.message,
    /which of its records were aborted/,
  );
  assert.equal(replica.packStatus.packCount, 0);
});

Deno.test("a follower installs a manifest after its ranges were forgotten", async () => {
  await using cluster = await ArchiveWorld.create(["a", "b", "c"]);
  const { replica } = await transferTo(cluster, cluster.world.node("a"));
  await writeWithAbort(cluster);
  await requestErasure(cluster);
  await cluster.time.until(
    () => replica.sections.storage.published.name !== "",
    30_000,
  );
  const ends = [{ logId: DEFAULT_LOG_ID, offset: 3 }];
  await cluster.time.settled(
    replica.execute(encodeTransactionCommand({ kind: "forget", ends })),
  );
  assert.equal(cluster.world.node("c").replica.packStatus.manifestName, "");
  await cluster.time.until(() => replica.packStatus.isErased, 30_000);
  await assertOnAllNodes(cluster, ["0 a", "3 b"]);
});

Deno.test("Retention stops at the stable offset, and trimmed ranges are forgotten", async () => {
  await using cluster = await createCluster(["a"]);
  const { replica } = await cluster.leader();
  const logId = await cluster.time.settled(
    createLog(replica, "small", { retentionBytes: 1 }),
  );
  const producer = new Producer(cluster, 1n, logId);
  await producer.end("aborted", "x");
  await producer.send("a");
  await producer.send("b");
  await untilRangeCount(cluster, replica, 0);
  await cluster.time.run(12_000);
  assert.equal(replica.log(logId).lowestOffset, 1);
  await producer.end("committed");
  await cluster.time.until(() => replica.log(logId).lowestOffset === 2, 30_000);
});

Deno.test("IntakeController does not throttle for segments that an open transaction retains", async () => {
  await using cluster = new ArchiveWorld();
  cluster.getPackOptions = () => ({
    throttle: {
      spanBytesMin: 0,
      bytesPerSecondMin: 500,
      stallTimeoutMs: 60_000,
    },
  });
  await cluster.start(["a", "b", "c"]);
  await cluster.enable();
  const producer = await writeWithAbort(cluster);
  await producer.send("open");
  await cluster.produce(150);
  const { replica } = await cluster.leader();
  assert.ok(replica.packStatus.segmentBytes > 30_000);
  assert.equal(replica.packStatus.throttledMs, 0);
  await producer.end("committed");
  await cluster.time.until(
    () => replica.packStatus.segmentBytes < 10_000,
    30_000,
  );
});

Deno.test("restoreFromArchive() restores whole transactions at every entry", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { replica } = await cluster.backUp();
  const [firstPoint] = (await cluster.catalog()).points;
  const producer = await writeWithAbort(cluster);
  const firstIndex = replica.status().lastIndex;
  await cluster.backUp();
  await packAll(cluster);
  await untilRangeCount(cluster, replica, 0);
  await producer.send("c");
  await producer.end("committed", "d");
  const { lastIndex } = replica.status();
  await cluster.backUp();
  cluster.destroy();
  // The remaining restore point precedes the manifest, and the `forget` command.
  for (const { key } of (await cluster.catalog()).points) {
    if (key !== firstPoint.key) cluster.bucket.objects.delete(key);
  }
  for (let index = firstIndex; index <= lastIndex; index++) {
    const id = `copy${index}`;
    const { replica: copy } = await cluster.restore(id, {
      target: { kind: "entry", index },
    });
    cluster.ids = [id];
    const expected = [
      "0 a",
      "3 b",
      ...index === lastIndex ? ["4 c", "5 d"] : [],
    ];
    assert.equal(copy.sections.transactions.open.size, 0);
    await assertOnAllNodes(cluster, expected);
    await packAll(cluster);
    await assertOnAllNodes(cluster, expected);
    await cluster.world.stop(id);
  }
});

Deno.test("forceNewCluster() aborts the open transactions", async () => {
  await using cluster = await createCluster(["a"]);
  const { world, time, random } = cluster;
  await (await writeWithAbort(cluster)).send("open");
  await world.produce(await cluster.leader(), ["c"]);
  await world.stop("a");
  const { disk } = world.node("a");
  const identity = { nodeId: "a", clusterId: "first" };
  await time.settled(
    replaceFileDurably(disk, "/data/node", encodeNodeIdentity(identity)),
  );
  const env = { disk, clock: time, scheduler: time, random };
  await time.settled(forceNewCluster(env, inspectNode(disk, "/data")));
  await cluster.open("a");
  await cluster.leader();
  await assertOnAllNodes(cluster, ["0 a", "3 b", "5 c"]);
});

Deno.test("an erasure ends only after replacing a checkpoint that has the records of a native transaction", async () => {
  await using cluster = await createCluster(["a"]);
  const { world, time } = cluster;
  const node = await cluster.leader();
  const findFiles = () =>
    node.disk.paths().filter((path) =>
      decoder.decode(node.disk.contentOf(path)).includes("secret")
    );
  const appends = [{
    position: 0,
    logId: DEFAULT_LOG_ID,
    count: 1,
    records: encodeValues(["secret"]),
  }];
  const bytes = encodeAtomicCommand({
    kind: "write",
    producerId: 1n,
    sequence: 1,
    appends,
    commits: [],
    jobs: [],
  });
  // The records stay unpublished until the restart.
  node.replica.sections.atomicWrites.listParts = () => [];
  await time.settled(node.replica.execute({ section: ATOMIC_WRITES, bytes }));
  await world.stop("a");
  const replica = await cluster.open("a");
  await time.until(() => replica.stableOffset === 1);
  await time.settled(replica.trim(1));
  assert.ok(findFiles().some((path) => path.endsWith("/checkpoint")));
  await requestErasure(cluster);
  await time.until(() => replica.packStatus.isErased, 30_000);
  assert.deepEqual(findFiles(), []);
});
