/**
 * Tracks which erasure requests each member has finished. A new request does not
 * restart the deadline of an unfinished one: its command names the oldest such
 * request, so the deadline also survives restarts and elections.
 */
import type { Command } from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import {
  encodeStorageCommand,
  type ErasureRequest,
} from "../../cluster/storage/storage_state.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { ReplicaOptions } from "../types.ts";

/** Maximum number of unfinished requests that are tracked separately. */
const REQUESTS_MAX = 16;

/** The dependencies of `ErasureProgress`. */
export interface ErasureProgressParts {
  readonly options: Pick<ReplicaOptions, "clock" | "nodeId">;
  readonly sections: Pick<Sections, "storage">;
  readonly loop: Pick<ReplicaLoop, "raft" | "leadership">;
  readonly reports: Pick<StorageReports, "followers">;
}

/** The unfinished erasures of this node and, on the leader, of the other members. */
export interface UnfinishedErasures {
  /** The names of the members that have not confirmed the last request. */
  readonly nodes: readonly string[];
  /** The oldest request that one of them has not confirmed. */
  readonly oldest: ErasureRequest | undefined;
  /** Like `oldest`, for the members that respond. */
  readonly oldestReachable: ErasureRequest | undefined;
}

/** The progress of the erasure requests, as one node knows it. */
export class ErasureProgress {
  /** The index of the last request that is complete on this node. */
  erasedIndex: LogIndex = logIndex(0);
  readonly #parts: ErasureProgressParts;
  /** The requests that some member may not have finished, oldest first. */
  #requests: readonly ErasureRequest[] = [];
  /** The last request that each member has confirmed to this node. */
  #confirmed = new Map<NodeId, number>();

  constructor(parts: ErasureProgressParts) {
    this.#parts = parts;
  }

  /** Takes in new requests and reports, and returns what is unfinished. */
  update(): UnfinishedErasures {
    const { loop: { raft, leadership }, reports, options } = this.#parts;
    const reachable = new Map<NodeId, number>(
      reports.followers().map((
        [id, { packs }],
      ) => [id, packs?.erasedIndex ?? 0]),
    ).set(options.nodeId, this.erasedIndex);
    const members = raft.configuration.members.filter(({ id }) =>
      leadership.role === "leader" || id === options.nodeId
    );
    this.#confirmed = new Map(
      members.map((
        { id },
      ) => [id, reachable.get(id) ?? this.#confirmed.get(id) ?? 0]),
    );
    this.#trackRequests(
      Math.min(this.erasedIndex, ...this.#confirmed.values()),
    );
    const lastIndex = this.#parts.sections.storage.erasure.index;
    const reachableIndex = Math.min(...reachable.values());
    return {
      nodes: members.filter(({ id }) => this.#confirmed.get(id)! < lastIndex)
        .map(({ name }) => name),
      oldest: this.#requests[0],
      oldestReachable: this.#requests.find(({ index }) =>
        index > reachableIndex
      ),
    };
  }

  /** Adds the requests of the replicated state, and drops those up to `finishedIndex`. */
  #trackRequests(finishedIndex: number): void {
    const { sections: { storage }, options: { clock } } = this.#parts;
    const nowMs = Math.floor(clock.wallMs());
    const timesMs = new Map<LogIndex, number>();
    for (
      const { index, timeMs } of [
        ...this.#requests,
        storage.oldestErasure,
        storage.erasure,
      ]
    ) {
      if (index <= finishedIndex) continue;
      // A time in the future is from a wrong clock, and must not delay the deadline.
      timesMs.set(index, Math.min(timeMs, timesMs.get(index) ?? nowMs, nowMs));
    }
    const requests = Array.from(
      timesMs,
      ([index, timeMs]) => ({ index, timeMs }),
    )
      .sort((a, b) => a.index - b.index);
    while (requests.length > REQUESTS_MAX) {
      requests.splice(1, 2, { ...requests[2]!, timeMs: requests[1]!.timeMs });
    }
    this.#requests = requests;
  }
}

/** Returns the command that requests an erasure, given the oldest unfinished one. */
export function createEraseCommand(
  oldest: ErasureRequest | undefined,
): Command {
  return encodeStorageCommand(
    oldest === undefined
      ? { kind: "erase" }
      : { kind: "extend_erasure", oldest },
  );
}
