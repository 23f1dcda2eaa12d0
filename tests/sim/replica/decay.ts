/**
 * The bit rot fault: flips bits and makes sectors unreadable on the disk of one
 * initial voter, both while it is down and while it runs. Only one node is
 * affected per run, so a majority keeps its data.
 *
 * Only entries that are provably durable are corrupted, because recovery treats
 * other damage as a torn write and truncates it (docs/files.md). Entries in old
 * segments must be repaired from other nodes by the end of the liveness phase.
 * A node that fails to start because of a corrupt file is replaced.
 */
import { ENTRY_HEADER_BYTES, ENTRY_MAGIC } from "../../../core/log/entry.ts";
import { SEGMENT_HEADER_BYTES } from "../../../core/log/segment_header.ts";
import { isProglogError } from "../../../core/errors.ts";
import { fail } from "../world/fail.ts";
import type { SeededRandom } from "../world/random.ts";
import { replace } from "./replacement.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { DIRECTORY, type ReplicaNode } from "./replica_node.ts";

const DOWN_MS = 50;
/** The size of each of the two copies in the state file. */
const SLOT_BYTES = 1024;

/** A part of a file that may be corrupted. One bit is flipped in each range. */
interface Spot {
  readonly kind: "index" | "segment" | "state" | "base";
  readonly path: string;
  readonly ranges: readonly { readonly from: number; readonly to: number }[];
}

/**
 * Schedules corruption at a mean interval of `everyMs`. Infinity disables it.
 */
export function planDecay(cluster: ReplicaCluster, everyMs: number): void {
  if (!Number.isFinite(everyMs)) return;
  const decay = new Decay(cluster);
  cluster.onCorrupt = (node, error) => decay.refused(node, error);
  cluster.damages.push((node, error) => decay.isKnown(node, error));
  cluster.every(everyMs, () => decay.strike());
  cluster.every(everyMs / 2, () => decay.rot());
}

class Decay {
  readonly #cluster: ReplicaCluster;
  readonly #random: SeededRandom;
  /** Decides between a flipped bit and an unreadable sector. */
  readonly #readings: SeededRandom;
  readonly #victim: string;
  /** Corrupt files that must prevent the node from starting. */
  readonly #damaged = new Set<string>();
  /**
   * Corrupt segments. A recent one prevents the node from starting, and an
   * older one is repaired.
   */
  readonly #rotten = new Set<string>();

  constructor(cluster: ReplicaCluster) {
    this.#cluster = cluster;
    this.#random = cluster.random.fork();
    this.#readings = cluster.random.fork();
    const founders = [...cluster.nodes.values()]
      .filter((node) => node.founders.length > 0);
    this.#victim = this.#random.pick(founders).id;
  }

  /** Stops tracking the files that retention or a snapshot has removed. */
  #forgetDropped(node: ReplicaNode): void {
    for (const file of this.#damaged) {
      if (!node.disk.exists(file)) this.#damaged.delete(file);
    }
  }

  /** Crashes the victim, corrupts one of its files and restarts it. */
  strike(): void {
    const cluster = this.#cluster;
    const node = cluster.nodes.get(this.#victim);
    const host = cluster.hosts.get(this.#victim);
    if (node === undefined || host === undefined || !host.isUp) return;
    this.#forgetDropped(node);
    if (node.replica !== undefined && this.#damaged.size > 0) {
      fail(
        `Bit rot: ${node.id} started despite corruption in ${[
          ...this.#damaged,
        ]}`,
      );
    }
    host.crash();
    const spots = spotsOf(node);
    if (spots.length > 0) {
      const kinds = [...new Set(spots.map(({ kind }) => kind))];
      // The state file always exists, so prefer the other kinds when there are
      // any.
      const others = kinds.filter((kind) => kind !== "state");
      const isOther = others.length > 0 && this.#random.chance(0.85);
      const kind = this.#random.pick(isOther ? others : kinds);
      this.#flip(
        node,
        this.#random.pick(spots.filter((it) => it.kind === kind)),
      );
    }
    cluster.events.after(DOWN_MS, () => host.start());
  }

  /** Corrupts a sealed segment while the victim runs. */
  rot(): void {
    const node = this.#cluster.nodes.get(this.#victim);
    if (node?.replica === undefined) return;
    const spots = spotsOf(node).filter(({ kind }) => kind === "segment");
    const last = node.disk.paths().findLast((path) =>
      path.endsWith(".segment")
    );
    // Choose a segment that the other nodes still have, or it could not be
    // repaired.
    const starts = [...this.#cluster.nodes.values()].flatMap((other) =>
      other === node ? [] : firstSegmentOf(other)
    );
    const old = spots.filter(({ path }) =>
      path !== last && starts.every((start) => nameOf(path) >= start)
    );
    if (old.length === 0) return;
    this.#cluster.hasRot = true;
    this.#cluster.saw("rot");
    const spot = this.#random.pick(old);
    if (this.#readings.chance(0.5)) this.#flip(node, spot);
    else this.#breakSector(node, spot);
  }

  /** Makes reads of a sector fail for as long as the file exists. */
  #breakSector({ id, disk }: ReplicaNode, { path, ranges }: Spot): void {
    disk.breakSector(path, ranges[0]?.from ?? 0);
    this.#rotten.add(path);
    this.#cluster.did("unreadable", `${path} on ${id}`);
  }

  /** Reports whether `error` was caused by injected corruption. */
  isKnown(node: ReplicaNode, error: unknown): boolean {
    if (!isProglogError(error, "corrupt")) return false;
    const file = String(error.details["file"]);
    return node.id === this.#victim &&
      (this.#damaged.has(file) || this.#rotten.has(file));
  }

  /**
   * Replaces `node` if injected corruption prevented it from starting. Reports
   * whether it did so.
   */
  refused(node: ReplicaNode, error: unknown): boolean {
    if (!this.isKnown(node, error) || node.replica !== undefined) return false;
    const file = isProglogError(error) ? error.details["file"] : "";
    const cluster = this.#cluster;
    cluster.saw("decay_refused");
    const newId = cluster.wipe(node.id);
    cluster.note(`${node.id} cannot open ${file} and restarts as ${newId}`);
    replace(cluster, { id: node.id, newId });
    return true;
  }

  #flip({ id, disk }: ReplicaNode, { kind, path, ranges }: Spot): void {
    const content = disk.contentOf(path);
    for (const { from, to } of ranges) {
      const at = this.#random.between({ from, to: to - 1 });
      content[at] = (content[at] ?? 0) ^ (1 << this.#random.below(8));
    }
    disk.put(path, content);
    if (kind === "segment") this.#rotten.add(path);
    else if (kind !== "index") this.#damaged.add(path);
    this.#cluster.saw(`decay_${kind}`);
    this.#cluster.note(`a bit of ${path} flips on ${id}`);
  }
}

/**
 * Returns the name of a node's first segment, if it has any. Segment names sort
 * in log order.
 */
function firstSegmentOf({ disk }: ReplicaNode): string[] {
  return disk.paths().filter((path) => path.endsWith(".segment"))
    .slice(0, 1).map(nameOf);
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

/** Returns all parts of a node's disk that may be corrupted. */
function spotsOf({ disk }: ReplicaNode): Spot[] {
  const segments: { path: string; content: Uint8Array }[] = [];
  const spots: Spot[] = [];
  for (const path of disk.paths()) {
    const content = disk.contentOf(path);
    const whole = [{ from: 0, to: content.length }];
    if (content.length === 0) continue;
    if (path.endsWith(".index")) {
      spots.push({ kind: "index", path, ranges: whole });
    } else if (path.endsWith(".segment")) segments.push({ path, content });
    else if (path === `${DIRECTORY}/base`) {
      spots.push({ kind: "base", path, ranges: whole });
    } else if (path === `${DIRECTORY}/state`) {
      const ranges = [0, 4096].map((at) => ({ from: at, to: at + SLOT_BYTES }));
      spots.push({ kind: "state", path, ranges });
    }
  }
  return [...spots, ...provedEntries(segments)];
}

/**
 * Returns the entries that a later intact entry proves to have been durable.
 * See core/log/entry.ts for the header layout.
 */
function provedEntries(
  segments: readonly { path: string; content: Uint8Array }[],
): Spot[] {
  const found: (Spot & { index: number })[] = [];
  let proved = 0;
  for (const { path, content } of segments) {
    const view = new DataView(content.slice().buffer);
    for (
      let at = SEGMENT_HEADER_BYTES;
      at + ENTRY_HEADER_BYTES <= view.byteLength;
    ) {
      const to = at + view.getUint32(at + 16);
      if (view.getUint32(at) !== ENTRY_MAGIC || to > view.byteLength) break;
      const index = Number(view.getBigUint64(at + 24));
      // A torn header can hold any value, so trust it only if its index is
      // consecutive.
      const last = found.at(-1);
      if (last !== undefined && index !== last.index + 1) break;
      if (last !== undefined) {
        const before = index - 1 - view.getUint32(at + 8);
        if (found.length > 1) {
          proved = Math.max(proved, Math.min(before, index - 2));
        }
      }
      found.push({ kind: "segment", path, ranges: [{ from: at, to }], index });
      at = to;
    }
  }
  // The last entries may be torn, in which case they prove nothing.
  const sure = found.slice(0, -4);
  return sure.filter(({ index }) => index < proved - 3);
}
