/**
 * Stubs of a node's cluster operations and replicated state, for tests that do
 * not depend on them.
 */
import { ProglogError } from "../../core/errors.ts";
import { Sections } from "../../core/cluster/sections.ts";
import { BackupLeases } from "../../core/replica/health/backup_leases.ts";
import { KeyWatches } from "../../core/replica/proposals/key_watches.ts";
import type { GroupReplica } from "../../net/service/replica.ts";
import type { Node } from "../../net/service/node.ts";
import { TableGate } from "../../net/service/limits/table_gate.ts";

/** The cluster operations of a `Node`. */
export type ClusterCalls = Pick<
  Node,
  | "nodeId"
  | "clusterId"
  | "members"
  | "raftStatus"
  | "transferLeader"
  | "removeNode"
  | "forceElection"
  | "dismissLoss"
  | "planStop"
  | "stepDown"
  | "shutDownAfterLeave"
  | "runKeyOperation"
>;

/**
 * Returns the operations of the node "id-NAME". Those that are not in
 * `overrides` throw.
 */
export function fakeCluster(
  name: string,
  overrides: Partial<ClusterCalls> = {},
): ClusterCalls {
  const reject = () => {
    throw new ProglogError("invalid_argument", `${name} is not in a cluster`);
  };
  return {
    nodeId: `id-${name}`,
    clusterId: "",
    members: reject,
    raftStatus: () => undefined,
    transferLeader: reject,
    removeNode: reject,
    forceElection: reject,
    dismissLoss: reject,
    planStop: reject,
    stepDown: reject,
    shutDownAfterLeave: reject,
    runKeyOperation: reject,
    ...overrides,
  };
}

/** Returns the state of a new cluster, which is at the current feature level. */
export function createCurrentSections(): Sections {
  const sections = new Sections({});
  sections.features.raiseTo(sections.features.supported);
  return sections;
}

/**
 * Returns a replica that has only the default log, and rejects every command.
 */
export function fakeGroup(): GroupReplica {
  const sections = createCurrentSections();
  const { logs, cursors, queues, restored } = sections;
  const reject = () =>
    Promise.reject(
      new ProglogError("invalid_argument", "The fake replica rejects commands"),
    );
  return {
    access: sections.access,
    isLeader: true,
    isFencedLeader: false,
    isSkippingCommands: false,
    get catalogGeneration() {
      return sections.catalogGeneration;
    },
    term: 1,
    forcedElectionTerm: 0,
    hasArchive: false,
    resetIndex: 0,
    logs,
    cursors,
    queues,
    topics: sections.topics,
    streamBases: sections.streamBases,
    namedSettings: sections.namedSettings,
    consumerGroups: sections.consumerGroups,
    transactions: sections.transactions,
    atomicWrites: sections.atomicWrites,
    idempotencyKeys: sections.idempotencyKeys,
    producers: sections.producers,
    tables: new TableGate({ sections }),
    restored,
    restoredLogs: { check: () => Promise.resolve() },
    backupLeases: new BackupLeases({ monotonicMs: () => 0 }, () => undefined),
    features: sections.features,
    upgrade: { error: undefined, obstacle: undefined },
    levelPin: {
      status: { ...sections.features.current, pin: undefined },
      pin: reject,
      unpin: reject,
    },
    expiryClock: { nowMs: () => 0 },
    capture: { take: reject },
    logById: () => {
      throw new Error("The fake replica has no logs");
    },
    watchCommits: () => () => undefined,
    execute: reject,
    atomicWriter: {
      execute: reject,
      flush: () => Promise.resolve(),
      publish: () => true,
      keyWatches: new KeyWatches(sections.topics),
    },
    retention: { bytesMax: Infinity, ageMaxMs: Infinity },
  };
}
