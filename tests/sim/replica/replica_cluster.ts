/**
 * The cluster of the replica simulator. It runs production replicas on
 * simulated hosts, and passes their events to the checkers and the nemesis.
 */
import { isProglogError } from "../../../core/errors.ts";
import type { PackOptions } from "../../../core/replica/packs/types.ts";
import type { Outgoing, PackReport } from "../../../core/raft/messages.ts";
import type { RaftEvent } from "../../../core/raft/ready.ts";
import type { BootstrapMember } from "../../../core/replica/types.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { renderEvent } from "../../core/raft/support/render.ts";
import { SimArchive } from "../world/archive.ts";
import type { Machine } from "../world/host.ts";
import {
  SIM_COMPRESSION,
  type StorageOptions,
} from "../world/storage_options.ts";
import { ColdReads } from "../world/cold_reads.ts";
import { ElectionChecker } from "../world/election_checker.ts";
import { fail, Violation } from "../world/fail.ts";
import { Network } from "../world/network.ts";
import { createVersionedSend } from "../world/newer_version.ts";
import type { SimOptions } from "../world/options.ts";
import type { Trace } from "../world/trace.ts";
import type { ModelLimits } from "../world/deletion_model.ts";
import { CLOCK_JUMP_MAX_MS, type LocalFaults } from "../world/local_faults.ts";
import type { SeededRandom } from "../world/random.ts";
import { World } from "../world/world.ts";
import { SnapshotChecker } from "./snapshot_checker.ts";
import { Commands } from "./commands.ts";
import { DIRECTORY, type NodeObserver, ReplicaNode } from "./replica_node.ts";
import { getWorkerOptions } from "../world/sim_worker.ts";

/** A message in flight. */
interface Packet {
  readonly bytes: Uint8Array;
  readonly sentAtMs: number;
}

/** A simulated cluster of production replicas. */
export class ReplicaCluster extends World<ReplicaNode> implements NodeObserver {
  readonly network: Network<Packet>;
  readonly archive: SimArchive;
  readonly localFaults: LocalFaults;
  readonly ownerCheckIntervalMs = 100;
  readonly commands = new Commands((error) => this.reportViolation(error));
  /** The retention limits of all nodes. */
  readonly limits: ModelLimits;
  /**
   * Called for every Raft event, so that the nemesis can inject faults at
   * critical moments.
   */
  onEvent: ((node: ReplicaNode, event: RaftEvent) => void) | undefined;
  /** Called when a node grants a vote. */
  onVote: ((node: ReplicaNode) => void) | undefined;
  /**
   * Handles a node failure caused by injected corruption. Returns false if the
   * failure is unexpected.
   */
  onCorrupt: ((node: ReplicaNode, cause: unknown) => boolean) | undefined;
  /** Predicates that recognize read errors caused by injected faults. */
  readonly expectedReadErrors:
    ((node: ReplicaNode, cause: unknown) => boolean)[] = [];
  /**
   * Handles a node failure caused by an injected disk error. Returns false if
   * the failure is unexpected.
   */
  onDiskFailed: ((node: ReplicaNode, cause: unknown) => boolean) | undefined;
  /**
   * Whether crashes, pauses, partitions and transfers are suspended while a
   * restored node waits to hear from its leader.
   */
  areFaultsSuspended = false;
  /**
   * Whether an old entry is corrupt on some node. Exemption: trims then stop, so
   * that the others keep the copies from which it must be repaired.
   */
  hasBitRot = false;
  readonly #elections = new ElectionChecker();
  readonly #snapshots = new SnapshotChecker();
  readonly #coldReads: ColdReads;
  readonly #options: SimOptions;
  readonly #storage: StorageOptions;
  /** The last report of the manifest on each disk. */
  readonly #manifests = new WeakMap<MemoryDisk, PackReport>();
  #hasHadLearner = false;
  /** The time of the last call of `dropMessagesTo`, by node ID. */
  readonly #droppedAtMs = new Map<string, number>();

  constructor(setup: {
    readonly options: SimOptions;
    readonly trace: Trace;
    readonly localFaults: LocalFaults;
    readonly storage: StorageOptions;
  }) {
    const { options } = setup;
    super(options.seed ^ 0x7e511ca, setup.trace);
    this.#options = options;
    this.#storage = setup.storage;
    this.archive = new SimArchive(this, options.seed, setup.storage);
    this.#coldReads = new ColdReads({
      seed: options.seed,
      evictEveryMs: 50,
      observer: this,
    });
    this.localFaults = setup.localFaults;
    this.limits = {
      bytesMax: setup.localFaults.retention.bytesMax ?? Infinity,
      ageMaxMs: setup.localFaults.retention.ageMaxMs ?? Infinity,
      nowMs: () => this.events.nowMs,
      clockErrorMs: () => this.#clockErrorMs,
    };
    this.history.deletions.setLimits(this.limits);
    this.network = new Network({
      events: this.events,
      random: this.random.fork(),
      counter: this,
      faults: options,
      deliver: (to, { bytes, sentAtMs }) => {
        if (sentAtMs <= (this.#droppedAtMs.get(to) ?? -1)) return;
        this.hosts.get(to)?.receive(bytes);
      },
    });
    const names = [..."abcdefgh"];
    const initialVoters = names.slice(0, options.voterCount);
    const spares = names.slice(initialVoters.length).slice(
      0,
      options.spareCount,
    );
    const members = initialVoters.map(toMember);
    for (const id of initialVoters) this.#add(id, members);
    for (const id of spares) this.#add(id, []);
  }

  /**
   * Upper bound on the difference between two wall clocks so far, including
   * rounding.
   */
  get #clockErrorMs(): number {
    const hasJumps = this.localFaults.clockJumpEveryMs < Infinity;
    const driftMs = this.#options.clockSkew * this.events.nowMs;
    return 2 * (driftMs + (hasJumps ? CLOCK_JUMP_MAX_MS : 0) + 1) +
      1.1 * this.suspendedMs;
  }

  /** Whether a voter may be replaced, for which a doubtful node waits in vain. */
  get #mayLoseVoter(): boolean {
    const { wipeAtMs, bitRotEveryMs } = this.#options;
    return wipeAtMs < Infinity || bitRotEveryMs < Infinity ||
      this.localFaults.dataLoss === "damaged_tail";
  }

  getPackOptions(
    machine: Machine,
    { disk }: ReplicaNode,
  ): Omit<PackOptions, "getClusterId"> {
    const { limits, localBytes, cacheBytes } = this.#storage;
    return {
      compression: SIM_COMPRESSION,
      openArchive: () => this.archive.open(machine),
      limits,
      localBytes,
      cacheBytes,
      ...getWorkerOptions(this, { machine, disk, storage: this.#storage }),
    };
  }

  event(node: ReplicaNode, event: RaftEvent): void {
    this.addTrace(`${node.id} ${renderEvent(event)}`);
    this.countEvent(event.kind);
    if (event.kind === "stepped_down") {
      this.countEvent(`stepped_down_${event.reason}`);
    }
    this.check(() => this.#elections.event(node.id, event));
    this.#hasHadLearner ||= event.kind === "configuration_changed" &&
      event.configuration.members.some(({ role }) => role === "learner");
    if (event.kind === "reset") {
      this.#snapshots.recordReset(node, event.start.index);
    }
    this.onEvent?.(node, event);
    if (event.kind !== "role_changed" || event.role !== "leader") return;
    this.check(() => this.history.recordLeader(node.id, event.term));
  }

  onSend(node: ReplicaNode, message: Outgoing): void {
    this.check(() => this.#snapshots.recordSend(node, message));
    if (message.kind === "heartbeat" || message.kind === "heartbeat_response") {
      return this.check(() =>
        this.#checkManifest(node, message.storage?.packs)
      );
    }
    if (message.kind !== "vote_response" || message.vote === "refused") return;
    const { to, term } = message;
    this.onVote?.(node);
    this.check(() => this.history.recordVote({ by: node.id, term, for: to }));
  }

  /** Traces the manifest of a node, and checks that it never moves backward. */
  #checkManifest(
    { id, disk }: ReplicaNode,
    report: PackReport | undefined,
  ): void {
    if (report === undefined) return;
    const { manifestName: name, manifestIndex: index, stagedIndex } = report;
    const last = this.#manifests.get(disk);
    if (last?.manifestName === name && last.stagedIndex === stagedIndex) return;
    this.#manifests.set(disk, report);
    this.recordEvent(
      stagedIndex > 0 ? "manifest_staged" : "manifest",
      `${id} ${name} at ${index}, staged ${stagedIndex}`,
    );
    if (last && (name < last.manifestName || index < last.manifestIndex)) {
      fail(
        `Packs: ${id} went back from manifest ${last.manifestName} to ${name}`,
      );
    }
  }

  /** Ends the exemptions of a node that has recovered from a disk fault. */
  checkRecovery(node: ReplicaNode): void {
    const statuses = [...this.nodes.values()].map((it) => it.replica?.status());
    // A node that is down may have committed more than the others know.
    if (statuses.includes(undefined)) return;
    node.checkRecovery(Math.max(...statuses.map((it) => it!.commitIndex)));
  }

  /**
   * Fails unless a member can have been absent from an election that doubtful
   * votes decided: a learner, or a voter if the operator has forced it.
   */
  onEntriesSaved({ id }: ReplicaNode): void {
    if (this.#hasHadLearner || this.coverage.has("force_election")) return;
    this.reportViolation(new Violation(`False alarm: ${id} saved entries`));
  }

  /**
   * Reports whether a node may fail to read a pack. Exemption: an injected fault
   * or a deletion explains it.
   */
  isExpectedPackError(node: ReplicaNode, cause: unknown): boolean {
    const pack = isProglogError(cause) ? cause.details["pack"] : undefined;
    if (pack === undefined) return false;
    return node.isImpaired || this.#mayLackDeadPack(node, String(pack)) ||
      this.archive.mayLackPack(node, String(pack));
  }

  /**
   * Reports whether a node may lack a pack because of a deletion that it has yet
   * to apply: it has restarted with a torn commit hint, or has installed a
   * snapshot after another node removed the pack.
   */
  #mayLackDeadPack(node: ReplicaNode, name: string): boolean {
    const path = `${DIRECTORY}/packs/${name}.pack`;
    const published = node.replica?.sections.storage.published.name ?? "";
    const { manifestName = "" } = node.replica?.packStatus ?? {};
    if (published < manifestName && !node.disk.exists(path)) return true;
    return node.snapshotCount > 0 &&
      this.nodes.values().some(({ id, disk, replica }) =>
        id !== node.id && !disk.exists(path) &&
        (replica === undefined || replica.packStatus.manifestName > name)
      );
  }

  onPackDamage(node: ReplicaNode, cause: unknown): void {
    // A copy from a peer would hide that the node lost a pack by its own fault.
    if (this.isExpectedPackError(node, cause)) return;
    this.reportViolation(new Violation(`Packs: ${node.id} reports ${cause}`));
  }

  onCorruptRead(node: ReplicaNode, cause: unknown): void {
    const isKnown = this.isExpectedPackError(node, cause) ||
      this.expectedReadErrors.some((isExpected) => isExpected(node, cause));
    if (isKnown) this.countEvent("damage_read");
    else this.onFailure(node, cause);
  }

  onFailure(node: ReplicaNode, cause: unknown): void {
    if (this.onCorrupt?.(node, cause)) return;
    if (this.onDiskFailed?.(node, cause)) return;
    this.addTrace(`${node.id} FAILED ${cause}`);
    this.reportViolation(cause);
  }

  /**
   * Makes most nodes that can reach node `id` see their connections to it
   * refused, so they assume that its process has exited. This happens after a
   * crash, or spuriously because of a firewall.
   */
  refuseConnections(id: string, random: SeededRandom): void {
    for (const other of this.nodes.values()) {
      if (other.id === id || !random.chance(0.8)) continue;
      this.events.after(random.between({ from: 1, to: 8 }), () => {
        if (!this.network.isOpen({ from: other.id, to: id })) return;
        this.countEvent("ended");
        this.hosts.get(other.id)?.run(() =>
          other.replica?.reportPeerLost(id, "ended")
        );
      });
    }
  }

  /**
   * Drops the messages in flight to a node that has lost entries. Connections do
   * not outlive a process, and the node relies on that to tell when it has caught
   * up. After other crashes, the simulator delivers such messages anyway.
   */
  dropMessagesTo({ id }: ReplicaNode): void {
    this.#droppedAtMs.set(id, this.events.nowMs);
  }

  /**
   * Erases the disk of a node, restarts it under a new ID and returns that ID.
   */
  wipe(id: string): string {
    this.hosts.get(id)?.decommission();
    this.hosts.delete(id);
    this.nodes.delete(id);
    const newId = `${id}2`;
    this.#add(newId, []);
    this.hosts.get(newId)?.start();
    return newId;
  }

  /** Replaces all nodes, which must have stopped, with one that is not started. */
  replaceAll(id: string): ReplicaNode {
    for (const host of this.hosts.values()) host.decommission();
    this.hosts.clear();
    this.nodes.clear();
    this.#add(id, []);
    return this.nodes.get(id)!;
  }

  #add(id: string, initialVoters: readonly BootstrapMember[]): void {
    const { syncMaxMs, clockSkew } = this.#options;
    const random = this.random.fork();
    const node = new ReplicaNode({
      id,
      initialVoters,
      segmentBytesMax: random.pick([364, 864, 100_064]),
      checkpointBytes: random.pick([400, 4_000, 100_000]),
      syncMaxMs,
      watcher: this,
      fsync: this.localFaults.fsync,
      retention: this.localFaults.retention,
      hasWideProducerLimits: this.localFaults.pipelineDepth > 0 ||
        this.localFaults.clockJumpEveryMs < Infinity,
      mayLoseVoter: this.#mayLoseVoter,
      section: this.commands.section,
      reserveBytes: this.localFaults.reserveBytes,
    });
    node.disk.allowsPadding = this.#options.seed % 2 === 0;
    node.disk.hasCreationTimes = this.#options.seed % 3 !== 0;
    node.disk.unstableAttribute = this.#options.seed % 4 < 2
      ? "inode"
      : "changedMs";
    this.nodes.set(id, node);
    this.addHost(clockSkew, {
      name: id,
      random,
      send: createVersionedSend(
        id,
        this.#options,
        (to, bytes) =>
          this.network.send(
            { from: id, to },
            { bytes, sentAtMs: this.events.nowMs },
          ),
      ),
      boot: (machine) => {
        this.#coldReads.attach(node.disk, machine);
        return node.boot(machine);
      },
      powerLoss: () => node.powerLoss(random),
      killed: () => node.killed(),
    });
  }
}

/** Returns the Raft member for a node ID. */
export function toMember(id: string): BootstrapMember {
  return { id, name: id, address: `${id}:8400` };
}
