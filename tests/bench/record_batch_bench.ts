/**
 * Measures the CPU time of transcoding Kafka's record batches, next to the
 * validation that the native path performs.
 *
 * Usage: `deno task bench record-batch`
 */
import { cpus } from "node:os";
import { encodeRecords } from "../../core/log/record/record.ts";
import { checkRecords } from "../../core/log/record/record_walk.ts";
import { crc32c } from "../../net/protocol/kafka/records/crc32c.ts";
import { decodeBatches } from "../../net/protocol/kafka/records/decode_batch.ts";
import { encodeBatch } from "../../net/protocol/kafka/records/encode_batch.ts";
import { seededBytes } from "../support/seed.ts";
import { threadCpuMs } from "../support/thread_cpu.ts";

const RECORDS_PER_ROUND = 200_000;
const ROUNDS = 5;

/** Returns the microseconds per record in the fastest round. */
function measure(count: number, run: () => unknown): string {
  let bestMs = Infinity;
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = threadCpuMs();
    for (let done = 0; done < RECORDS_PER_ROUND; done += count) run();
    bestMs = Math.min(bestMs, threadCpuMs() - startMs);
  }
  return (bestMs * 1000 / RECORDS_PER_ROUND).toFixed(2);
}

function measureShape(shape: { count: number; headerCount: number }) {
  const { count, headerCount } = shape;
  const value = seededBytes(100);
  const headers = Array(headerCount).fill({
    name: "trace-id",
    value: seededBytes(16),
  });
  const buffer = encodeRecords(
    Array.from(
      { length: count },
      (_, i) => ({ value, headers, timestampMs: 1.7e12 + i }),
    ),
  );
  const stored = {
    baseOffset: 0,
    count,
    appendTimeMs: 1,
    buffer,
    recordsStart: 0,
  };
  const encode = () => encodeBatch(stored, { timestampType: "CreateTime" });
  const batch = encode();
  const options = {
    recordBytesMax: 1000,
    budget: { remainingBytes: 0 },
    keepsTimestamps: true,
  };
  return {
    ...shape,
    decode: measure(count, () => decodeBatches(batch, options)),
    encode: measure(count, encode),
    crc: measure(count, () => crc32c(batch)),
    nativeCheck: measure(count, () => checkRecords(buffer)),
  };
}

console.log(`Microseconds per record of 100 bytes, on ${cpus()[0]?.model}`);
console.table([
  { count: 500, headerCount: 0 },
  { count: 10, headerCount: 0 },
  { count: 500, headerCount: 2 },
].map(measureShape));
