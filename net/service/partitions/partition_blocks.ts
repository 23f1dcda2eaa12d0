/**
 * Keeps a batch without idempotence from overtaking an earlier one that has failed
 * and will be retried. A failure blocks its partition on the connection.
 *
 * After a failure of the node, the connection closes, so the block never ends. After
 * a failure of one partition, the connection stays open for the others. The block
 * then covers the requests that may have been sent before the producer saw the error.
 */
import type { Clock } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import type { PartitionName } from "./partition_lookup.ts";

/** Maximum number of temporary blocks of a connection. */
const BLOCKS_MAX = 10_000;
/**
 * The time after an error response from which a blocked batch closes the connection.
 * A producer with a permanent backlog could otherwise never write to the partition.
 */
export const BLOCK_MAX_MS = 5_000;
/**
 * The time after an error response during which a batch is assumed to have crossed
 * it on the network. It is shorter than the default retry backoff of producers.
 */
const ROUND_TRIP_MAX_MS = 50;

/** The state of a connection's input. */
export interface ConnectionInput {
  /** Whether bytes have arrived of a request that has not started. */
  readonly hasBufferedInput: boolean;
  /** The earliest monotonic time at which the request that is starting may have arrived. */
  readonly inputSinceMs: number;
}

/** The scope of a retriable failure: all partitions of the node, or only one. */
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
  /** The time of the response to `failedArrival`, or Infinity until it is sent. */
  reportedAtMs: number;
  /** The latest arrival time that the block covers, or Infinity if it is not known yet. */
  untilMs: number;
}

/** The blocked partitions of one connection. */
export class PartitionBlocks {
  readonly #clock: Clock;
  readonly #blocks = new Map<string, Block>();
  /** The `inputSinceMs` of each request that is not complete, oldest first. */
  readonly #pending = new Map<number, number>();
  /** Whether the client has ever had several requests in flight. */
  #isPipelining = false;
  /** The last error that a block was created with. Partitions share their failures. */
  #lastError: ProglogError | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the arrival of a request. */
  beginRequest(arrival: number, input: ConnectionInput): void {
    this.#pending.set(arrival, input.inputSinceMs);
  }

  /** Records the completion of a request, and removes the blocks that cover no later one. */
  endRequest(arrival: number, input: ConnectionInput): void {
    this.#pending.delete(arrival);
    this.#isPipelining ||= this.#pending.size > 0 || input.hasBufferedInput;
    if (this.#blocks.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    // Responses are sent in order, so only earlier requests have had theirs.
    const [oldest = Infinity] = this.#pending.keys();
    const sinceMs = this.#pending.get(oldest) ?? input.inputSinceMs;
    for (const [key, block] of this.#blocks) {
      if (block.scope === "node" || block.failedArrival >= oldest) continue;
      block.reportedAtMs = Math.min(block.reportedAtMs, nowMs);
      if (block.rejectedArrival < oldest && block.untilMs === Infinity) {
        block.untilMs = Math.max(nowMs, block.reportedAtMs + ROUND_TRIP_MAX_MS);
      }
      if (!this.#isPipelining || sinceMs > block.untilMs) {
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
      reportedAtMs: Infinity,
      untilMs: Infinity,
    });
  }

  /** Returns the error for a batch whose partition is blocked, and extends the block. */
  check(name: PartitionName, arrival: number): ProglogError | undefined {
    if (this.#blocks.size === 0) return undefined;
    const block = this.#blocks.get(toKey(name));
    if (block === undefined || this.#pending.get(arrival)! > block.untilMs) {
      return undefined;
    }
    if (this.#clock.monotonicMs() >= block.reportedAtMs + BLOCK_MAX_MS) {
      // Without the kind "batch_blocked", this error has the scope "node".
      return new ProglogError("unavailable", block.error.message, {
        outcome: "not_done",
      });
    }
    block.rejectedArrival = Math.max(block.rejectedArrival, arrival);
    block.untilMs = Infinity;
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
