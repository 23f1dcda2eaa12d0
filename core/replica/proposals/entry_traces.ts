/**
 * The way of entries that have records of traced requests: `entry` is a step of
 * the first of these and links the others, and has `fsync`, `replicate` for each
 * other member, and `apply` below it. Looks at Raft after each turn while there is
 * such an entry, and costs nothing while there is none.
 */
import type { Clock } from "../../env.ts";
import type { LogIndex } from "../../ids.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { RaftStatus } from "../../raft/status.ts";
import type { Trace } from "../../trace.ts";

/** A traced request that waits for its entry. */
export interface TracedRequest {
  readonly request: Trace;
  readonly queue: Trace;
}

/** Entries beyond are not followed. */
const OPEN_MAX = 256;
/** A member that is down must not block the places of later entries. */
const PATIENCE_MS = 10_000;

interface OpenEntry {
  readonly index: LogIndex;
  readonly span: Trace;
  /** When it was written, by the monotonic clock. */
  readonly writtenMs: number;
  isDurable: boolean;
  isApplied: boolean;
  /** Members that lack it; undefined until the first look. */
  lacking: Map<NodeId, Trace> | undefined;
}

export class EntryTraces {
  readonly #clock: Clock;
  /** Those that are followed; to read. */
  open: readonly OpenEntry[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Raft has taken the batch as this entry, and writes it next. */
  proposed({ index, proposedMs: nowMs, traced, recordCount }: {
    readonly index: LogIndex;
    readonly proposedMs: number;
    readonly traced: readonly TracedRequest[];
    readonly recordCount: number;
  }): void {
    const [first, ...others] = traced;
    if (first === undefined || this.open.length >= OPEN_MAX) return;
    const span = first.request.begin("entry", {
      startMs: nowMs,
      links: others.map(({ request }) => request.traceparent),
      fields: { "proglog.index": index, "proglog.records": recordCount },
    });
    for (const { queue } of traced) {
      queue.annotate({ links: [span.traceparent] });
      queue.end();
    }
    const entry = { index, span, writtenMs: nowMs, lacking: undefined };
    this.open = [...this.open, {
      ...entry,
      isDurable: false,
      isApplied: false,
    }];
  }

  /** Runs `apply`, which applies all entries up to `index`. */
  applying<T>(index: LogIndex, apply: () => T): T {
    const spans = this.open.filter((one) =>
      one.index <= index && !one.isApplied
    ).map((one) => {
      one.isApplied = true;
      return [one.span.begin("apply"), one.span] as const;
    });
    const result = apply();
    for (const [step, entry] of spans) {
      step.end();
      entry.end();
    }
    return result;
  }

  /** `lastStartedMs` is of the last sync that has ended. */
  turned(
    raft: { readonly status: RaftStatus },
    { lastStartedMs }: { readonly lastStartedMs: number },
  ): void {
    const { status } = raft;
    if (status.role !== "leader") return this.#giveUp();
    for (const entry of this.open) {
      if (!entry.isDurable && status.durableIndex >= entry.index) {
        entry.isDurable = true;
        // None, where the log is not synced for each entry.
        if (lastStartedMs >= entry.writtenMs) {
          entry.span.begin("fsync", { startMs: lastStartedMs }).end();
        }
      }
      lookAtPeers(entry, status);
    }
    const longAgoMs = this.#clock.monotonicMs() - PATIENCE_MS;
    this.open = this.open.filter((entry) => {
      const { isDurable, isApplied, lacking, writtenMs } = entry;
      if (isDurable && isApplied && lacking?.size === 0) return false;
      if (writtenMs > longAgoMs) return true;
      end(entry, `not done within ${PATIENCE_MS} ms`);
      return false;
    });
  }

  /** Another node leads: what becomes of them is not seen here. */
  #giveUp(): void {
    const why = "this node leads no more";
    for (const entry of this.open) end(entry, why);
    this.open = [];
  }
}

function end({ span, lacking }: OpenEntry, why: string): void {
  for (const step of lacking?.values() ?? []) step.end(why);
  span.end(why);
}

function lookAtPeers(entry: OpenEntry, status: RaftStatus): void {
  const { configuration: { members }, peers } = status;
  entry.lacking ??= new Map(peers.map(({ id }) => {
    const name = members.find((member) => member.id === id)?.name ?? id;
    const options = {
      startMs: entry.writtenMs,
      fields: { "proglog.peer": name },
    };
    return [id, entry.span.begin("replicate", options)];
  }));
  for (const [id, step] of entry.lacking) {
    const peer = peers.find((one) => one.id === id);
    if (peer !== undefined && peer.matchIndex < entry.index) continue;
    step.end(peer === undefined ? "it is no member any more" : undefined);
    entry.lacking.delete(id);
  }
}
