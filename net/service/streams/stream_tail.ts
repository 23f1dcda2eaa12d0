/**
 * The leader's cached view of the end of a stream: its append state, and the
 * idempotency tokens of its latest appends. Both derive from committed records
 * only, so they stay valid across leader changes.
 */
import {
  readProducers,
  type StreamProducers,
} from "../../../core/cluster/streams/producers.ts";
import type { RecordReader } from "../../../core/cluster/streams/state_headers.ts";
import type { LogInfo } from "../logs/log_info.ts";
import type {
  Chain,
  EncodedBatch,
  StreamSnapshot,
  ValidAppend,
} from "./append_batch.ts";
import type { AppendState } from "./append_state.ts";
import { findTokens, isStateless, readState } from "./state_search.ts";

/**
 * Number of recent tokens that are always retained, for requests that are still
 * in transit.
 */
const RETAINED_TOKENS_MIN = 256;
/**
 * Maximum number of records that are searched for the token of a first attempt. Beyond
 * it, another attempt with a newer position is cheaper.
 */
const FIRST_SEARCH_RECORDS_MAX = 1_000;
/**
 * Maximum number of records that are searched for the token of a retry. It is
 * higher because the outcome of a retry stays unknown without the search.
 */
const RETRY_SEARCH_RECORDS_MAX = 1_000_000;

/** The end offsets of a stored append and of its batch. */
interface StoredAppend {
  readonly end: number;
  readonly batchEnd: number;
}

/** The append state and the recent tokens of one stream. */
export class StreamTail {
  /** The ID of the log. */
  readonly id: number;
  #end: number;
  #state: AppendState;
  /** The recent appends by token, oldest first. */
  readonly #tokens = new Map<string, StoredAppend>();
  /** The offset from which `#tokens` is complete. */
  #tokensFrom: number;
  /** The chain that ends at `#end`, if this object has seen all of its batches. */
  #chain: Chain | undefined;

  private constructor(log: LogInfo, state: AppendState) {
    this.id = log.id;
    this.#end = log.nextOffset;
    this.#state = state;
    this.#tokensFrom = log.nextOffset;
  }

  /**
   * Returns the tail of a log. It reuses `known` unless the records since then
   * may include appends to the stream, such as those of another leader.
   * The result is invalid if the log is trimmed during the call.
   */
  static async load(
    log: LogInfo,
    read: RecordReader,
    { known, getBase }: {
      readonly known: StreamTail | undefined;
      readonly getBase: () => StreamProducers;
    },
  ): Promise<StreamTail> {
    if (known && known.#end === log.nextOffset) return known;
    if (
      known &&
      await isStateless(read, { from: known.#end, end: log.nextOffset })
    ) {
      // Keep the tokens. Otherwise a busy gRPC producer would move `#tokensFrom`
      // out of the search range of every append.
      known.#end = log.nextOffset;
      known.#chain = undefined;
      return known;
    }
    const earlier = known && { end: known.#end, state: known.#state };
    const { isDelta, ...state } = await readState(log, read, earlier);
    if (!isDelta) return new StreamTail(log, state);
    const range = {
      from: log.lowestOffset,
      end: log.nextOffset,
      base: getBase(),
    };
    return new StreamTail(log, {
      ...state,
      producers: await readProducers(read, range),
    });
  }

  /** Returns the chain that the next batch may extend, unless its start is trimmed. */
  findChain(lowestOffset: number): Chain | undefined {
    const chain = this.#chain;
    return chain && chain.startOffset >= lowestOffset ? chain : undefined;
  }

  /**
   * Returns the snapshot against which `appends` are checked. It reads records
   * only if one of the appends began before the oldest token in memory.
   */
  async snapshot(
    log: LogInfo,
    read: RecordReader,
    appends: readonly ValidAppend[],
  ): Promise<StreamSnapshot> {
    const end = this.#tokensFrom;
    let from = end;
    for (const { since, isRetry } of appends) {
      if (since?.logId !== log.id || since.offset < log.lowestOffset) continue;
      const recordsMax = isRetry
        ? RETRY_SEARCH_RECORDS_MAX
        : FIRST_SEARCH_RECORDS_MAX;
      if (end - since.offset <= recordsMax) from = Math.min(from, since.offset);
    }
    const found = from === end ? undefined : await findTokens(
      read,
      { from, end },
      new Set(appends.map(({ token }) => token)),
    );
    return {
      log,
      state: this.#state,
      tokensFrom: found === undefined ? end : from,
      findEnd: (token) => this.#tokens.get(token)?.end ?? found?.get(token),
    };
  }

  /** Advances the tail past a committed batch. */
  advance({ count, state, chain }: EncodedBatch): void {
    this.#chain = chain;
    this.#end += count;
    this.#state = state;
    const batchEnd = this.#end;
    for (const { token, laterCount } of state.tokens ?? []) {
      this.#tokens.set(token, { end: batchEnd - laterCount, batchEnd });
    }
  }

  /** Forgets old tokens, except those that are stored at or after `neededFrom`. */
  prune(neededFrom: number): void {
    for (const [token, { batchEnd: end }] of this.#tokens) {
      if (this.#tokens.size <= RETAINED_TOKENS_MIN || end > neededFrom) return;
      this.#tokens.delete(token);
      this.#tokensFrom = end;
    }
  }
}
