/**
 * Coordinates a replica's handling of damaged entries: scrubbing for them,
 * fetching intact copies from peers, serving peers' requests, and tracking the
 * entries that could not be replayed.
 *
 * The base snapshot is the replicated state at the start of the log. A live
 * record is one that has not been deleted.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { type AppliedState, encodeState } from "../../cluster/applied_state.ts";
import { type Cold, isCold } from "../../cold_read.ts";
import type { LogIndex } from "../../ids.ts";
import { ENTRY_BYTES_MAX } from "../../limits.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { Log } from "../../log/log.ts";
import { voterIds } from "../../raft/configuration.ts";
import type { Abstention } from "../../raft/state.ts";
import type { DamageRepair } from "../stored/snapshot_store.ts";
import type { Recovered } from "../stored/recover.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { Passes } from "../tasks/passes.ts";
import type { TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  encodeRepairMessage,
  type RepairRequest,
  type RepairResponse,
} from "./messages.ts";
import { Repairer } from "./repairer.ts";
import { Scrubber } from "./scrubber.ts";
import { UnreplayedRanges } from "./unreplayed_ranges.ts";
import type { Clock } from "../../env.ts";
import { isDamageError } from "../errors.ts";

/** The dependencies of `Repair`. */
export interface RepairParts {
  readonly options: ReplicaOptions;
  readonly recovered: Recovered;
  readonly loop: ReplicaLoop;
  readonly missing: { readonly mayExist: boolean };
  /** The snapshot installer. The log must not be read while it is active. */
  readonly installer: { readonly isResetting: boolean };
  readonly tasks: TaskScheduler;
  readonly passes: Passes;
  readonly onFailure: (cause: unknown) => void;
}

/** The repair subsystem of a replica. */
export class Repair implements DamageRepair {
  readonly unreplayed: UnreplayedRanges;
  /**
   * Called with a peer's base snapshot if it makes damaged entries obsolete.
   */
  onPeerBase: (base: AppliedState) => void = () => {};
  readonly #log: Log;
  readonly #parts: RepairParts;
  readonly #repairer: Repairer;
  readonly #responder: RepairResponder;
  readonly #scrubber: Scrubber | undefined;
  #isStopped = false;

  constructor(parts: RepairParts) {
    const { options, recovered, loop, installer, tasks } = parts;
    const { clock, scheduler, scrub } = options;
    const { log } = recovered;
    const isResetting = () => installer.isResetting;
    const getPackedIndex = () => recovered.manifests.stored.manifest.index;
    this.#parts = parts;
    this.#log = log;
    this.#repairer = new Repairer({
      nodeId: options.nodeId,
      group: options.group,
      clock,
      scheduler,
      slicer: recovered.slicer,
      network: options.network,
      watcher: options.watcher,
      log,
      tasks,
      isResetting,
      onPeerBase: (base) => this.onPeerBase(base),
      getBaseIndex: () => recovered.snapshots.current.lastIncluded.index,
      getApplied: () =>
        recovered.sections.isSuspended
          ? undefined
          : recovered.pendingEntries.applied,
      getPackedIndex,
      getPeerIds: () => {
        const { configuration, id, leaderId } = loop.raft.status;
        const members = configuration.members.map((member) => member.id);
        // Include the leader, because damage may hide the configuration that
        // lists it.
        const peerIds = new Set(
          leaderId === undefined ? members : [leaderId, ...members],
        );
        peerIds.delete(id);
        return [...peerIds];
      },
      onRoundEnd: () => {
        this.unreplayed.check();
        // Followers may be waiting for the repaired entries.
        loop.wake();
      },
      onWriteFailure: (peer) => {
        loop.call((raft, nowMs) => raft.transferLeadership(peer, nowMs))
          .catch(() => undefined);
      },
    });
    this.unreplayed = new UnreplayedRanges({
      log,
      pendingEntries: recovered.pendingEntries,
      sections: recovered.sections,
      slicer: recovered.slicer,
      replayedFrom: recovered.replayedFrom,
      loop,
      onFailure: parts.onFailure,
      getBase: () => recovered.snapshots.current,
      isDamagedEverywhere: (range) => this.#repairer.isDamagedEverywhere(range),
    }, recovered.unreplayed);
    this.#responder = new RepairResponder({
      clock,
      log,
      getShareableBase: () => this.#shareableBase,
      getPackedIndex,
    });
    this.#scrubber = scrub &&
      new Scrubber({
        log,
        tasks,
        scrub,
        passes: parts.passes,
        watcher: options.watcher,
        isResetting,
      });
  }

  /** Whether the applied state lacks the effects of damaged entries. */
  get isIncomplete(): boolean {
    return !this.unreplayed.isEmpty;
  }

  /**
   * Reports whether a range is permanently lost. It is if this node is the only
   * voter, or if every other member has the same damage and the end offset of
   * every log is known.
   */
  isLost(range: DamagedRange): boolean {
    const { loop, recovered } = this.#parts;
    const { configuration, id, leaderId } = loop.raft.status;
    const { ends } = recovered.pendingEntries;
    // The damage may hide other voters, so the configuration alone is no proof.
    const isAlone = leaderId === id &&
      voterIds(configuration).every((voter) => voter === id);
    return isAlone ||
      (this.#repairer.isDamagedEverywhere(range) && ends.areAllKnown);
  }

  /**
   * Records that the base snapshot has advanced past these ranges without
   * applying their entries.
   */
  recordDropped(
    ranges: readonly DamagedRange[],
    loss: { readonly needsFence: boolean },
  ): void {
    this.unreplayed.add(ranges, loss);
  }

  /** The restriction that damage places on this node's campaigning. */
  get abstention(): Abstention {
    return this.unreplayed.computeAbstention();
  }

  /** Starts repairing known damage. */
  start(): void {
    const { damage } = this.#log;
    damage.onFound = (range) => this.#repairer.handleDamage(range);
    for (const range of damage.ranges) this.#repairer.handleDamage(range);
    this.unreplayed.start();
  }

  /** Stops scrubbing and waits for the current repair round. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#scrubber?.stop();
    await this.#repairer.stop();
  }

  /**
   * Runs a repair round. Resolves once every known damaged range has been
   * attempted.
   */
  run(): Promise<void> {
    return this.#repairer.run();
  }

  /**
   * The base snapshot, or undefined if it may cover live records that are in no pack. That is
   * possible on a node that lacks segments which the leader never released.
   */
  get #shareableBase(): AppliedState | undefined {
    const { recovered: { sections, snapshots }, missing } = this.#parts;
    return sections.isSuspended || missing.mayExist
      ? undefined
      : snapshots.current;
  }

  /** Handles a repair request or response from a peer. */
  receive(message: RepairRequest | RepairResponse): void {
    if (this.#parts.installer.isResetting) return;
    if (message.kind === "entry_response") {
      return this.#repairer.receive(message);
    }
    if (this.#responder.admit()) this.#respond(message);
  }

  /** Sends the response to a request as soon as its entries are in memory. */
  #respond(request: RepairRequest): void {
    const { installer, options: { network }, onFailure } = this.#parts;
    if (this.#isStopped || installer.isResetting) return;
    const response = this.#responder.respond(request);
    if (isCold(response)) {
      this.#responder.waitFor(response)
        .then(() => this.#respond(request)).catch(onFailure);
    } else network.sendRepair(response.to, encodeRepairMessage(response));
  }
}

/** Maximum size of the entries in a response. A larger entry is sent alone. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum size of a base snapshot in a response, which must fit in one peer message. */
const SNAPSHOT_BYTES_MAX = ENTRY_BYTES_MAX;
/** Maximum number of responses per window, across all peers. */
const RESPONSES_PER_WINDOW_MAX = 16;
/** The length of the rate limit window. */
const RATE_LIMIT_WINDOW_MS = 1_000;

type ResponseContent = Pick<RepairResponse, "outcome" | "raw" | "packedIndex">;

interface RepairResponderParts {
  readonly log: Log;
  readonly clock: Clock;
  /** Returns the base snapshot, if all live records before it are in packs. */
  readonly getShareableBase: () => AppliedState | undefined;
  /** Returns the last entry that the packs cover. By default there are none. */
  readonly getPackedIndex?: () => LogIndex;
}

/**
 * Serves peers' repair requests directly from the log. Responses are
 * rate-limited because long reads delay other work. Excess requests are
 * dropped, and the peer retries.
 */
export class RepairResponder {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #getShareableBase: RepairResponderParts["getShareableBase"];
  readonly #getPackedIndex: RepairResponderParts["getPackedIndex"];
  #windowEndMs = 0;
  #responsesInWindow = 0;
  /** The number of requests that are waiting for disk I/O. */
  #waitingCount = 0;

  constructor(
    { log, clock, getShareableBase, getPackedIndex }: RepairResponderParts,
  ) {
    this.#log = log;
    this.#clock = clock;
    this.#getShareableBase = getShareableBase;
    this.#getPackedIndex = getPackedIndex;
  }

  /**
   * Returns the response to a request that `admit` has allowed, or `Cold` if
   * reading the entries would block on disk I/O.
   */
  respond(request: RepairRequest): RepairResponse | Cold {
    const content = this.#log.withoutBlocking(() =>
      this.#buildContent(request)
    );
    if (isCold(content)) return content;
    const { group, from, to, id } = request;
    const envelope = { group, from: to, to: from, id };
    return { ...envelope, kind: "entry_response", ...content };
  }

  /**
   * Waits until the entries for a request are in memory. The request counts
   * against the rate limit in the meantime.
   */
  async waitFor({ cold }: Cold): Promise<void> {
    this.#waitingCount += 1;
    await cold;
    this.#waitingCount -= 1;
  }

  #buildContent(request: RepairRequest): ResponseContent {
    try {
      return this.#read(request);
    } catch (error) {
      if (!isDamageError(error)) throw error;
      return { outcome: "damaged", raw: EMPTY_BYTES };
    }
  }

  #read({ first, last, anchor }: RepairRequest): ResponseContent {
    const log = this.#log;
    const base = this.#getShareableBase();
    if (base !== undefined && last <= base.lastIncluded.index) {
      const [raw, packedIndex] = [encodeBase(base), this.#getPackedIndex?.()];
      return packedIndex
        ? { outcome: "packed", packedIndex, raw }
        : { outcome: "not_available", raw };
    }
    if (first < log.firstIndex || last < first || last > log.lastIndex) {
      return { outcome: "not_available", raw: EMPTY_BYTES };
    }
    // Logs that share an entry are identical up to it (Log Matching property).
    if (anchor.index < last || log.termAt(anchor.index) !== anchor.term) {
      return { outcome: "diverged", raw: EMPTY_BYTES };
    }
    const rawEntries = log.entriesFrom({
      from: first,
      bytesMax: RESPONSE_BYTES_MAX,
      countMax: last - first + 1,
    });
    return rawEntries === undefined
      ? { outcome: "not_available", raw: EMPTY_BYTES }
      : { outcome: "entries", raw: rawEntries.bytes };
  }

  /** Counts a request, and reports whether it is within the rate limit. */
  admit(): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + RATE_LIMIT_WINDOW_MS;
      this.#responsesInWindow = 0;
    }
    this.#responsesInWindow += 1;
    return this.#responsesInWindow + this.#waitingCount <=
      RESPONSES_PER_WINDOW_MAX;
  }
}

function encodeBase(base: AppliedState): Uint8Array {
  if (base.sections.length > SNAPSHOT_BYTES_MAX) return EMPTY_BYTES;
  const bytes = encodeState(base);
  return bytes.length > SNAPSHOT_BYTES_MAX ? EMPTY_BYTES : bytes;
}
