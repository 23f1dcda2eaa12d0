/**
 * Sets the rate of appends so that no voter's segments outgrow packing. Each node
 * reports its `SegmentPressure`. The leader spreads the node's remaining headroom
 * over twice the time that the node takes to free segments, which converges on the
 * rate of packing, whichever step of it is slow.
 *
 * Invariants:
 * 1. The rate is never below `ThrottleLimits.bytesPerSecondMin`.
 * 2. Appends are throttled only while packing makes progress. Otherwise, as in an
 *    outage of the archive, waiting would free nothing.
 */
import { findMember, type NodeId } from "../../raft/configuration.ts";
import type { SegmentPressure } from "../../raft/messages.ts";
import { MINUTE_MS, SECOND_MS } from "../../timing/time.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { AppendThrottle } from "../proposals/append_throttle.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { Task } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  getPressureLevel,
  getSpanBytes,
  getThrottleLimits,
  type SegmentPolicy,
} from "./segment_policy.ts";
import type { PackCounters, ThrottleStatus } from "./types.ts";

/** Minimum interval between two computations of the rate. */
const UPDATE_INTERVAL_MS = 20;
/** The pressure level from which packing counts as behind. */
const BEHIND_LEVEL = 1 / 4;
/** The number of cycles over which the headroom is spread. */
const HORIZON_CYCLES = 2;
/** The size of a job under pressure, as a fraction of the span up to the ceiling. */
const JOB_SPAN_FRACTION = 1 / 5;
/** The time after which a node that is busy but frees nothing sets no limit. */
const CYCLE_MAX_MS = 5 * MINUTE_MS;
/** The time after the last delay for which the status shows the throttle. */
const STATUS_TTL_MS = 5 * SECOND_MS;

/** The dependencies of `IntakeController`. */
export interface IntakeControllerParts {
  readonly options: Pick<ReplicaOptions, "clock" | "nodeId" | "packs">;
  readonly loop: Pick<ReplicaLoop, "isWritableLeader" | "raft">;
  readonly reports: Pick<StorageReports, "followers">;
  readonly policy: Pick<SegmentPolicy, "pressure">;
  readonly manifestInstaller: { readonly isDue: boolean };
  readonly task: Pick<Task, "failure">;
  readonly counters: Readonly<PackCounters>;
  readonly throttle: AppendThrottle;
}

/** The feedback loop from packing to appends. */
export class IntakeController {
  readonly #parts: IntakeControllerParts;
  readonly #nodes = new Map<NodeId, NodeRate>();
  #slowestId: NodeId | undefined;
  #updatedAtMs = -Infinity;
  #processedBytes = 0;
  #progressAtMs = -Infinity;
  /** The last time at which this node had no manifest to install. */
  #currentAtMs = -Infinity;
  #level = 0;
  #spanBytesMin = Infinity;

  constructor(parts: IntakeControllerParts) {
    this.#parts = parts;
  }

  /** The highest `getPressureLevel` of this node and its followers. */
  get level(): number {
    return this.#level;
  }

  /** Whether the segments of a node are well above their limit. */
  get isBehind(): boolean {
    return this.#level >= BEHIND_LEVEL;
  }

  /**
   * The size of the segments that one job should pack, or Infinity. Small jobs of
   * equal size keep the rate steady.
   */
  get jobBytes(): number {
    return JOB_SPAN_FRACTION * this.#spanBytesMin;
  }

  /** This node's pressure for its leader, unless it is unable to relieve it. */
  get report(): SegmentPressure | undefined {
    const sinceMs = Math.max(this.#progressAtMs, this.#currentAtMs);
    return this.#isStuck(sinceMs) ? undefined : this.#parts.policy.pressure;
  }

  /** The state of the throttle, if it has recently delayed an append. */
  get status(): ThrottleStatus | undefined {
    const { throttle: { bytesPerSecond, delayedUntilMs }, loop } = this.#parts;
    const id = this.#slowestId;
    if (id === undefined || this.#nowMs - delayedUntilMs > STATUS_TTL_MS) {
      return undefined;
    }
    const node = findMember(loop.raft.configuration, id)?.name ?? id;
    return { bytesPerSecond, node };
  }

  /** Records progress toward freeing segments that the counters do not show. */
  recordProgress(): void {
    this.#progressAtMs = this.#nowMs;
  }

  /** Updates the rate. It is cheap enough to run after each turn. */
  update(): void {
    const { counters, manifestInstaller, policy, options, loop } = this.#parts;
    const nowMs = this.#nowMs;
    if (nowMs - this.#updatedAtMs < UPDATE_INTERVAL_MS) return;
    this.#updatedAtMs = nowMs;
    const { readBytes, writtenBytes, copiedBytes } = counters;
    const processedBytes = readBytes + writtenBytes + copiedBytes;
    if (processedBytes !== this.#processedBytes) this.recordProgress();
    this.#processedBytes = processedBytes;
    if (!manifestInstaller.isDue) this.#currentAtMs = nowMs;
    const { pressures, isInstalling } = this.#collectReports();
    const { pressure } = policy;
    if (pressure !== undefined) pressures.set(options.nodeId, pressure);
    this.#level = Math.max(0, ...pressures.values().map(getPressureLevel));
    this.#spanBytesMin = Math.min(...pressures.values().map(getSpanBytes));
    // The leader's next job may be waiting for that follower.
    const isStuck = this.#isStuck(isInstalling ? nowMs : this.#progressAtMs);
    if (isStuck || !loop.isWritableLeader) pressures.clear();
    this.#setRate(pressures, nowMs);
  }

  /** Returns the pressures of the other voters, and whether one is relieving its own. */
  #collectReports() {
    const { reports, loop: { raft } } = this.#parts;
    const pressures = new Map<NodeId, SegmentPressure>();
    let isInstalling = false;
    for (const [id, { packs }] of reports.followers()) {
      if (packs?.pressure === undefined) continue;
      if (findMember(raft.configuration, id)?.role !== "voter") continue;
      pressures.set(id, packs.pressure);
      isInstalling ||= packs.isAdopting;
    }
    return { pressures, isInstalling };
  }

  #isStuck(progressAtMs: number): boolean {
    const { task, options } = this.#parts;
    return task.failure?.isPersistent === true ||
      this.#nowMs - progressAtMs >= getThrottleLimits(options).stallTimeoutMs;
  }

  #setRate(pressures: Map<NodeId, SegmentPressure>, nowMs: number): void {
    const { throttle, options } = this.#parts;
    for (const id of this.#nodes.keys()) {
      if (!pressures.has(id)) this.#nodes.delete(id);
    }
    let rateMin = Infinity;
    this.#slowestId = undefined;
    for (const [id, pressure] of pressures) {
      if (!this.#nodes.has(id)) {
        this.#nodes.set(id, new NodeRate(pressure, nowMs));
      }
      const rate = this.#nodes.get(id)!.update(pressure, nowMs);
      if (rate < rateMin) [rateMin, this.#slowestId] = [rate, id];
    }
    const { bytesPerSecondMin } = getThrottleLimits(options);
    throttle.bytesPerSecond = Math.max(bytesPerSecondMin, Math.floor(rateMin));
  }

  get #nowMs(): number {
    return this.#parts.options.clock.monotonicMs();
  }
}

/**
 * The rate of appends that one node can sustain. A cycle is the time between two
 * removals of segments. It counts only the time at full pressure, because packing
 * is paced below that.
 */
class NodeRate {
  #segmentBytes: number;
  #cycleStartMs: number;
  /** The moving averages of the duration of a cycle, and of the bytes that it frees. */
  #cycleMs = 0;
  #freedBytes: number;

  constructor(pressure: SegmentPressure, nowMs: number) {
    this.#segmentBytes = pressure.segmentBytes;
    this.#cycleStartMs = nowMs;
    // The estimate for the first cycle is small, so that it cannot overshoot.
    this.#freedBytes = getSpanBytes(pressure) / 16;
  }

  /** Takes a sample, and returns the rate in bytes per second, or Infinity. */
  update(pressure: SegmentPressure, nowMs: number): number {
    const { segmentBytes, ceilingBytes } = pressure;
    const freedBytes = this.#segmentBytes - segmentBytes;
    this.#segmentBytes = segmentBytes;
    if (freedBytes > 0) {
      this.#cycleMs = (this.#cycleMs + nowMs - this.#cycleStartMs) / 2;
      this.#freedBytes = (this.#freedBytes + freedBytes) / 2;
    }
    const isRelieved = getPressureLevel(pressure) < 1;
    if (freedBytes > 0 || isRelieved) this.#cycleStartMs = nowMs;
    const elapsedMs = nowMs - this.#cycleStartMs;
    if (isRelieved || elapsedMs >= CYCLE_MAX_MS) return Infinity;
    // Without headroom, as after an outage, appends get half the rate of packing.
    const bytes = Math.max(ceilingBytes - segmentBytes, this.#freedBytes);
    const cycleMs = Math.max(this.#cycleMs, elapsedMs, UPDATE_INTERVAL_MS);
    return bytes * SECOND_MS / (HORIZON_CYCLES * cycleMs);
  }
}
