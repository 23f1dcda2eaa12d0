/** The rows that put an agent under pressure: a slow disk, bursts and quotas. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import {
  FETCH,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import {
  BACKLOG_RECORD_BYTES,
  runBacklog,
} from "../../interop/kafka/backlog.ts";
import { KafkaCluster } from "../../interop/kafka/cluster.ts";
import { LoadProcess, runLoad, valueOf } from "../../interop/kafka/load.ts";
import {
  decodeTextBatches,
  encodeTextBatch,
} from "../../interop/kafka/text_batch.ts";
import type { KafkaClient } from "../../support/kafka_client.ts";
import { compressBatch } from "../../support/kafka_compression.ts";
import {
  forEachConcurrently,
  formatNumber,
  MB,
  MIB,
  type Row,
  type RowContext,
  timeSeconds,
  watchMemory,
} from "../storage/row.ts";

const TOPIC = "events";
const LARGE_VALUE = "x".repeat(999_000);
/** How long the connections of `measureUnread` stay open. */
const UNREAD_MS = 10_000;
/** The number and the duration of the periods with and without the other subject. */
const QUOTA_ROUNDS = { count: 4, durationMs: 5_000 };

/** Returns the row in which librdkafka sends 300 MB while each sync takes `syncMs`. */
export function backlogRow(syncMs: number): Row {
  return async ({ workspace, scale, report }) => {
    const count = Math.ceil(300 * MB * scale / BACKLOG_RECORD_BYTES);
    await runBacklog(workspace, { syncMs, counts: { librdkafka: count } });
    report({
      work: `records stored once and in order, with syncs of ${syncMs} ms`,
      value: count,
      unit: "",
    });
  };
}

/** Sends a request of 1 MB on each of 150 connections. */
export function measureBurst(context: RowContext): Promise<void> {
  return measureRequests(context, {
    work: "1 MB",
    connectionCount: 150,
    pipelinedCount: 1,
    batches: [encodeTextBatch([LARGE_VALUE])],
  });
}

/** Sends a request of 100 MB on each of five connections. */
export function measureLargeRequests(context: RowContext): Promise<void> {
  return measureRequests(context, {
    work: "100 MB",
    connectionCount: 5,
    pipelinedCount: 1,
    batches: Array(100).fill(encodeTextBatch([LARGE_VALUE])),
  });
}

/** Returns the row that sends 40 batches, each of which expands to 30 MB. */
export function expansionRow(codec: "gzip" | "zstd"): Row {
  return (context) => {
    const batch = compressBatch(
      encodeTextBatch(Array(30).fill(LARGE_VALUE)),
      codec,
    );
    return measureRequests(context, {
      work: `${formatNumber(batch.length)} bytes that expand to 30 MB`,
      connectionCount: 8,
      pipelinedCount: 5,
      batches: [batch],
    });
  };
}

/** Returns the row in which 1,000 connections fetch records and never read them. */
export function unreadRow(valueBytes: number): Row {
  return async (context) => {
    const partitionCount = 8;
    const cluster = await startWithTopic(context, partitionCount);
    await using connections = new AsyncDisposableStack();
    const reader = connections.use(await cluster.connect());
    const values = Array(MB / valueBytes).fill("x".repeat(valueBytes));
    await produce(reader, Array(partitionCount).fill(encodeTextBatch(values)));
    const partitions = Array.from(
      { length: partitionCount },
      (_, partitionIndex) => (
        { partitionIndex, fetchOffset: 0, partitionMaxBytes: MIB }
      ),
    );
    const request = {
      maxBytes: 50 * MIB,
      topics: [{ name: TOPIC, partitions }],
    };
    const count = Math.ceil(1_000 * context.scale);
    const work = `${
      formatNumber(count)
    } connections that do not read records of ${
      formatNumber(valueBytes)
    } bytes`;
    await reportPeak(context, { cluster, work }, async () => {
      const clients: KafkaClient[] = [];
      await forEachConcurrently(count, async () => {
        clients.push(connections.use(await cluster.connect()));
      });
      for (const client of clients) {
        client.socket.pause();
        for (let n = 0; n < 5; n++) client.send(FETCH, 12, request);
      }
      await sleep(UNREAD_MS);
      const { topics } = await reader.request(FETCH, 12, request);
      const fetched = decodeTextBatches(topics[0]!.partitions[0]!.records, 0);
      assert.equal(fetched.values[0], values[0]);
    });
  };
}

/**
 * Measures the latency of one subject's writes, alone and while another subject
 * sends a compressed backlog under a quota of 1 MB per second. The periods
 * alternate, so that a change in the machine's load affects both.
 */
export async function measureQuota(context: RowContext): Promise<void> {
  const cluster = await startWithTopic(context, 1, ["--limit=alice:bytes=1MB"]);
  const flood = { settings: cluster.withToken(), topic: "alice-events" };
  await runLoad("create", { ...flood, partitions: 1 });
  await using client = await cluster.connect();
  const durationMs = QUOTA_ROUNDS.durationMs * context.scale;
  const count = Math.ceil(durationMs / 1_000 * MB / BACKLOG_RECORD_BYTES) + 200;
  const [alone, shared]: number[][] = [[], []];
  await sampleLatencies(client, sleep(durationMs));
  let seconds = 0;
  for (let round = 0; round < QUOTA_ROUNDS.count; round++) {
    alone.push(...await sampleLatencies(client, sleep(durationMs)));
    await using producer = new LoadProcess(
      "backlog",
      { ...flood, count },
      () => {},
    );
    seconds += await timeSeconds(async () =>
      shared.push(...await sampleLatencies(client, producer.finish()))
    );
  }
  const [aloneMs, sharedMs] = [alone, shared].map((samples) =>
    samples.sort((a, b) => a - b)[Math.floor(0.99 * samples.length)]
  );
  context.report({
    work:
      "p99 of a write beside a throttled subject, relative to the p99 alone",
    value: sharedMs / aloneMs,
    unit: "times",
    goal: ["at most", 2],
    note: `${formatNumber(sharedMs)} ms and ${formatNumber(aloneMs)} ms`,
  });
  context.report({
    work: "rate of the throttled subject, including the burst of each period",
    value: QUOTA_ROUNDS.count * count * BACKLOG_RECORD_BYTES / MB / seconds,
    unit: "MB/s",
  });
}

/**
 * Starts a write every 5 ms until `end` resolves, and returns the latencies in
 * milliseconds. It does not wait for responses, so a stall counts in full.
 */
async function sampleLatencies(
  client: KafkaClient,
  end: Promise<void>,
): Promise<number[]> {
  const batches = [encodeTextBatch([valueOf(0)])];
  const samples: Promise<number>[] = [];
  const timer = setInterval(
    () => samples.push(timeSeconds(() => produce(client, batches))),
    5,
  );
  await end.finally(() => clearInterval(timer));
  return (await Promise.all(samples)).map((seconds) => 1_000 * seconds);
}

/** Produce requests that are all sent at once. */
interface Burst {
  /** The size of a request, in words. */
  readonly work: string;
  readonly connectionCount: number;
  /** The number of requests on each connection. */
  readonly pipelinedCount: number;
  /** The batches of each request, one for each partition. */
  readonly batches: readonly Uint8Array[];
}

/** Reports the peak memory during a burst. Throws if a connection closes. */
async function measureRequests(
  context: RowContext,
  burst: Burst,
): Promise<void> {
  const cluster = await startWithTopic(context, burst.batches.length);
  await using connections = new AsyncDisposableStack();
  const senders: KafkaClient[] = [];
  for (let n = 0; n < burst.connectionCount * context.scale; n++) {
    const client = connections.use(await cluster.connect());
    senders.push(...Array(burst.pipelinedCount).fill(client));
  }
  const work = `${senders.length} acknowledged requests of ${burst.work}`;
  await reportPeak(context, { cluster, work }, async () => {
    const offsets = await Promise.all(
      senders.map((client) => produce(client, burst.batches)),
    );
    assert.equal(new Set(offsets).size, senders.length);
  });
}

async function reportPeak(
  { report }: RowContext,
  { cluster, work }: { cluster: KafkaCluster; work: string },
  run: () => Promise<void>,
): Promise<void> {
  const { beforeMib, peakMib } = await watchMemory(
    cluster.nodes.agent("node-1"),
    run,
  );
  report({
    work: `peak memory with ${work}`,
    value: peakMib * MIB / MB,
    unit: "MB",
    goal: ["at most", 300],
    note: `${formatNumber(beforeMib * MIB / MB)} MB before`,
  });
}

async function startWithTopic(
  { workspace }: RowContext,
  partitions: number,
  args: string[] = [],
): Promise<KafkaCluster> {
  const cluster = await KafkaCluster.start(workspace, 1, { args: () => args });
  const settings = cluster.withCertificate();
  await runLoad("create", { settings, topic: TOPIC, partitions });
  return cluster;
}

/** Appends one batch to each partition, and returns the offset of the first. */
async function produce(
  client: KafkaClient,
  batches: readonly Uint8Array[],
): Promise<number> {
  const partitions = batches.map((records, partitionIndex) => ({
    partitionIndex,
    records,
  }));
  const { topics } = await client.request(PRODUCE, 9, {
    acks: -1,
    timeoutMs: 30_000,
    topics: [{ name: TOPIC, partitions }],
  });
  const results = topics[0]!.partitions;
  assert.deepEqual(
    results.map(({ errorCode }) => errorCode),
    batches.map(() => 0),
  );
  return results[0]!.baseOffset;
}
