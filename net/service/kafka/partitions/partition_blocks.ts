/**
 * Keeps a batch without idempotence from overtaking an earlier one that has failed
 * and will be retried. write_lane.ts states the rule that this is a part of.
 *
 * A failure of the node blocks all partitions for as long as the connection lasts. A
 * failure of one partition blocks only that one, and only for the requests that may
 * have been sent before the producer saw the error.
 */
import type { Clock } from "../../../../core/env.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { isLogName } from "../../../../core/names.ts";
import type { PartitionName } from "../partition_lookup.ts";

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

/** A retriable failure of a batch. Requests are identified by their ascending arrival numbers. */
export interface Failure {
  readonly cause: ProglogError;
  readonly scope: FailureScope;
  readonly arrival: number;
}

/** A blocked partition. */
interface Block {
  /** The error of the batches that the block rejects. */
  readonly error: ProglogError;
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
  /** The failure that blocks every partition until the connection closes. */
  #lastingFailure: Failure | undefined;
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
      if (block.failedArrival >= oldest) continue;
      block.reportedAtMs = Math.min(block.reportedAtMs, nowMs);
      if (block.rejectedArrival < oldest && block.untilMs === Infinity) {
        block.untilMs = Math.max(nowMs, block.reportedAtMs + ROUND_TRIP_MAX_MS);
      }
      if (!this.#isPipelining || sinceMs > block.untilMs) {
        this.#blocks.delete(key);
      }
    }
  }

  /** Blocks the partition of a failed batch, or all partitions if the node has failed. */
  add(name: PartitionName, failure: Failure): void {
    const { cause, scope, arrival } = failure;
    if (scope === "node") this.#lastingFailure ??= failure;
    if (scope === "node" || !isLogName(name.topic)) return;
    const key = toKey(name);
    const current = this.#blocks.get(key);
    if (current === undefined && this.#blocks.size >= BLOCKS_MAX) return;
    if (this.#lastError?.cause !== cause) {
      this.#lastError = blockedError(failure, "batch_blocked");
    }
    this.#blocks.set(key, {
      error: this.#lastError,
      failedArrival: arrival,
      rejectedArrival: Math.max(arrival, current?.rejectedArrival ?? 0),
      reportedAtMs: Infinity,
      untilMs: Infinity,
    });
  }

  /** Returns the error for a batch whose partition is blocked, and extends the block. */
  check(name: PartitionName, arrival: number): ProglogError | undefined {
    const failure = this.#lastingFailure;
    if (failure !== undefined) {
      // Closing any earlier could discard the response to a stored batch.
      const [oldest = arrival] = this.#pending.keys();
      const isReported = failure.arrival < oldest;
      return blockedError(
        failure,
        isReported ? "connection_blocked" : "batch_blocked",
      );
    }
    if (this.#blocks.size === 0) return undefined;
    const block = this.#blocks.get(toKey(name));
    if (block === undefined || this.#pending.get(arrival)! > block.untilMs) {
      return undefined;
    }
    if (this.#clock.monotonicMs() >= block.reportedAtMs + BLOCK_MAX_MS) {
      const cause = block.error.cause as ProglogError;
      this.#lastingFailure = { cause, scope: "partition", arrival };
      return this.check(name, arrival);
    }
    block.rejectedArrival = Math.max(block.rejectedArrival, arrival);
    block.untilMs = Infinity;
    return block.error;
  }
}

/**
 * Returns the error of a batch that follows a failed one. It has the code of a failure
 * of the node. That of one partition would make some producers give up a valid batch.
 */
export function blockedError(
  { cause, scope }: Failure,
  kind: "batch_blocked" | "connection_blocked",
): ProglogError {
  return new ProglogError(
    scope === "node" ? cause.code : "unavailable",
    `Cannot append after an earlier batch of this connection has failed: ${cause.message}`,
    { outcome: "not_done", details: { kind }, cause },
  );
}

/** Reports whether an error is a `blockedError`, and thus no failure of its own. */
export function isBlockedError({ details: { kind } }: ProglogError): boolean {
  return kind === "batch_blocked" || kind === "connection_blocked";
}

/** Reports whether a batch that has failed can succeed only on another connection. */
export function needsNewConnection(error: ProglogError): boolean {
  return error.details["kind"] === "connection_blocked";
}

function toKey({ topic, partition }: PartitionName): string {
  return `${partition} ${topic}`;
}
