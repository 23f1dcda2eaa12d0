/**
 * Repairs damaged entries with copies from peers. A repair round makes one
 * attempt at each damaged range: it queries the other members in turn, one
 * request at a time, and overwrites the damage with matching entries. Rounds
 * repeat with exponential backoff while damage remains. Damaged entries that
 * hold no live records are obsolete, and are dropped instead. Raft keeps
 * running and is not involved.
 *
 * A live record is one that has not been deleted. A node's base snapshot is the
 * replicated state at the start of its log.
 */
import { assert } from "../../assert.ts";
import { type AppliedState, decodeState } from "../../cluster/applied_state.ts";
import type { Clock, Scheduler } from "../../env.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";
import { type LogIndex, logIndex, type LogPoint } from "../../ids.ts";
import { damagedRangeError } from "../../log/log_errors.ts";
import type { Log } from "../../log/log.ts";
import type { NodeId } from "../../raft/configuration.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaNetwork, ReplicaWatcher } from "../types.ts";
import { encodeRepairMessage, type RepairResponse } from "./messages.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";

/** The time that a request waits, unless the peer is known to be slower. */
const RESPONSE_TIMEOUT_MS = 1_000;
const RESPONSE_TIMEOUT_MAX_MS = 60_000;
/** The initial delay between rounds. It doubles up to `RETRY_DELAY_MAX_MS`. */
const RETRY_DELAY_INITIAL_MS = 2_000;
const RETRY_DELAY_MAX_MS = 60_000;

/** The dependencies of `Repairer`. */
export interface RepairerParts {
  readonly nodeId: NodeId;
  readonly group: string;
  readonly log: Log;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly slicer: TimeSlicer;
  readonly network: ReplicaNetwork;
  readonly watcher: ReplicaWatcher;
  /** Returns the IDs of the other members. */
  readonly getPeerIds: () => readonly NodeId[];
  /**
   * Reports whether a snapshot is being installed, during which the log must
   * not be read.
   */
  readonly isResetting: () => boolean;
  /**
   * Returns the index of the base snapshot. Entries up to it need no repair.
   */
  readonly getBaseIndex: () => LogIndex;
  /** Returns the last applied entry, unless damage may have hidden its term. */
  readonly getApplied: () => LogPoint | undefined;
  /** Returns the last entry that this node's packs cover, or 0. */
  readonly getPackedIndex: () => LogIndex;
  /**
   * Called with a peer's base snapshot if it covers the damage and this node has
   * all live records before it in packs.
   */
  readonly onPeerBase: (base: AppliedState) => void;
  /** Called after each round, whether or not it repaired anything. */
  readonly onRoundEnd: () => void;
  /** Called if `peer` supplied entries that this node could not write. */
  readonly onWriteFailure: (peer: NodeId) => void;
  readonly tasks: TaskScheduler;
}

interface InflightRequest {
  readonly id: number;
  readonly peer: NodeId;
  readonly settle: (response: RepairResponse | undefined) => void;
}

/** A request that has timed out. */
interface ExpiredRequest {
  readonly id: number;
  readonly sentAtMs: number;
}

/** Fetches intact copies of damaged entries from peers. */
export class Repairer {
  readonly #parts: RepairerParts;
  readonly #task: Task;
  #inflight: InflightRequest | undefined;
  #requestCount = 0;
  /** The last request to each peer that has timed out. */
  readonly #expired = new Map<NodeId, ExpiredRequest>();
  /** The timeouts of the peers whose responses have arrived late. */
  readonly #timeoutsMs = new Map<NodeId, number>();
  #retryDelayMs = RETRY_DELAY_INITIAL_MS;
  #isStopped = false;
  /** The peers that have timed out in this round. */
  readonly #unresponsivePeers = new Set<NodeId>();
  /**
   * The highest index up to which entries are known to be obsolete in this
   * round.
   */
  #lastObsoleteIndex = 0;
  /**
   * The first indexes of the ranges that every peer also reported as damaged.
   */
  #damagedEverywhere = new Set<number>();

  constructor(parts: RepairerParts) {
    this.#parts = parts;
    this.#task = parts.tasks.add({
      name: "entry repair",
      isDue: () => parts.log.damage.ranges.length > 0,
      run: () => this.#runRound(),
      getProgress: () => this.#requestCount,
    });
  }

  /** Logs a newly found damaged range and starts a repair round. */
  handleDamage(range: DamagedRange): void {
    const { watcher } = this.#parts;
    watcher.warn?.("found damaged entries", damagedRangeError(range), {
      damage: describeDamage(range),
    });
    this.#retryDelayMs = RETRY_DELAY_INITIAL_MS;
    this.run();
  }

  /**
   * Reports whether every other member has reported the range as damaged too.
   */
  isDamagedEverywhere(range: DamagedRange): boolean {
    return this.#damagedEverywhere.has(range.firstIndex);
  }

  /** Starts a round unless one is running, and resolves when it ends. */
  run(): Promise<void> {
    return this.#task.run();
  }

  /**
   * Handles a response. Only one that matches the request in flight is used. A late
   * one raises the timeout for its peer, because on a slow link all would be late.
   */
  receive(response: RepairResponse): void {
    const { id, from } = response;
    const inflight = this.#inflight;
    if (inflight?.id === id && inflight.peer === from) {
      return inflight.settle(response);
    }
    const expired = this.#expired.get(from);
    if (expired?.id !== id) return;
    const elapsedMs = this.#parts.clock.monotonicMs() - expired.sentAtMs;
    this.#timeoutsMs.set(
      from,
      Math.min(RESPONSE_TIMEOUT_MAX_MS, 2 * elapsedMs),
    );
  }

  /** Cancels retries and waits for the current round. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#inflight?.settle(undefined);
    await this.#task.stop();
  }

  /** Attempts to repair each damaged range, and resolves to the pause if any remain. */
  async #runRound(): Promise<number | undefined> {
    const { log } = this.#parts;
    this.#unresponsivePeers.clear();
    this.#damagedEverywhere = new Set();
    this.#lastObsoleteIndex = this.#parts.getBaseIndex();
    for (let from = 0; !this.#isStopped && !this.#parts.isResetting();) {
      const range = log.damage.ranges.find((candidate) =>
        candidate.firstIndex >= from &&
        candidate.lastIndex > this.#lastObsoleteIndex
      );
      if (range === undefined) break;
      const isRepaired = await this.#repair(range) ||
        await this.#repairCommittedPart(range);
      from = isRepaired ? range.firstIndex : range.lastIndex + 1;
    }
    this.#parts.onRoundEnd();
    if (log.damage.ranges.length === 0) return undefined;
    const delayMs = this.#retryDelayMs;
    this.#retryDelayMs = Math.min(RETRY_DELAY_MAX_MS, 2 * delayMs);
    return delayMs;
  }

  /**
   * Tries each peer. Resolves to whether part of the range was repaired or all
   * of it is obsolete.
   */
  async #repair(range: DamagedRange): Promise<boolean> {
    const { log, getPeerIds } = this.#parts;
    if (!log.repairer.isRepairable(range)) await this.#seal();
    if (!log.repairer.isRepairable(range)) return false;
    const peerIds = getPeerIds();
    let damagedCount = 0;
    for (const peer of peerIds) {
      if (this.#isStopped) return false;
      if (this.#unresponsivePeers.has(peer)) continue;
      const response = await this.#request(peer, range);
      if (response === undefined) this.#unresponsivePeers.add(peer);
      else if (response.outcome === "damaged") damagedCount += 1;
      else if (response.outcome === "entries") {
        if (await this.#writeRepair(range, response)) return true;
      } else if (this.#acceptPeerBase(range, response)) return true;
    }
    if (peerIds.length > 0 && damagedCount === peerIds.length) {
      this.#damagedEverywhere.add(range.firstIndex);
    }
    return false;
  }

  /**
   * Repairs the applied entries at the start of a range. No peer has the anchor of
   * a range that a deposed leader's own entries follow, and the rest of that range
   * can be truncated only once its committed part is intact.
   */
  async #repairCommittedPart(range: DamagedRange): Promise<boolean> {
    const anchor = this.#parts.getApplied();
    return anchor !== undefined && anchor.index >= range.firstIndex &&
      anchor.index < range.lastIndex && !this.isDamagedEverywhere(range) &&
      await this.#repair({
        ...range,
        anchor: { ...anchor, checksum: undefined },
      });
  }

  /**
   * Reports whether the response carries a base snapshot that makes the range
   * obsolete, and if so, passes it to `onPeerBase`.
   */
  #acceptPeerBase(range: DamagedRange, response: RepairResponse): boolean {
    if ((response.packedIndex ?? 0) > this.#parts.getPackedIndex()) {
      return false;
    }
    const base = this.#decodeBase(response);
    if (base === undefined || base.lastIncluded.index < range.lastIndex) {
      return false;
    }
    this.#lastObsoleteIndex = base.lastIncluded.index;
    this.#parts.onPeerBase(base);
    return true;
  }

  #decodeBase({ from, raw }: RepairResponse): AppliedState | undefined {
    if (raw.length === 0) return undefined;
    try {
      return decodeState(raw, `the state of node ${from}`);
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      this.#parts.watcher.warn?.(
        "rejected an invalid snapshot from a peer",
        error,
      );
      return undefined;
    }
  }

  /** Seals the active segment, because only sealed segments can be repaired. */
  async #seal(): Promise<void> {
    try {
      await this.#parts.log.repairer.seal();
    } catch (error) {
      if (!isProglogError(error, "disk_full")) throw error;
    }
  }

  async #writeRepair(
    range: DamagedRange,
    response: RepairResponse,
  ): Promise<boolean> {
    const { log, watcher, onWriteFailure } = this.#parts;
    const fields = { damage: describeDamage(range), from: response.from };
    try {
      // Copy the bytes: the repair rewrites header fields in place, and the
      // response may be shared.
      const bytes = response.raw.slice();
      const outcome = await log.repairer.repair(
        range,
        bytes,
        () => this.#parts.slicer.nextTurn("maintenance"),
      );
      if (outcome.ok) {
        watcher.warn?.("repaired damaged entries", undefined, fields);
        return true;
      }
      const cause = new ProglogError("corrupt", outcome.reason);
      watcher.warn?.("did not repair damaged entries", cause, fields);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      watcher.warn?.("could not repair damaged entries", error, fields);
      onWriteFailure(response.from);
    }
    return false;
  }

  /** Requests a range from a peer. Resolves to undefined on timeout. */
  #request(
    peer: NodeId,
    range: DamagedRange,
  ): Promise<RepairResponse | undefined> {
    const { network, nodeId, group, clock, scheduler } = this.#parts;
    assert(this.#inflight === undefined, "A repair request is in flight");
    const id = ++this.#requestCount;
    const sentAtMs = clock.monotonicMs();
    const timeoutMs = this.#timeoutsMs.get(peer) ?? RESPONSE_TIMEOUT_MS;
    return new Promise((resolve) => {
      const cancel = scheduler.after(timeoutMs, () => {
        this.#expired.set(peer, { id, sentAtMs });
        // A slow peer that has since stopped must not delay every round.
        this.#timeoutsMs.delete(peer);
        settle(undefined);
      });
      const settle = (response: RepairResponse | undefined) => {
        cancel();
        this.#inflight = undefined;
        resolve(response);
      };
      this.#inflight = { id, peer, settle };
      network.sendRepair(
        peer,
        encodeRepairMessage({
          kind: "entry_request",
          group,
          from: nodeId,
          to: peer,
          id,
          first: range.firstIndex,
          last: logIndex(Math.min(range.lastIndex, range.anchor.index)),
          anchor: range.anchor,
        }),
      );
    });
  }
}
