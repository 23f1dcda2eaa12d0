/**
 * Keeps an append with an unknown outcome from taking effect after a later one, as it
 * could if the network has only delayed its request.
 *
 * Each request names the client's producer ID and epoch, which stores nothing. After an
 * unknown outcome, the next request to that log starts a new epoch of the producer, and
 * the leader then rejects the delayed request as fenced. Only such a request takes a
 * place in the cluster's table of producers, however many logs a client writes.
 *
 * Invariant: each request that starts an epoch has a higher one than all before it. The
 * leader therefore never takes it for a duplicate.
 */
import type { Random } from "../../core/env.ts";
import { isProglogError, outcomeOf } from "../../core/errors.ts";
import type { ProduceRequest } from "../rpc/types.ts";
import { randomProducerId } from "./producer.ts";

/** Maximum number of logs that wait for a fence. The oldest is forgotten first. */
const UNFENCED_LOGS_MAX = 10_000;

/** The fields of a request that fence earlier requests, or let later ones fence it. */
export type FenceFields = Partial<
  Pick<
    ProduceRequest,
    "producerId" | "producerEpoch" | "sequence" | "fenceProducerId"
  >
>;

/** The fences of one client, which has at most one request in flight for each log. */
export class AppendFences {
  readonly #random: Random;
  #producerId: bigint | undefined;
  #epoch = 0;
  /** The logs that a request with an unknown outcome may still reach. */
  readonly #unfencedLogs = new Set<string>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Sends one request to a log, with the fields that order it after the earlier ones. */
  async send<T>(
    log: string,
    send: (fields: FenceFields) => Promise<T>,
  ): Promise<T> {
    const id = this.#producerId ??= randomProducerId(this.#random);
    const fields = this.#unfencedLogs.has(log)
      ? { producerId: id, producerEpoch: ++this.#epoch, sequence: 1 }
      : { fenceProducerId: id, producerEpoch: this.#epoch };
    try {
      const response = await send(fields);
      this.#unfencedLogs.delete(log);
      return response;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (outcomeOf(error) === "unknown") this.#markUnfenced(log);
      // A limit on producers must not stop the appends of a client that has none.
      const isOverQuota = error.details["table"] === "producers";
      if (!isOverQuota || !this.#unfencedLogs.delete(log)) throw error;
      return await this.send(log, send);
    }
  }

  #markUnfenced(log: string): void {
    const logs = this.#unfencedLogs;
    logs.add(log);
    if (logs.size > UNFENCED_LOGS_MAX) logs.delete(logs.values().next().value!);
  }
}
