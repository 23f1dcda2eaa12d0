/** Implements `ProglogClient.importBatches`. */
import {
  byteWindow,
  concatBytes,
  EMPTY_BYTES,
} from "../../core/bytes/bytes.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  BASE_OFFSET_AT,
  LAST_OFFSET_DELTA_AT,
} from "../../core/log/kafka/batch_format.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../rpc/log_messages.ts";

/** Maximum size of the batches in one request, unless a single batch is larger. */
const REQUEST_BYTES_MAX = 2 * 1024 * 1024;

/**
 * A range of a Kafka partition's offsets, and the log that receives it.
 * @internal
 */
export interface BatchImport {
  readonly log: string;
  readonly expectLogId: number;
  /** The offset at which the log must end. */
  readonly fromOffset: number;
  /** The offset at which the log ends afterwards, even if no record precedes it. */
  readonly nextOffset: number;
  /** Whole record batches in offset order. Records outside the range are ignored. */
  readonly batches: readonly Uint8Array[];
}

/** Sends a range in requests of bounded size. The agent may accept a prefix of each. */
export async function importBatches(
  send: (request: Uint8Array) => Promise<Uint8Array>,
  { log, expectLogId, fromOffset, nextOffset, batches }: BatchImport,
): Promise<void> {
  for (let [from, first] = [fromOffset, 0]; from < nextOffset;) {
    while (first < batches.length && getEnd(batches[first]!) <= from) first++;
    let [end, sizeBytes] = [first, 0];
    for (; end < batches.length; end++) {
      sizeBytes += batches[end]!.length;
      if (sizeBytes > REQUEST_BYTES_MAX && end > first) break;
    }
    const limit = end < batches.length ? getEnd(batches[end - 1]!) : Infinity;
    const response = await send(encodeProduceRequest({
      log,
      expectLogId,
      expectNextOffset: from,
      kafkaImport: {
        batches: concatBytes(batches.slice(first, end)),
        nextOffset: Math.min(limit, nextOffset),
      },
      records: EMPTY_BYTES,
      producerId: 0n,
      sequence: 0,
    })).catch(explainOlderAgent);
    from = decodeProduceResponse(response).offset;
  }
}

/** Returns the offset after the last one that a batch covers. */
function getEnd(batch: Uint8Array): number {
  const { view } = byteWindow(batch);
  return Number(view.getBigInt64(BASE_OFFSET_AT)) +
    view.getInt32(LAST_OFFSET_DELTA_AT) + 1;
}

/** Rethrows an error. An older agent ignores the batches, and finds the request empty. */
function explainOlderAgent(cause: unknown): never {
  const isEmpty = isProglogError(cause, "invalid_argument") &&
    cause.message.includes("the request has no record");
  if (!isEmpty) throw cause;
  throw new ProglogError(
    "invalid_argument",
    "Cannot import records from Kafka: upgrade every agent to version 0.8.0 or later",
    { cause },
  );
}
