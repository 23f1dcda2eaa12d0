/**
 * The fallback for stream appends while the leader runs a version before 0.3.0,
 * which cannot check the conditions of an append. This node reads the stream's
 * state, checks one append at a time, and produces its records with an expected
 * offset.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import {
  AppendBatch,
  NOT_FOUND,
  type ValidAppend,
  validateAppend,
} from "../../service/streams/append_batch.ts";
import { findTokens, readState } from "../../service/streams/state_search.ts";
import { findContentType } from "../../service/streams/stream_labels.ts";
import type {
  StreamAppendRequest,
  StreamAppendResponse,
} from "../../service/streams/types.ts";
import { createRecordReader, findLog, type LogCalls } from "./log_calls.ts";
import type { StreamCache } from "./stream_cache.ts";

/**
 * Maximum number of attempts of an append that conflicts with other nodes'
 * appends.
 */
const ATTEMPTS_MAX = 50;

/**
 * Appends like `LogCalls.append`, but uses only operations that every version
 * supports.
 */
export function appendByProduce(
  calls: LogCalls,
  cache: StreamCache,
  request: StreamAppendRequest,
): Promise<StreamAppendResponse> {
  // The leader checks the size of the records.
  const append = validateAppend(request, Infinity);
  return cache.runExclusive(request.name, async () => {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      try {
        return await tryAppend(calls, cache, append);
      } catch (error) {
        if (isProglogError(error, "not_found")) return NOT_FOUND;
        if (!isProglogError(error, "conflict")) throw error;
      }
    }
    throw new ProglogError(
      "overloaded",
      `Cannot append to "${request.name}": too many concurrent appends`,
      { outcome: "not_done" },
    );
  });
}

/** Makes one attempt. Throws `conflict` if the log grows during it. */
async function tryAppend(
  calls: LogCalls,
  { appendStates }: StreamCache,
  append: ValidAppend,
): Promise<StreamAppendResponse> {
  const { name, since, token } = append;
  const log = await findLog(calls, { name });
  if (log === undefined) return NOT_FOUND;
  const { id, nextOffset: end } = log;
  const read = createRecordReader(calls, name);
  const state = await readState(log, read, appendStates.get(name, id));
  if (findContentType(log) !== undefined) {
    appendStates.set(name, { id, end, state });
  }
  const storedTokens = append.isRetry && since?.logId === id
    ? await findTokens(read, { from: since.offset, end }, new Set([token]))
    : new Map<string, number>();
  const batch = new AppendBatch({
    log,
    state,
    tokensFrom: storedTokens === undefined ? end : 0,
    findEnd: (token) => storedTokens?.get(token),
  });
  const response = batch.add(append);
  const encoded = batch.encode();
  if (encoded === undefined) return response;
  await calls.produce({
    log: name,
    records: encoded.records,
    producerId: 0n,
    sequence: 0,
    expectNextOffset: end,
    expectLogId: id,
  });
  appendStates.set(name, {
    id,
    end: end + encoded.count,
    state: encoded.state,
  });
  return response;
}
