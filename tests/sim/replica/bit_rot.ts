/**
 * The bit rot fault: flips bits and makes sectors unreadable on the disk of one
 * initial voter, both while it is down and while it runs. Exemption: only one
 * node is affected per run, so that a majority keeps its data.
 *
 * Any entry may be corrupted, including the last ones, which recovery truncates.
 * Entries must be repaired or replicated again by the end of the liveness phase.
 * So must packs, which are also truncated and removed.
 * A node that fails to start because of a corrupt file is replaced.
 */
import { isProglogError } from "../../../core/errors.ts";
import { damageSummaries } from "../../support/index_summaries.ts";
import { fail } from "../world/fail.ts";
import type { SeededRandom } from "../world/random.ts";
import { damageTail, findEntries } from "../world/tail_damage.ts";
import {
  failInMinimalMajority,
  MINIMAL_MAJORITY_MS,
} from "./minimal_majority.ts";
import { replace } from "./replacement.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { DIRECTORY, type ReplicaNode } from "./replica_node.ts";

const DOWN_MS = 50;
/** Mean interval between faults in the data loss mode "damaged_tail". */
const TAIL_DAMAGE_EVERY_MS = 250;
/** The size of each of the two copies in the state file. */
const SLOT_BYTES = 1024;

/** A part of a file that may be corrupted. One bit is flipped in each range. */
interface Target {
  readonly kind: "index" | "segment" | "state" | "base" | "manifest" | "pack";
  readonly path: string;
  readonly ranges: readonly { readonly from: number; readonly to: number }[];
}

/**
 * Schedules corruption at a mean interval of `everyMs`. With Infinity, only the
 * last entries are damaged, if that is the run's data loss mode.
 */
export function scheduleBitRot(cluster: ReplicaCluster, everyMs: number): void {
  const isTailOnly = cluster.localFaults.dataLoss === "damaged_tail";
  if (!Number.isFinite(everyMs) && !isTailOnly) return;
  const bitRot = new BitRot(cluster);
  cluster.onCorrupt = (node, error) => bitRot.replaceIfCorrupt(node, error);
  cluster.expectedReadErrors.push((node, error) =>
    bitRot.isInjected(node, error)
  );
  cluster.every(
    isTailOnly ? TAIL_DAMAGE_EVERY_MS : everyMs,
    () => bitRot.damageLastEntries(),
  );
  cluster.every(everyMs, () => bitRot.corruptWhileDown());
  cluster.every(everyMs / 2, () => bitRot.corruptWhileRunning());
  cluster.every(everyMs / 2, () => bitRot.damagePack());
}

/** Schedules damage to the packs of one node, and to no other files. */
export function schedulePackDamage(
  cluster: ReplicaCluster,
  everyMs: number,
): void {
  if (!Number.isFinite(everyMs)) return;
  const bitRot = new BitRot(cluster);
  cluster.every(everyMs, () => {
    bitRot.damagePack();
    bitRot.acceptLoss();
  });
}

class BitRot {
  readonly #cluster: ReplicaCluster;
  readonly #random: SeededRandom;
  /** Decides between a flipped bit and an unreadable sector. */
  readonly #faultKinds: SeededRandom;
  readonly #victim: string;
  /** Corrupt files that must prevent the node from starting. */
  readonly #corruptFiles = new Set<string>();
  /**
   * Corrupt files that may prevent the node from starting: a recent segment, or
   * a manifest whose second copy is corrupt too. Other damage is repaired.
   */
  readonly #repairableFiles = new Set<string>();
  #tailFaultEndMs = 0;
  #segmentFaultCount = 0;

  constructor(cluster: ReplicaCluster) {
    this.#cluster = cluster;
    this.#random = cluster.random.fork();
    this.#faultKinds = cluster.random.fork();
    const initialVoters = [...cluster.nodes.values()]
      .filter((node) => node.initialVoters.length > 0);
    this.#victim = this.#random.pick(initialVoters).id;
  }

  /** Stops tracking the files that retention or a snapshot has removed. */
  #forgetDropped(node: ReplicaNode): void {
    for (const file of this.#corruptFiles) {
      if (!node.disk.exists(file)) this.#corruptFiles.delete(file);
    }
  }

  /** Crashes the victim, corrupts one of its files and restarts it. */
  corruptWhileDown(): void {
    const cluster = this.#cluster;
    const node = cluster.nodes.get(this.#victim);
    const host = cluster.hosts.get(this.#victim);
    if (node === undefined || host === undefined || !host.isUp) return;
    this.#forgetDropped(node);
    if (node.replica !== undefined && this.#corruptFiles.size > 0) {
      fail(
        `Bit rot: ${node.id} started despite corruption in ${[
          ...this.#corruptFiles,
        ]}`,
      );
    }
    host.crash();
    node.hasDamagedFiles = true;
    cluster.dropMessagesTo(node);
    const targets = findTargets(node);
    if (targets.length > 0) {
      const kinds = [...new Set(targets.map(({ kind }) => kind))];
      // The state file always exists, so prefer the other kinds when there are
      // any.
      const others = kinds.filter((kind) => kind !== "state");
      const isOther = others.length > 0 && this.#random.chance(0.85);
      const kind = this.#random.pick(isOther ? others : kinds);
      this.#flipBits(
        node,
        this.#random.pick(targets.filter((target) => target.kind === kind)),
      );
    }
    cluster.events.after(DOWN_MS, () => host.start());
  }

  /**
   * Stops the victim and damages its last entries, at a moment when the cluster
   * depends on them.
   */
  damageLastEntries(): void {
    const cluster = this.#cluster;
    const node = cluster.nodes.get(this.#victim);
    const host = cluster.hosts.get(this.#victim);
    if (node === undefined || host === undefined) return;
    if (node.replica?.leadership.leaderId === undefined) return;
    // Overlapping faults would heal each other's partitions.
    if (cluster.events.nowMs < this.#tailFaultEndMs) return;
    this.#tailFaultEndMs = cluster.events.nowMs + MINIMAL_MAJORITY_MS;
    failInMinimalMajority(cluster, node.id, () => {
      if (!cluster.isSafetyPhase || !cluster.nodes.has(node.id)) return;
      if (this.#faultKinds.chance(0.5)) host.crash();
      else host.kill();
      const damage = damageTail(node.disk, this.#random);
      cluster.dropMessagesTo(node);
      cluster.events.after(DOWN_MS, () => host.start());
      if (damage === undefined) return;
      this.#repairableFiles.add(damage.path);
      cluster.recordEvent(
        `tail_${damage.fault}`,
        `${damage.path} on ${node.id}`,
      );
    });
  }

  /** Corrupts a segment while the victim runs. */
  corruptWhileRunning(): void {
    const node = this.#cluster.nodes.get(this.#victim);
    if (node?.replica === undefined) return;
    const targets = findTargets(node).filter(({ kind }) => kind === "segment");
    // Exemption: a segment that the other nodes have dropped cannot be repaired.
    // `corruptWhileDown` does damage it.
    const firstSegments = [...this.#cluster.nodes.values()].flatMap((other) =>
      other === node ? [] : findFirstSegment(other)
    );
    const old = targets.filter(({ path }) =>
      firstSegments.every((start) => baseName(path) >= start)
    );
    if (old.length === 0) return;
    this.#cluster.hasBitRot = true;
    this.#cluster.countEvent("rot");
    node.hasDamagedFiles = true;
    const target = this.#random.pick(old);
    if (this.#faultKinds.chance(0.5)) this.#flipBits(node, target);
    else this.#breakSector(node, target);
  }

  /** Corrupts, truncates or removes a pack of the victim. */
  damagePack(): void {
    const node = this.#cluster.nodes.get(this.#victim);
    const paths = node?.disk.paths().filter((path) => path.endsWith(".pack"));
    if (node === undefined || !paths?.length) return;
    const { disk } = node;
    const path = this.#random.pick(paths);
    const content = disk.contentOf(path);
    const ranges = [{ from: 0, to: content.length }];
    const fault = this.#faultKinds.pick([
      "flip",
      "sector",
      "truncate",
      "remove",
    ]);
    node.hasDamagedFiles = true;
    this.#cluster.recordEvent(`pack_${fault}`, `${path} on ${node.id}`);
    if (fault === "remove" || content.length === 0) disk.remove(path);
    else if (fault === "flip") {
      this.#flipBits(node, { kind: "pack", path, ranges });
    } else if (fault === "sector") {
      disk.breakSector(path, this.#random.below(content.length));
    } else disk.put(path, content.slice(0, this.#random.below(content.length)));
  }

  /**
   * Asks to accept the loss of the damaged packs. The other nodes have intact
   * copies, so nothing may be given up.
   */
  acceptLoss(): void {
    const cluster = this.#cluster;
    cluster.request(this.#random, async (replica) => {
      // The faults of the archive hide a pack from all nodes.
      if (replica.sections.storage.archive !== undefined) return;
      const { repairs } = replica.packStatus.counters;
      const [lost] = await replica.acceptLoss({ dryRun: false });
      if (replica.packStatus.counters.repairs > repairs) {
        cluster.countEvent("loss_repaired_instead");
      }
      if (lost !== undefined) {
        fail(`Packs: the loss of ${lost.pack} was accepted`);
      }
    });
  }

  /** Makes reads of a sector fail for as long as the file exists. */
  #breakSector({ id, disk }: ReplicaNode, { path, ranges }: Target): void {
    disk.breakSector(path, ranges[0]?.from ?? 0);
    this.#repairableFiles.add(path);
    this.#damageSummaries(disk, path);
    this.#cluster.recordEvent("unreadable", `${path} on ${id}`);
  }

  /** Extends two of three faults of a segment to its summaries, so that replays meet them. */
  #damageSummaries(disk: ReplicaNode["disk"], segmentPath: string): void {
    if (++this.#segmentFaultCount % 3 !== 0) damageSummaries(disk, segmentPath);
  }

  /** Reports whether `error` was caused by injected corruption. */
  isInjected(node: ReplicaNode, error: unknown): boolean {
    if (!isProglogError(error, "corrupt")) return false;
    const file = String(error.details["file"]);
    return node.id === this.#victim &&
      (this.#corruptFiles.has(file) || this.#repairableFiles.has(file));
  }

  /**
   * Replaces `node` if injected corruption prevented it from starting. Reports
   * whether it did so.
   */
  replaceIfCorrupt(node: ReplicaNode, error: unknown): boolean {
    if (node.replica !== undefined) return false;
    if (!this.isInjected(node, error)) return false;
    const cluster = this.#cluster;
    cluster.countEvent("bit_rot_refused");
    const newId = cluster.wipe(node.id);
    cluster.addTrace(`${node.id} restarts as ${newId} after ${error}`);
    replace(cluster, { id: node.id, newId });
    return true;
  }

  #flipBits({ id, disk }: ReplicaNode, { kind, path, ranges }: Target): void {
    const content = disk.contentOf(path);
    for (const { from, to } of ranges) {
      const at = this.#random.between({ from, to: to - 1 });
      content[at] = (content[at] ?? 0) ^ (1 << this.#random.below(8));
    }
    disk.put(path, content);
    if (kind === "segment") this.#damageSummaries(disk, path);
    if (kind === "segment" || kind === "manifest") {
      this.#repairableFiles.add(path);
    } else if (kind !== "index" && kind !== "pack") {
      this.#corruptFiles.add(path);
    }
    this.#cluster.countEvent(`bit_rot_${kind}`);
    this.#cluster.addTrace(`a bit of ${path} flips on ${id}`);
  }
}

/**
 * Returns the name of a node's first segment, if it has any. Segment names sort
 * in log order.
 */
function findFirstSegment({ disk }: ReplicaNode): string[] {
  return disk.paths().filter((path) => path.endsWith(".segment"))
    .slice(0, 1).map(baseName);
}

function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Returns all parts of a node's disk that may be corrupted. */
function findTargets({ disk }: ReplicaNode): Target[] {
  const targets: Target[] = [];
  for (const path of disk.paths()) {
    const content = disk.contentOf(path);
    const entireFile = [{ from: 0, to: content.length }];
    if (content.length === 0) continue;
    if (path.endsWith(".index") || path.endsWith(".table")) {
      targets.push({ kind: "index", path, ranges: entireFile });
    } else if (path === `${DIRECTORY}/base`) {
      targets.push({ kind: "base", path, ranges: entireFile });
    } else if (path === `${DIRECTORY}/manifest` || path.includes("/parts/")) {
      targets.push({ kind: "manifest", path, ranges: entireFile });
    } else if (path === `${DIRECTORY}/state`) {
      const ranges = [0, 4096].map((at) => ({ from: at, to: at + SLOT_BYTES }));
      targets.push({ kind: "state", path, ranges });
    }
  }
  for (const { path, ...range } of findEntries(disk)) {
    targets.push({ kind: "segment", path, ranges: [range] });
  }
  return targets;
}
