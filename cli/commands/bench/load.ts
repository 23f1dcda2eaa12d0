/**
 * The workloads of `proglog cluster bench`. They use the regular client, and each is
 * bounded by a record count or a duration.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { sleep } from "../../../core/timing/time.ts";
import { type ProglogClient, RecordBuilder } from "../../../net/client/mod.ts";
import { LEADER_ONCE } from "../../../net/client/unary.ts";
import { Log } from "../../../net/rpc/gen/log/v1/log_pb.ts";
import { encodeProduceRequest } from "../../../net/rpc/log_messages.ts";
import { methodPath } from "../../../net/rpc/protobuf.ts";
import { Latencies, type LatencySummary } from "./latencies.ts";

/** The dependencies of a workload. */
export interface LoadEnvironment {
  readonly client: ProglogClient;
  /** The log to append to and read from. */
  readonly log: string;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Called periodically with the number of records since the previous call. */
  readonly onProgress: (records: number) => void;
}

/** The measured throughput and latency of a workload. */
export interface LoadResult {
  readonly records: number;
  readonly seconds: number;
  readonly recordsPerSecond: number;
  /** The throughput of record values, in units of 10^6 bytes. */
  readonly megabytesPerSecond: number;
  /**
   * The latency until a live consumer receives a record, or until the
   * acknowledgement if the workload has no consumer.
   */
  readonly latency?: LatencySummary;
  /**
   * The acknowledgement latency, if `latency` measures delivery to a consumer.
   */
  readonly acknowledged?: LatencySummary;
}

/**
 * Duration of the unmeasured warm-up, which covers connection set-up and JIT
 * compilation.
 */
const WARM_UP_MS = 500;

/**
 * Measures unary Produce requests of one record each, `inFlight` at a time, for
 * `durationMs` after a warm-up.
 */
export async function benchmarkProduce(env: LoadEnvironment, options: {
  readonly sizeBytes: number;
  readonly inFlight: number;
  readonly durationMs: number;
}): Promise<LoadResult> {
  await runProduce(env, { ...options, durationMs: WARM_UP_MS });
  return await runProduce(env, options);
}

async function runProduce(env: LoadEnvironment, options: {
  readonly sizeBytes: number;
  readonly inFlight: number;
  readonly durationMs: number;
}): Promise<LoadResult> {
  const { client, clock, log } = env;
  // `client.produce` would combine the concurrent requests.
  const path = methodPath(Log.method.produce);
  const records = encodeRecord(options.sizeBytes);
  const request = encodeProduceRequest({
    log,
    records,
    producerId: 0n,
    sequence: 0,
  });
  const latencies = new Latencies();
  let recordCount = 0;
  const startedMs = clock.monotonicMs();
  const endMs = startedMs + options.durationMs;
  const runWorker = async () => {
    for (let sentMs = clock.monotonicMs(); sentMs < endMs;) {
      await client.proxyUnary(path, request, LEADER_ONCE);
      const nowMs = clock.monotonicMs();
      latencies.add(nowMs - sentMs);
      recordCount += 1;
      if (recordCount % 1_000 === 0) env.onProgress(1_000);
      sentMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: options.inFlight }, runWorker));
  const elapsedMs = clock.monotonicMs() - startedMs;
  const latency = latencies.summary();
  return {
    ...computeRates(recordCount, elapsedMs, options.sizeBytes),
    latency,
  };
}

/** Measures ProduceStream with `recordsPerBatch` records per request. */
export async function benchmarkStream(env: LoadEnvironment, options: {
  readonly sizeBytes: number;
  readonly records: number;
  readonly recordsPerBatch: number;
}): Promise<LoadResult> {
  const { client, clock } = env;
  const producer = client.producer({ log: env.log });
  const value = createPayload(options.sizeBytes);
  const range = { start: 0, end: value.length };
  const builder = new RecordBuilder();
  let ackedCount = 0;
  const startedMs = clock.monotonicMs();
  for (let sent = 0; sent < options.records;) {
    const count = Math.min(options.recordsPerBatch, options.records - sent);
    for (let n = 0; n < count; n++) builder.addValue(value, range);
    sent += count;
    producer.send(builder.take()).then((accepted) => {
      ackedCount += accepted.count;
      env.onProgress(accepted.count);
    }, () => undefined); // `close` rethrows the error.
    await producer.waitForCapacity();
  }
  await producer.close();
  const elapsedMs = clock.monotonicMs() - startedMs;
  expectCount(ackedCount, options.records);
  return computeRates(ackedCount, elapsedMs, options.sizeBytes);
}

/** Measures ConsumeStream from `offset`, decoding each record. */
export async function benchmarkConsume(env: LoadEnvironment, options: {
  readonly offset: number;
  readonly records: number;
}): Promise<LoadResult> {
  const { client, clock, log } = env;
  const { offset } = options;
  // Offset 0 means the start of the log, even if retention has deleted that
  // record.
  const startMode = offset === 0 ? "earliest" : "offset";
  let records = 0;
  let bytes = 0;
  const startedMs = clock.monotonicMs();
  for await (const batch of client.consume({ log, start: startMode, offset })) {
    const cursor = new RecordCursor(batch.records);
    while (cursor.next()) bytes += cursor.valueEnd - cursor.valueStart;
    records += batch.count;
    env.onProgress(batch.count);
    if (records >= options.records) break;
  }
  const elapsedMs = clock.monotonicMs() - startedMs;
  expectCount(Math.min(records, options.records), options.records);
  return computeRates(records, elapsedMs, bytes / records);
}

/**
 * Produces records at a fixed rate, and measures the time from each send until
 * a live consumer receives the record.
 */
export async function benchmarkLatency(env: LoadEnvironment, options: {
  readonly sizeBytes: number;
  readonly ratePerSecond: number;
  readonly durationMs: number;
}): Promise<LoadResult> {
  const { client, clock, log } = env;
  const total = Math.floor(options.ratePerSecond * options.durationMs / 1000);
  const sendTimesMs = new Float64Array(total);
  const firstResponse = await client.produce(
    singleRecordBatch(options.sizeBytes),
    {
      log,
    },
  );
  const firstOffset = firstResponse.offset + 1;
  const deliveryLatency = measureDelivery(env, {
    firstOffset,
    total,
    sentMs: sendTimesMs,
  });
  const startedMs = clock.monotonicMs();
  const requests: Promise<void>[] = [];
  const ackLatencies = new Latencies();
  const send = async () => {
    const requestStartMs = clock.monotonicMs();
    await client.produce(singleRecordBatch(options.sizeBytes), { log });
    ackLatencies.add(clock.monotonicMs() - requestStartMs);
  };
  for (let sent = 0; sent < total;) {
    const dueCount = (clock.monotonicMs() - startedMs) * options.ratePerSecond /
      1000;
    for (; sent < Math.min(dueCount, total); sent++) {
      sendTimesMs[sent] = clock.monotonicMs();
      requests.push(send());
    }
    await sleep(env.scheduler, 0.5);
  }
  await Promise.all(requests);
  const latency = await deliveryLatency;
  const elapsedMs = clock.monotonicMs() - startedMs;
  return {
    ...computeRates(total, elapsedMs, options.sizeBytes),
    latency,
    acknowledged: ackLatencies.summary(),
  };
}

/** The result of {@link benchmarkFailover}. */
export interface FailoverResult {
  /** The number of acknowledged requests. */
  readonly acknowledged: number;
  /** The longest time without an acknowledgement. */
  readonly gapMs: number;
}

/**
 * Sends about 1,000 small requests per second through an idempotent producer
 * for `durationMs`, and measures the longest gap between acknowledgements.
 */
export async function benchmarkFailover(
  env: LoadEnvironment,
  options: { readonly durationMs: number },
): Promise<FailoverResult> {
  const { client, clock } = env;
  const producer = client.producer({ log: env.log });
  const startedMs = clock.monotonicMs();
  const endMs = startedMs + options.durationMs;
  let acknowledged = 0;
  let gapMs = 0;
  let lastAckMs = 0;
  while (clock.monotonicMs() < endMs) {
    producer.send(singleRecordBatch(128)).then(() => {
      const nowMs = clock.monotonicMs();
      if (lastAckMs > 0) gapMs = Math.max(gapMs, nowMs - lastAckMs);
      lastAckMs = nowMs;
      acknowledged += 1;
      env.onProgress(1);
    }, () => undefined); // `close` rethrows the error.
    await sleep(env.scheduler, 1);
    await producer.waitForCapacity();
  }
  await producer.close();
  return { acknowledged, gapMs };
}

/** Consumes the expected records, and returns their delivery latency. */
async function measureDelivery(env: LoadEnvironment, expected: {
  firstOffset: number;
  total: number;
  sentMs: Float64Array;
}): Promise<LatencySummary> {
  const { firstOffset, total, sentMs } = expected;
  const latencies = new Latencies();
  const request = { log: env.log, offset: firstOffset, follow: true };
  for await (const batch of env.client.consume(request)) {
    const nowMs = env.clock.monotonicMs();
    for (let n = 0; n < batch.count; n++) {
      latencies.add(
        nowMs - (sentMs[batch.baseOffset - firstOffset + n] ?? nowMs),
      );
    }
    env.onProgress(batch.count);
    if (batch.baseOffset + batch.count >= firstOffset + total) break;
  }
  return latencies.summary();
}

function singleRecordBatch(sizeBytes: number) {
  return { records: encodeRecord(sizeBytes), count: 1 };
}

function encodeRecord(sizeBytes: number): Uint8Array {
  const value = createPayload(sizeBytes);
  const builder = new RecordBuilder();
  builder.addValue(value, { start: 0, end: value.length });
  return builder.take().records;
}

/** Returns printable bytes with no repetition within 64 bytes. */
function createPayload(sizeBytes: number): Uint8Array {
  return Uint8Array.from({ length: sizeBytes }, (_, n) => 33 + (n * 37) % 94);
}

function computeRates(
  records: number,
  elapsedMs: number,
  sizeBytes: number,
): LoadResult {
  const seconds = elapsedMs / 1000;
  return {
    records,
    seconds,
    recordsPerSecond: records / seconds,
    megabytesPerSecond: records * sizeBytes / seconds / 1e6,
  };
}

function expectCount(actual: number, expected: number): void {
  if (actual === expected) return;
  throw new ProglogError(
    "corrupt",
    `Invalid benchmark result: saw ${actual} of ${expected} records`,
  );
}
