/**
 * Rejects forwarded calls that arrive after their deadline, as happens when an
 * interrupted connection recovers. Their callers have already received an error
 * with an unknown outcome, and may have sent later requests.
 *
 * A forwarding node sends each deadline as a time on its own monotonic clock.
 * The offset between the two clocks is estimated from the call with the lowest
 * latency on the connection.
 */
import { CALLER_DEADLINE } from "../../../core/call_headers.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { Caller, IncomingCall } from "../types.ts";

/** Upper bound on the drift between two clocks, in milliseconds per millisecond. */
const DRIFT_MAX = 2e-4;
/**
 * How long calls may keep arriving late before the offset is measured again.
 * Calls delayed by an interrupted connection arrive together, so a longer
 * series means that a machine was suspended.
 */
const REMEASURE_AFTER_MS = 2_000;

/** The measured offset between the clocks at the two ends of a connection. */
interface ClockOffset {
  /**
   * The smallest observed difference of the local clock minus the remote one,
   * including the network delay.
   */
  readonly differenceMs: number;
  readonly measuredAtMs: number;
  /** The start of the current series of late calls, if there is one. */
  lateSinceMs: number | undefined;
}

/** Detects late calls from other nodes. */
export class LateCallDetector {
  /** One offset per connection, keyed by the connection's own peer object. */
  readonly #offsets = new WeakMap<Caller, ClockOffset>();

  /** Throws `deadline_exceeded` if a call from another node arrived too late. */
  check(call: IncomingCall, nowMs: number): void {
    const { peer, deadlineMs } = call;
    if (peer.role !== "peer" || deadlineMs === undefined) return;
    const remoteDeadlineMs = Number(call.header(CALLER_DEADLINE) ?? NaN);
    if (!Number.isFinite(remoteDeadlineMs)) return;
    // `deadlineMs` is the arrival time plus the time that was left at the sender.
    const differenceMs = deadlineMs - remoteDeadlineMs;
    const measured = {
      differenceMs,
      measuredAtMs: nowMs,
      lateSinceMs: undefined,
    };
    const offset = this.#offsets.get(peer) ?? measured;
    const differenceMaxMs = offset.differenceMs +
      DRIFT_MAX * (nowMs - offset.measuredAtMs);
    if (differenceMs <= differenceMaxMs) {
      return void this.#offsets.set(peer, measured);
    }
    if (remoteDeadlineMs + differenceMaxMs > nowMs) {
      offset.lateSinceMs = undefined;
      return;
    }
    offset.lateSinceMs ??= nowMs;
    if (nowMs - offset.lateSinceMs > REMEASURE_AFTER_MS) {
      return void this.#offsets.set(peer, measured);
    }
    throw new ProglogError(
      "deadline_exceeded",
      "The request arrived after its deadline, over a link that had been interrupted",
      { outcome: "not_done" },
    );
  }
}
