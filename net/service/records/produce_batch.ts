/**
 * Combines small produce requests from the same caller to the same log, so that
 * they need only one proposal or one message to the leader.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { checkRecords } from "../../../core/log/record/record_walk.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { ProduceResponse } from "../types.ts";
import { checkCompactedRecords } from "./compacted_records.ts";
import { checkDelayedRecords, checkDueTimes } from "./delayed_records.ts";
import {
  append,
  type CallContext,
  type ProduceTask,
  type ValidatedRecords,
} from "./produce.ts";

/**
 * Maximum size of the records in a batch. Larger requests do not benefit from
 * batching.
 */
export const PRODUCE_BATCH_BYTES_MAX = 64 * 1024;

/**
 * Returns the records of a request if it may be batched: it must be small, valid and
 * unconditional. Any other request runs alone, and gets its own error.
 */
export function batchableRecords(
  { request, raftGroup, log }: ProduceTask,
): ValidatedRecords | undefined {
  const { records, producerId, expectNextOffset } = request;
  if (producerId !== 0n || expectNextOffset !== undefined) return undefined;
  if (request.expectLogId !== undefined) return undefined;
  if (request.fenceProducerId !== undefined) return undefined;
  if (request.offsetDeltas || request.kafkaImport) return undefined;
  if (records.length > PRODUCE_BATCH_BYTES_MAX) return undefined;
  const validation = checkRecords(records);
  if (!validation.ok || validation.count === 0) return undefined;
  if (validation.longestBytes > raftGroup.recordBytesMax) return undefined;
  if (validation.headerCount > 0 && checkDueTimes(records)) return undefined;
  if (checkCompactedRecords(raftGroup, log, records) !== undefined) {
    return undefined;
  }
  const logId = raftGroup.replica.logs.findId(log);
  if (checkDelayedRecords(raftGroup, logId, records) !== undefined) {
    return undefined;
  }
  return { records, count: validation.count };
}

/** The records of several requests, which are appended as one. */
export class ProduceBatch {
  readonly #raftGroup: RaftGroup;
  readonly #log: string;
  readonly #records: Uint8Array[] = [];
  readonly #counts: number[] = [];
  #bytes = 0;

  constructor({ raftGroup, log }: Pick<ProduceTask, "raftGroup" | "log">) {
    this.#raftGroup = raftGroup;
    this.#log = log;
  }

  /** The number of requests. */
  get size(): number {
    return this.#counts.length;
  }

  /** The total size of the records in the batch. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Reports whether records for a log fit into this batch. */
  accepts(log: string, { records }: ValidatedRecords): boolean {
    return log === this.#log &&
      this.#bytes + records.length <= PRODUCE_BATCH_BYTES_MAX;
  }

  /** Adds the records of one request. */
  add({ records, count }: ValidatedRecords): void {
    this.#records.push(records);
    this.#counts.push(count);
    this.#bytes += records.length;
  }

  /** Closes the batch, and returns the task that appends it. */
  seal(call: CallContext): ProduceTask {
    const [raftGroup, log] = [this.#raftGroup, this.#log];
    // Only the counts are needed from here on, so the requests can be freed.
    const parts = this.#records.splice(0);
    const records = parts.length === 1 ? parts[0]! : concatBytes(parts);
    const count = this.#counts.reduce((sum, count) => sum + count, 0);
    const isRepeatable = "no";
    return {
      raftGroup,
      log,
      request: { log, records, producerId: 0n, sequence: 0 },
      isRepeatable,
      execute: () =>
        append(raftGroup, call, {
          log,
          isRepeatable,
          input: { records, count },
        }),
    };
  }

  /** Splits the batch's response into one response per request. */
  splitResponse(response: ProduceResponse): ProduceResponse[] {
    if (this.size === 1) return [response];
    let nextOffset = response.offset;
    return this.#counts.map((count) => {
      nextOffset += count;
      return {
        partition: response.partition,
        offset: nextOffset - count,
        count,
      };
    });
  }
}
