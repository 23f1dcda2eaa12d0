/**
 * Detects a copied data directory. The symptom is that gossip reports the local
 * node's ID as alive under another name.
 */
import type { NodeId } from "../raft/configuration.ts";
import type { NodeView } from "./node_view.ts";

/**
 * Returns a live node that has the same ID as `self` but another name, if any.
 */
export function findDuplicateNode(
  self: { readonly id: NodeId; readonly name: string },
  nodes: readonly NodeView[],
): NodeView | undefined {
  return nodes.find(({ id, name, status }) =>
    id === self.id && name !== self.name && status === "alive"
  );
}
