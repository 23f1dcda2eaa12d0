/**
 * The section for the histories of producers whose Kafka transactions have ended.
 * They leave the producer table, where an application that uses a new producer for
 * every transaction would evict the histories of all others.
 *
 * No batch of an ended transaction is accepted, so an eviction from this section
 * cannot cause a duplicate. It only leaves the producer's next sequence unchecked.
 */
import { decode, encode, id64, list, struct, varint } from "../bytes/layout.ts";
import { LinkedMap } from "../linked_map.ts";
import { LOG_ID } from "./log_commands.ts";
import {
  extractLogId,
  extractProducerId,
  type ProducerHistory,
  type ProducerKey,
  producerKey,
} from "./producer_key.ts";
import type { CommandResult, ReplicatedState } from "./replicated_state.ts";

/** The tag of the section. It is permanent. */
export const FINISHED_PRODUCERS = 21;

/** The layout of the section. It is permanent. */
const SECTION = struct({
  evictedIdMax: id64,
  histories: list(struct({
    logId: LOG_ID,
    producerId: id64,
    epoch: varint,
    recentRequests: list(
      struct({ sequence: varint, offset: varint, count: varint }),
    ),
  })),
});

/** The histories of transactional producers between their transactions. */
export class FinishedProducers implements ReplicatedState {
  readonly #countMax: number;
  /** The histories, oldest first. */
  readonly #histories = new LinkedMap<ProducerKey, ProducerHistory>({
    reinsertsKeys: true,
  });
  /** The highest producer ID that has lost a history, or 0. IDs increase with time. */
  #evictedIdMax = 0n;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  /** Returns the history of a producer in a log, if this section has it. */
  get(key: ProducerKey): ProducerHistory | undefined {
    return this.#histories.get(key);
  }

  /** Reports whether a history of a transactional producer may have been evicted. */
  mayHaveEvicted(producerId: bigint): boolean {
    return producerId <= this.#evictedIdMax;
  }

  /** Adds a history. At the limit, it evicts the oldest sixteenth in one pass. */
  add(key: ProducerKey, history: ProducerHistory): void {
    this.#histories.set(key, history);
    if (this.#histories.size <= this.#countMax) return;
    for (
      const oldest of this.#histories.keys().take(
        Math.ceil(this.#countMax / 16),
      )
    ) {
      this.#histories.delete(oldest);
      const producerId = extractProducerId(oldest);
      if (producerId > this.#evictedIdMax) this.#evictedIdMax = producerId;
    }
  }

  /** Removes a history. */
  delete(key: ProducerKey): void {
    this.#histories.delete(key);
  }

  /** Rejects the command. Records and the ends of transactions change this section. */
  execute(): CommandResult {
    const message =
      "Cannot execute the command: the finished producers have no commands";
    return { ok: false, reason: "invalid_argument", message };
  }

  encode(): Uint8Array {
    const evictedIdMax = this.#evictedIdMax;
    if (this.#histories.size === 0 && evictedIdMax === 0n) {
      return new Uint8Array(0);
    }
    const histories = Array.from(
      this.#histories,
      ([key, { epoch, recentRequests }]) => (
        {
          logId: extractLogId(key),
          producerId: extractProducerId(key),
          epoch,
          recentRequests,
        }
      ),
    );
    return encode(SECTION, { evictedIdMax, histories });
  }

  reset(bytes: Uint8Array): void {
    const stored = bytes.length > 0
      ? decode(SECTION, bytes, "the finished producers")
      : undefined;
    this.#evictedIdMax = stored?.evictedIdMax ?? 0n;
    this.#histories.clear();
    for (
      const { logId, producerId, epoch, recentRequests } of stored?.histories ??
        []
    ) {
      this.#histories.set(producerKey(logId, producerId), {
        epoch,
        recentRequests,
      });
    }
  }
}
