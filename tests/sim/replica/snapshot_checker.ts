/**
 * Checks that a node installs a snapshot only together with the packs that the
 * sender had. Otherwise it would discard its log, and then lack old records.
 */
import type { Outgoing } from "../../../core/raft/messages.ts";
import { fail } from "../world/fail.ts";
import type { ReplicaNode } from "./replica_node.ts";

/** Compares what the receiver of a snapshot reports with what its sender had. */
export class SnapshotChecker {
  /** The lowest manifest index with which each snapshot was sent, by its index. */
  readonly #manifestIndexes = new Map<number, number>();
  /** The snapshot that each node has begun to install. */
  readonly #installing = new Map<
    ReplicaNode,
    { readonly index: number; readonly incarnation: number }
  >();

  /** Records that a node has begun to install the snapshot at `index`. */
  recordReset(node: ReplicaNode, index: number): void {
    this.#installing.set(node, { index, incarnation: node.incarnation });
  }

  /** Records a snapshot, or checks the report in a response to a heartbeat. */
  recordSend(node: ReplicaNode, message: Outgoing): void {
    if (message.kind === "snapshot") {
      const { index } = message.start;
      const { manifestIndex = 0 } = node.replica?.packStatus ?? {};
      const known = this.#manifestIndexes.get(index) ?? Infinity;
      this.#manifestIndexes.set(index, Math.min(known, manifestIndex));
    }
    if (message.kind !== "heartbeat_response") return;
    const { index = 0, incarnation } = this.#installing.get(node) ?? {};
    const { baseIndex = 0, packs } = message.storage ?? {};
    if (incarnation !== node.incarnation || baseIndex !== index) return;
    const expected = this.#manifestIndexes.get(index) ?? 0;
    const actual = Math.max(packs?.manifestIndex ?? 0, packs?.stagedIndex ?? 0);
    if (actual >= expected) return;
    fail(
      `Snapshots: ${node.id} installed snapshot ${index} with the packs up to entry ${actual}, not ${expected}`,
    );
  }
}
