/** Implements `ProglogClient.importBatches`. */
import { byteWindow, concatBytes, readU64 } from "../../core/bytes/bytes.ts";
import { isProglogError } from "../../core/errors.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../rpc/log_messages.ts";

/** Maximum size of the batches in one request, unless a single batch is larger. */
const REQUEST_BYTES_MAX = 2 * 1024 * 1024;

/** A range of a Kafka partition, as in `log.v1.KafkaImport`, and the log that gets it. */
export interface BatchImport {
  readonly log: string;
  readonly expectLogId: number;
  /** Whether the import is a `conflict` unless the log's retention is paused. */
  readonly expectPause?: boolean;
  readonly fromOffset: number;
  readonly nextOffset: number;
  readonly batches: readonly Uint8Array[];
}

/**
 * Sends a range in requests of at most `requestBytesMax`, and in smaller ones if the
 * agent's limit is lower. The agent may accept a prefix of each.
 */
export async function importBatches(
  send: (request: Uint8Array) => Promise<Uint8Array>,
  range: BatchImport,
  requestBytesMax = REQUEST_BYTES_MAX,
): Promise<void> {
  const { log, expectLogId, fromOffset, nextOffset, batches } = range;
  let from = fromOffset;
  let first = 0;
  let sizeBytes = 0;
  for (const [index, next] of [...batches, undefined].entries()) {
    sizeBytes += next?.length ?? 0;
    if (next && (index === 0 || sizeBytes <= requestBytesMax)) continue;
    const nextBaseOffset = next ? readU64(byteWindow(next).view, 0) : Infinity;
    const kafkaImport = {
      batches: concatBytes(batches.slice(first, index)),
      nextOffset: Math.min(nextBaseOffset, nextOffset),
      expectPause: range.expectPause ?? false,
    };
    while (from < kafkaImport.nextOffset) {
      const fields = { log, expectLogId, expectNextOffset: from, kafkaImport };
      const request = encodeProduceRequest(fields);
      try {
        const response = await send(request);
        from = decodeProduceResponse(response).offset;
      } catch (error) {
        const canSplit = index - first > 1;
        if (!canSplit || !isProglogError(error, "too_large")) throw error;
        const rest = { fromOffset: from, batches: batches.slice(first) };
        const halfBytes = kafkaImport.batches.length / 2;
        return importBatches(send, { ...range, ...rest }, halfBytes);
      }
    }
    first = index;
    sizeBytes = next?.length ?? 0;
  }
}
