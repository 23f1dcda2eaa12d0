/**
 * Why a replica must not act: somebody else is who it believes to be. While it
 * is up nothing is acknowledged, read afresh or said to other replicas, so that
 * neither a vote nor an acknowledgement is given twice under one identity.
 */
import { ProglogError } from "../errors.ts";
import type { OpenRequests } from "./open_requests.ts";
import type { ReplicaNetwork } from "./types.ts";

/**
 * "copied": another process runs under this node id. "older_cluster": this node
 * has bootstrapped a cluster in a place that an older one counts as its own.
 */
export interface FenceReason {
  readonly kind: "copied" | "older_cluster";
  /** A whole sentence without its end, which names both. */
  readonly text: string;
}

export class Fence {
  reason: FenceReason | undefined;
  /** For what is asked of a fenced replica; undefined when it is not. */
  refusal: ProglogError | undefined;
  /** Why everything is refused for good: the replica has failed, or stops. */
  failure: ProglogError | undefined;

  /** While there is a reason; all that waits now is refused with it. */
  set(reason: FenceReason | undefined, requests: OpenRequests): void {
    this.reason = reason;
    this.refusal = undefined;
    if (reason === undefined) return;
    this.refusal = new ProglogError(
      "unavailable",
      `This node has stopped serving: ${reason.text}`,
      { details: { fenced: reason.kind }, outcome: "not_done" },
    );
    requests.refuseAll(this.refusal, reason.text);
  }

  /** What is sent through it goes nowhere while the fence is up. */
  around(network: ReplicaNetwork): ReplicaNetwork {
    return {
      send: (message, attachment) => {
        if (this.reason === undefined) network.send(message, attachment);
      },
      sendBeside: (to, pieces) => {
        if (this.reason === undefined) network.sendBeside(to, pieces);
      },
    };
  }
}
