/**
 * Fencing of a replica whose identity is in use elsewhere. A fenced replica
 * acknowledges no writes, serves no consistent reads and sends no messages, so
 * that one identity never votes or acknowledges twice.
 */
import { ProglogError } from "../../errors.ts";
import { STOP_PREFIXES } from "../../text/stopped_replicas.ts";
import type { PendingRequests } from "../pending_requests.ts";
import type { ReplicaNetwork } from "../types.ts";

/**
 * The reason why a replica is fenced. With "copied", another process is running
 * under this node ID. With "older_cluster", this node bootstrapped a new
 * cluster although an older cluster counts it as a member. With "older_release",
 * a member runs a release with which this one cannot form a cluster.
 */
export interface FenceReason {
  readonly kind: "copied" | "older_cluster" | "older_release";
  /**
   * A description that names both parties, as a sentence without a final
   * period.
   */
  readonly text: string;
}

/**
 * Tracks whether a replica must reject requests, either while it is fenced or
 * permanently.
 */
export class Fence {
  #fencedError: ProglogError | undefined;
  #failure: ProglogError | undefined;

  /** The error for requests while the replica is fenced, if it is. */
  get fencedError(): ProglogError | undefined {
    return this.#fencedError;
  }

  /** The error for all requests once the replica has failed or is stopping. */
  get failure(): ProglogError | undefined {
    return this.#failure;
  }

  /** The error with which a request must be rejected now, if any. */
  get error(): ProglogError | undefined {
    return this.#failure ?? this.#fencedError;
  }

  /** Whether the replica is fenced. */
  get isFenced(): boolean {
    return this.#fencedError !== undefined;
  }

  /** Rejects requests permanently. Returns the error from the first call. */
  fail(error: ProglogError): ProglogError {
    return this.#failure ??= error;
  }

  /**
   * Fences the replica and rejects all pending requests, or lifts the fence if
   * `reason` is undefined.
   */
  set(reason: FenceReason | undefined, requests: PendingRequests): void {
    this.#fencedError = undefined;
    if (reason === undefined) return;
    this.#fencedError = new ProglogError(
      "unavailable",
      `${STOP_PREFIXES.fenced}: ${reason.text}`,
      { details: { fenced: reason.kind }, outcome: "not_done" },
    );
    requests.rejectAll(this.#fencedError, reason.text);
  }

  /**
   * Wraps `network` so that it drops all messages while the replica is fenced.
   */
  wrap(network: ReplicaNetwork): ReplicaNetwork {
    return {
      send: (message, attachment) => {
        if (!this.isFenced) network.send(message, attachment);
      },
      sendRepair: (to, pieces) => {
        if (!this.isFenced) network.sendRepair(to, pieces);
      },
    };
  }
}
