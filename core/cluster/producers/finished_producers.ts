/**
 * The section for the histories of producers whose Kafka transactions have ended.
 * They leave the producer table, where an application that uses a new producer for
 * every transaction would evict the histories of all others.
 *
 * No batch of an ended transaction is accepted, so an eviction from this section
 * cannot cause a duplicate. It only leaves the producer's next sequence unchecked.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { readList } from "../../bytes/byte_steps.ts";
import { id64, list, struct, varint } from "../../bytes/layout.ts";
import { LinkedMap } from "../../collections/linked_map.ts";
import type { Steps } from "../../timing/steps.ts";
import { LOG_ID } from "../logs/log_commands.ts";
import {
  extractLogId,
  extractProducerId,
  type ProducerHistory,
  type ProducerKey,
  producerKey,
} from "./producer_key.ts";
import type { CommandResult, TableSection } from "../replicated_state.ts";

/**
 * The layout of a history. The section has the highest evicted ID, followed by a
 * list of histories. The layout is permanent.
 */
const HISTORY = struct({
  logId: LOG_ID,
  producerId: id64,
  epoch: varint,
  recentRequests: list(
    struct({ sequence: varint, offset: varint, count: varint }),
  ),
});

/** The histories of transactional producers between their transactions. */
export class FinishedProducers implements TableSection {
  readonly #countMax: number;
  /** The histories, oldest first. */
  #histories = new LinkedMap<ProducerKey, ProducerHistory>({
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

  *write(writer: ByteWriter): Steps {
    if (this.#histories.size === 0 && this.#evictedIdMax === 0n) return;
    writer.id64(this.#evictedIdMax);
    writer.varint(this.#histories.size);
    for (const [key, { epoch, recentRequests }] of this.#histories) {
      HISTORY.write(writer, {
        logId: extractLogId(key),
        producerId: extractProducerId(key),
        epoch,
        recentRequests,
      });
      yield;
    }
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the finished producers");
    this.#evictedIdMax = reader.id64();
    yield* readList(reader, HISTORY, ({ logId, producerId, ...history }) => {
      this.#histories.set(producerKey(logId, producerId), history);
    });
    reader.end();
  }

  adopt(source: FinishedProducers): void {
    this.#histories = source.#histories;
    this.#evictedIdMax = source.#evictedIdMax;
  }
}
