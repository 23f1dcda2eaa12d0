/**
 * Maps node IDs to the nodes that claim them in gossip, and detects conflicts
 * in which two live nodes claim the same name, address or ID. Reconciliation
 * makes no membership changes for nodes in conflict.
 */
import type { NodeId } from "../raft/configuration.ts";
import type { NodeView } from "./node_view.ts";
import type { Finding } from "./reconcile_types.ts";

/** The node IDs claimed in gossip, and the conflicts among the claimants. */
export interface Claims {
  /**
   * Returns the node with this ID, or undefined if there is none or it is in
   * conflict.
   */
  findNode(id: NodeId): NodeView | undefined;
  /** Reports whether the node with this ID is part of a conflict. */
  isConflicted(id: NodeId): boolean;
  /** One finding per conflict, to be reported to the operator. */
  readonly findings: readonly Finding[];
}

/**
 * Indexes `nodes` by ID and detects conflicts. Gossip keeps only one node per
 * name, so the caller supplies the names that are in conflict.
 */
export function collectClaims(
  nodes: readonly NodeView[],
  { conflictedNames }: { conflictedNames: ReadonlySet<string> },
): Claims {
  const alive = nodes.filter(({ status }) => status === "alive");
  const findings = [
    ...findDuplicates(alive, "id").map(createIdConflict),
    ...findDuplicates(alive, "rpcAddress").map(createAddressConflict),
    ...nodes.filter(({ name }) => conflictedNames.has(name)).map(
      createNameConflict,
    ),
  ];
  const conflictedIds = new Set(findings.flatMap(({ ids }) => ids));
  const byId = new Map<NodeId, NodeView>();
  for (const node of nodes) {
    // A renamed node also appears under its old name. Prefer the live entry.
    if (byId.get(node.id)?.status !== "alive") byId.set(node.id, node);
  }
  return {
    findNode: (id) => conflictedIds.has(id) ? undefined : byId.get(id),
    isConflicted: (id) => conflictedIds.has(id),
    findings: findings.map(({ finding }) => finding),
  };
}

interface Conflict {
  readonly ids: readonly NodeId[];
  readonly finding: Finding;
}

/**
 * Returns the groups of two or more nodes that have the same value for `key`.
 */
function findDuplicates(
  nodes: readonly NodeView[],
  key: "id" | "rpcAddress",
): NodeView[][] {
  const groups = Map.groupBy(nodes, (node) => node[key]);
  return [...groups.values()].filter((group) => group.length > 1);
}

function createIdConflict(group: readonly NodeView[]): Conflict {
  const names = joinNames(group);
  return createConflict(
    group,
    "id_conflict",
    `Nodes ${names} have the same node ID: a data directory was copied`,
  );
}

function createAddressConflict(group: readonly NodeView[]): Conflict {
  const names = joinNames(group);
  return createConflict(
    group,
    "address_conflict",
    `Nodes ${names} claim the same address, ${group[0]?.rpcAddress}`,
  );
}

function createNameConflict(node: NodeView): Conflict {
  return createConflict(
    [node],
    "name_conflict",
    `Two live nodes have the name ${node.name}`,
  );
}

function createConflict(
  group: readonly NodeView[],
  kind: Finding["kind"],
  text: string,
): Conflict {
  const ids = group.map(({ id }) => id);
  return { ids, finding: { kind, node: joinNames(group), text } };
}

function joinNames(group: readonly NodeView[]): string {
  return group.map(({ name }) => name).join(" and ");
}
