/** What the handlers are told of a cluster where a test concerns something else. */
import { ProglogError } from "../../core/errors.ts";
import { Sections } from "../../core/cluster/sections.ts";
import type { GroupReplica } from "../../net/service/replica.ts";
import type { Node } from "../../net/service/node.ts";

/** What a node is asked about its cluster. */
export type ClusterCalls = Pick<
  Node,
  | "nodeId"
  | "clusterId"
  | "members"
  | "raft"
  | "transferLeader"
  | "removeNode"
  | "planStop"
  | "stepDown"
  | "shutDownAfterLeave"
  | "gossipKey"
>;

/** The node "id-NAME"; what is not given in `known` is refused. */
export function fakeCluster(
  name: string,
  known: Partial<ClusterCalls> = {},
): ClusterCalls {
  const refuse = () => {
    throw new ProglogError("invalid_argument", `${name} has no cluster to ask`);
  };
  return {
    nodeId: `id-${name}`,
    clusterId: "",
    members: refuse,
    raft: () => undefined,
    transferLeader: refuse,
    removeNode: refuse,
    planStop: refuse,
    stepDown: refuse,
    shutDownAfterLeave: refuse,
    gossipKey: refuse,
    ...known,
  };
}

/** A group that has the log "default", and takes no command. */
export function fakeGroup(): GroupReplica {
  const sections = new Sections({});
  const { logs, cursors, queues, restored } = sections;
  const refuse = () =>
    Promise.reject(new ProglogError("invalid_argument", "It takes none"));
  return {
    isLeader: true,
    isFencedLeader: false,
    isHeld: false,
    logs,
    cursors,
    queues,
    restored,
    features: sections.features,
    featureGate: { require: refuse, pin: refuse, unpin: refuse },
    state: () => ({ index: 0, bytes: sections.encode() }),
    execute: refuse,
    retention: { bytesMax: Infinity, ageMaxMs: Infinity },
  };
}
