/**
 * Keeps a batch without idempotence from overtaking an earlier one that has failed
 * and will be retried. A failure blocks its partition on the connection.
 *
 * After a failure of the node, the connection closes, so the block never ends. After
 * a failure of one partition, the connection stays open for the others. The block
 * then covers the requests that arrive before the failure has been reported.
 */
import type { Clock } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import type { PartitionName } from "./partition_lookup.ts";

/** Maximum number of temporary blocks of a connection. */
const BLOCKS_MAX = 10_000;
/**
 * Maximum duration of a temporary block after its failure was reported. A producer
 * that ignores errors may always have another request in flight.
 */
export const BLOCK_MAX_MS = 5_000;

/** What a retriable failure affects: all partitions of the node, or only one. */
export type FailureScope = "node" | "partition";

/** A blocked partition. Requests are identified by their ascending arrival numbers. */
interface Block {
  /** The error of the batches that the block rejects. */
  readonly error: ProglogError;
  readonly scope: FailureScope;
  /** The request whose batch has failed. */
  readonly failedArrival: number;
  /** The last request that has failed or was rejected. */
  rejectedArrival: number;
  /** The last request that the block covers, or Infinity if it is not known yet. */
  lastArrival: number;
  expiresAtMs: number;
}

/** The blocked partitions of one connection. */
export class PartitionBlocks {
  readonly #clock: Clock;
  readonly #blocks = new Map<string, Block>();
  /** The requests that are not complete, oldest first. */
  readonly #pending = new Set<number>();
  #newestArrival = 0;
  /** The last error that a block was created with. Partitions share their failures. */
  #lastError: ProglogError | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the arrival of a request. */
  beginRequest(arrival: number): void {
    this.#pending.add(arrival);
    this.#newestArrival = arrival;
  }

  /** Records the completion of a request, and ends the blocks that have been reported. */
  endRequest(
    arrival: number,
    connection: { readonly hasBufferedInput: boolean },
  ): void {
    this.#pending.delete(arrival);
    if (this.#blocks.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    // Responses are sent in order, so only earlier requests have had theirs.
    const [oldest = Infinity] = this.#pending;
    for (const [key, block] of this.#blocks) {
      if (block.scope === "node" || block.failedArrival >= oldest) continue;
      block.expiresAtMs = Math.min(block.expiresAtMs, nowMs + BLOCK_MAX_MS);
      if (block.rejectedArrival < oldest && !connection.hasBufferedInput) {
        block.lastArrival = Math.min(block.lastArrival, this.#newestArrival);
      }
      if (block.lastArrival < oldest || nowMs >= block.expiresAtMs) {
        this.#blocks.delete(key);
      }
    }
  }

  /** Blocks the partition of a failed batch. */
  add(
    name: PartitionName,
    { cause, scope, arrival }: {
      readonly cause: ProglogError;
      readonly scope: FailureScope;
      readonly arrival: number;
    },
  ): void {
    if (!isLogName(name.topic)) return;
    const key = toKey(name);
    const current = this.#blocks.get(key);
    if (current?.scope === "node" || current?.error === cause) return;
    const isFull = current === undefined && this.#blocks.size >= BLOCKS_MAX;
    if (isFull && scope === "partition") return;
    if (this.#lastError?.cause !== cause) this.#lastError = blockedError(cause);
    this.#blocks.set(key, {
      error: this.#lastError,
      scope,
      failedArrival: arrival,
      rejectedArrival: Math.max(arrival, current?.rejectedArrival ?? 0),
      lastArrival: Infinity,
      expiresAtMs: Infinity,
    });
  }

  /** Returns the error for a batch whose partition is blocked, and extends the block. */
  check(name: PartitionName, arrival: number): ProglogError | undefined {
    if (this.#blocks.size === 0) return undefined;
    const block = this.#blocks.get(toKey(name));
    if (block === undefined || arrival > block.lastArrival) return undefined;
    if (this.#clock.monotonicMs() >= block.expiresAtMs) return undefined;
    block.rejectedArrival = Math.max(block.rejectedArrival, arrival);
    block.lastArrival = Infinity;
    return block.error;
  }
}

/** Returns the failure behind the error of a blocked batch, or else the error itself. */
export function getOriginalFailure(error: ProglogError): ProglogError {
  return error.details["kind"] === "batch_blocked"
    ? error.cause as ProglogError
    : error;
}

function blockedError(cause: ProglogError): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot append after an earlier batch of this connection has failed: ${cause.message}`,
    { outcome: "not_done", details: { kind: "batch_blocked" }, cause },
  );
}

function toKey({ topic, partition }: PartitionName): string {
  return `${partition} ${topic}`;
}
