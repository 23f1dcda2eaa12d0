/**
 * Counters of infrequent events, such as leader changes, failed calls and
 * rejected connections.
 */
import type { ErrorCode } from "../../../core/errors.ts";
import { getStepDownReason, type RaftEvent } from "../../../core/raft/ready.ts";
import { ERROR_CODES } from "../../rpc/error_status.ts";
import type { Metric } from "../../telemetry/metrics.ts";

const STEP_DOWN_REASONS = [
  "higher_term",
  "quorum_lost",
  "quorum_late",
  "disk_stalled",
  "write_failed",
  "removed",
] as const;

/** Counts the events of one node and exposes the counts as metrics. */
export class EventCounts {
  readonly #failedCalls = new Map<string, number>(
    ERROR_CODES.map((code) => [code, 0]),
  );
  readonly #stepDowns = new Map<string, number>(
    STEP_DOWN_REASONS.map((reason) => [reason, 0]),
  );
  #leaderChanges = 0;
  #elections = 0;
  #rejectedConnections = 0;
  #droppedControlMessages = 0;
  #removedMembers = 0;
  #droppedSpans = 0;

  /**
   * Counts a Raft event if it is a leader change, an election or a step-down.
   */
  countRaftEvent(event: RaftEvent): void {
    if (event.kind === "leader_changed" && event.leaderId !== undefined) {
      this.#leaderChanges += 1;
    }
    if (event.kind === "role_changed" && event.role === "candidate") {
      this.#elections += 1;
    }
    if (event.kind === "stepped_down") {
      increment(this.#stepDowns, getStepDownReason(event));
    }
  }

  /** Counts a call that failed with the given error code. */
  countFailedCall(code: ErrorCode): void {
    increment(this.#failedCalls, code);
  }

  /** Counts a rejected connection. */
  countRejectedConnection(): void {
    this.#rejectedConnections += 1;
  }

  /**
   * Counts a Raft control message that was dropped because the peer was not
   * connected.
   */
  countDroppedControlMessage(): void {
    this.#droppedControlMessages += 1;
  }

  /**
   * Counts a member that this leader removed automatically after a long
   * absence.
   */
  countAbsentMemberRemoval(): void {
    this.#removedMembers += 1;
  }

  /** Counts trace spans that were not delivered to the collector. */
  countDroppedSpans(count: number): void {
    this.#droppedSpans += count;
  }

  /** The counters as metrics. */
  get metrics(): readonly Metric[] {
    return [
      {
        name: "proglog_server_leader_changes_seen_total",
        help: "Leader changes seen by this node.",
        type: "counter",
        read: () => [{ value: this.#leaderChanges }],
      },
      {
        name: "proglog_server_elections_total",
        help: "Elections that this node started.",
        type: "counter",
        read: () => [{ value: this.#elections }],
      },
      {
        name: "proglog_server_step_downs_total",
        help: "Unplanned step-downs of this node as leader, by reason.",
        type: "counter",
        read: () => toSamples(this.#stepDowns),
      },
      {
        name: "proglog_server_absent_members_removed_total",
        help:
          "Nodes that this leader removed because they were absent too long.",
        type: "counter",
        read: () => [{ value: this.#removedMembers }],
      },
      {
        name: "proglog_server_heartbeat_send_failures_total",
        help:
          "Heartbeats, votes and responses dropped because the peer was not connected.",
        type: "counter",
        read: () => [{ value: this.#droppedControlMessages }],
      },
      {
        name: "proglog_server_refused_calls_total",
        help: "Calls that failed, by reason.",
        type: "counter",
        read: () => toSamples(this.#failedCalls),
      },
      {
        name: "proglog_server_refused_connections_total",
        help: "Rejected connections, excluding those that sent no data.",
        type: "counter",
        read: () => [{ value: this.#rejectedConnections }],
      },
      {
        name: "proglog_server_trace_spans_dropped_total",
        help: "Spans dropped because the export failed or the queue was full.",
        type: "counter",
        read: () => [{ value: this.#droppedSpans }],
      },
    ];
  }
}

function increment(counts: Map<string, number>, reason: string): void {
  counts.set(reason, (counts.get(reason) ?? 0) + 1);
}

function toSamples(counts: ReadonlyMap<string, number>) {
  return [...counts].map(([reason, value]) => ({ labels: { reason }, value }));
}
