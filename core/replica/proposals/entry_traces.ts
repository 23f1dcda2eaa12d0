/**
 * Traces the entries that contain records of traced requests. The `entry` span
 * is a child of the first such request and links to the others. Its children
 * are `fsync`, one `replicate` per follower, and `apply`. Raft's status is
 * polled after each iteration of the replica's event loop, but only while a
 * traced entry is in flight.
 */
import type { Clock } from "../../env.ts";
import type { LogIndex } from "../../ids.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { RaftStatus } from "../../raft/status.ts";
import type { Trace } from "../../trace.ts";

/** The spans of a traced request that is waiting in a batch. */
export interface TracedRequest {
  readonly request: Trace;
  readonly queue: Trace;
}

/** Maximum number of entries traced at once. */
const TRACED_ENTRIES_MAX = 256;
/**
 * Time after which an entry's spans are ended, so that an unreachable follower
 * cannot block the tracing of later entries.
 */
const TRACE_TIMEOUT_MS = 10_000;

interface TracedEntry {
  readonly index: LogIndex;
  readonly span: Trace;
  /** The monotonic time at which the entry was written. */
  readonly writtenAtMs: number;
  isDurable: boolean;
  isApplied: boolean;
  /**
   * The `replicate` spans of the followers that lack the entry. Undefined until
   * the first poll.
   */
  replicateSpans: Map<NodeId, Trace> | undefined;
}

/** Records the spans of traced entries on the leader. */
export class EntryTraces {
  readonly #clock: Clock;
  /** The entries being traced. */
  #entries: readonly TracedEntry[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether any entry is being traced. */
  get isTracing(): boolean {
    return this.#entries.length > 0;
  }

  /** Starts tracing an entry that Raft has just accepted. */
  startTracing({ index, proposedMs, traced, recordCount }: {
    readonly index: LogIndex;
    readonly proposedMs: number;
    readonly traced: readonly TracedRequest[];
    readonly recordCount: number;
  }): void {
    if (traced.length === 0) return;
    const [first, ...others] = traced;
    if (first === undefined || this.#entries.length >= TRACED_ENTRIES_MAX) {
      return;
    }
    const span = first.request.begin("entry", {
      startMs: proposedMs,
      links: others.map(({ request }) => request.traceparent),
      fields: { "proglog.index": index, "proglog.records": recordCount },
    });
    for (const { queue } of traced) {
      queue.annotate({ links: [span.traceparent] });
      queue.end();
    }
    const entry = {
      index,
      span,
      writtenAtMs: proposedMs,
      replicateSpans: undefined,
    };
    this.#entries = [...this.#entries, {
      ...entry,
      isDurable: false,
      isApplied: false,
    }];
  }

  /**
   * Runs `apply`, which applies the entries up to `index`, inside their `apply`
   * spans.
   */
  traceApply<T>(index: LogIndex, apply: () => T): T {
    if (!this.isTracing) return apply();
    const spans = this.#entries.filter((traced) =>
      traced.index <= index && !traced.isApplied
    ).map((traced) => {
      traced.isApplied = true;
      return [traced.span.begin("apply"), traced.span] as const;
    });
    const result = apply();
    for (const [childSpan, entrySpan] of spans) {
      childSpan.end();
      entrySpan.end();
    }
    return result;
  }

  /**
   * Ends the spans that completed since the last call. `lastSyncStartedAtMs` is
   * the start time of the last completed sync.
   */
  update(
    raft: { readonly status: RaftStatus },
    { lastSyncStartedAtMs }: { readonly lastSyncStartedAtMs: number },
  ): void {
    if (!this.isTracing) return;
    const { status } = raft;
    if (status.role !== "leader") return this.#abortAll();
    for (const entry of this.#entries) {
      if (!entry.isDurable && status.durableIndex >= entry.index) {
        entry.isDurable = true;
        // There is no `fsync` span if the fsync policy skipped the sync.
        if (lastSyncStartedAtMs >= entry.writtenAtMs) {
          entry.span.begin("fsync", { startMs: lastSyncStartedAtMs }).end();
        }
      }
      updateReplicateSpans(entry, status);
    }
    const cutoffMs = this.#clock.monotonicMs() - TRACE_TIMEOUT_MS;
    this.#entries = this.#entries.filter((entry) => {
      const { isDurable, isApplied, replicateSpans, writtenAtMs } = entry;
      if (isDurable && isApplied && replicateSpans?.size === 0) return false;
      if (writtenAtMs > cutoffMs) return true;
      abortSpans(entry, `not completed within ${TRACE_TIMEOUT_MS} ms`);
      return false;
    });
  }

  /**
   * Ends all spans after a loss of leadership, since this node cannot observe
   * their outcome.
   */
  #abortAll(): void {
    const reason = "this node is no longer the leader";
    for (const entry of this.#entries) abortSpans(entry, reason);
    this.#entries = [];
  }
}

/** Ends all open spans of an entry with the error `reason`. */
function abortSpans(
  { span, replicateSpans }: TracedEntry,
  reason: string,
): void {
  for (const childSpan of replicateSpans?.values() ?? []) childSpan.end(reason);
  span.end(reason);
}

/**
 * Starts a `replicate` span per follower, and ends those of followers that have
 * the entry.
 */
function updateReplicateSpans(entry: TracedEntry, status: RaftStatus): void {
  const { configuration: { members }, peers } = status;
  entry.replicateSpans ??= new Map(peers.map(({ id }) => {
    const name = members.find((member) => member.id === id)?.name ?? id;
    const options = {
      startMs: entry.writtenAtMs,
      fields: { "proglog.peer": name },
    };
    return [id, entry.span.begin("replicate", options)];
  }));
  for (const [id, childSpan] of entry.replicateSpans) {
    const peer = peers.find((other) => other.id === id);
    if (peer !== undefined && peer.matchIndex < entry.index) continue;
    childSpan.end(
      peer === undefined ? "the peer is no longer a member" : undefined,
    );
    entry.replicateSpans.delete(id);
  }
}
