/**
 * Reconciles the Raft configuration with the nodes that gossip reports, one
 * change at a time. The function is pure. Every node calls it on each gossip
 * event and periodically, which keeps its state current, so a new leader knows
 * how long a member has been absent.
 *
 * Changes are considered in this order:
 * 1. A live member with a new address or name is updated, provided that a peer
 *    connection reaches it at that address.
 * 2. A member that announced its shutdown over its peer connection is removed
 *    after `leaveGracePeriodMs`, which leaves time for a restart.
 * 3. A member whose name has been taken over by a live node with another ID has
 *    lost its data and cannot return. It is removed immediately if the address
 *    is also the same, and otherwise after `leaveGracePeriodMs`.
 * 4. A failed member is removed after `failedMemberTimeoutMs`. This also
 *    applies if only gossip reports that it left, since that report may be
 *    stale or forged.
 * 5. A live non-member that has presented a peer certificate and supports the
 *    feature level is added as a learner. Raft later promotes it to a voter.
 *
 * Anyone with the gossip key can forge gossip. A member that is in contact with
 * the leader is therefore never removed, and never moved away from the address
 * at which it is connected. No change is made without a quorum, while another
 * change is pending, if it would lose the quorum, or for nodes in conflict. A
 * voter is not removed if too few would remain (see `checkAutomaticRemoval` in
 * removal.ts). A member that was absent from a forced election is not removed
 * until an operator has dismissed the possible loss.
 */
import type {
  ConfigurationChange,
  Member,
  NodeId,
} from "../raft/configuration.ts";
import { findMember } from "../raft/configuration.ts";
import { describeUnsupportedLevel } from "../cluster/features/feature_levels.ts";
import { type Claims, collectClaims } from "./identity_claims.ts";
import {
  type GossipLiveness,
  type NodeView,
  summarizeLiveness,
} from "./node_view.ts";
import { isDamped, updateReconcileState } from "./reconcile_state.ts";
import type {
  Finding,
  ReconcileInput,
  ReconcileResult,
} from "./reconcile_types.ts";
import { formatRejection } from "../cluster/retention/plan.ts";
import {
  checkAutomaticRemoval,
  planRemoval,
  type RemovalPlan,
} from "./removal.ts";
import {
  CONTACT_TIMEOUT_MS,
  createContactCheck,
  createReachabilityCheck,
  createVoterSet,
  hasQuorum,
} from "../cluster/voter_set.ts";
import { mayHaveOnlyCopy } from "../text/elections.ts";
import { formatDuration } from "../text/units.ts";

/**
 * Returns the next configuration change, if any, the findings to report, and
 * the state for the next call. A node that is not the leader only updates its
 * state.
 */
export function reconcile(input: ReconcileInput): ReconcileResult {
  const state = updateReconcileState(input);
  const claims = collectClaims(input.nodes, input);
  const { raft } = input;
  if (raft.role !== "leader") {
    return {
      change: undefined,
      reason: undefined,
      findings: [],
      state,
    };
  }
  const gossip = summarizeLiveness(input.nodes);
  const isInContact = createContactCheck(raft);
  const context = { ...input, state, claims, gossip, isInContact };
  const findings = [
    ...claims.findings,
    ...findOutdatedMembers(context),
  ];
  const voters = createVoterSet(
    raft.configuration,
    createReachabilityCheck(raft, gossip.leaving),
  );
  // A new leader needs a moment to hear from its peers, so do not report a lost
  // quorum yet.
  const isAwaitingFirstContact = raft.peers.some(({ isHeard, silentMs }) =>
    !isHeard && silentMs <= CONTACT_TIMEOUT_MS
  );
  if (!hasQuorum(voters) && isAwaitingFirstContact) {
    return { ...NO_CHANGE, findings, state };
  }
  if (!hasQuorum(voters)) {
    findings.push({
      kind: "no_quorum",
      node: "",
      text:
        `Only ${voters.reachable} of ${voters.voters.length} voters can be reached`,
    });
    return { ...NO_CHANGE, findings, state };
  }
  const isChangePending = raft.configurationIndex > raft.commitIndex;
  const decision = chooseChange(context, findings);
  const { change, reason } = isChangePending ? NO_CHANGE : decision;
  return { change, reason, findings, state };
}

/** A proposed configuration change and its reason, or neither. */
interface Decision {
  readonly change: ConfigurationChange | undefined;
  readonly reason: string | undefined;
}

/** The input of `reconcile`, with values derived from it. */
interface Context extends ReconcileInput {
  readonly claims: Claims;
  readonly gossip: GossipLiveness;
  readonly isInContact: (id: NodeId) => boolean;
}

const NO_CHANGE: Decision = { change: undefined, reason: undefined };

/**
 * Returns a finding for each member that does not support the cluster's feature
 * level. Such a member was either downgraded, or was offline when the level was
 * raised.
 */
function findOutdatedMembers(context: Context): Finding[] {
  return context.raft.configuration.members.flatMap(({ id }) => {
    const node = context.claims.findNode(id);
    return (node && checkFeatureLevel(context, node)) ?? [];
  });
}

/** Returns a finding if a node does not support the cluster's feature level. */
function checkFeatureLevel(
  { featureLevel }: Context,
  { name, supportedLevel }: NodeView,
): Finding | undefined {
  if (supportedLevel >= featureLevel.level) return undefined;
  const text = `Node ${name} ${
    describeUnsupportedLevel(supportedLevel, featureLevel)
  }`;
  return { kind: "too_old", node: name, text };
}

/**
 * Returns the change with the highest priority, and appends any conditions to
 * report to `findings`.
 */
function chooseChange(context: Context, findings: Finding[]): Decision {
  const { members } = context.raft.configuration;
  const moves = members.map((member) => decideReaddress(context, member));
  const removals = members.map((member) =>
    decideRemoval(context, member, findings)
  );
  const additions = context.nodes.map((node) =>
    decideAddition(context, node, findings)
  );
  return [...moves, ...removals, ...additions]
    .find(({ change }) => change !== undefined) ?? NO_CHANGE;
}

function decideReaddress(context: Context, member: Member): Decision {
  const node = context.claims.findNode(member.id);
  if (node === undefined || node.status !== "alive") return NO_CHANGE;
  const { name, rpcAddress: address } = node;
  if (address === member.address && name === member.name) return NO_CHANGE;
  if (!isStable(context, node) || isDamped(context, member.id)) {
    return NO_CHANGE;
  }
  const { id } = member;
  const isConnectedAtNewAddress = id === context.raft.id ||
    context.peers.getConnectedAddress(id) === node.rpcAddress;
  if (!isConnectedAtNewAddress) return NO_CHANGE;
  return {
    change: { kind: "readdress", id, address, name },
    reason: name === member.name
      ? `node ${name} moved from ${member.address} to ${address}`
      : `node ${member.name} is now ${name} at ${address}`,
  };
}

function decideRemoval(
  context: Context,
  member: Member,
  findings: Finding[],
): Decision {
  const reason = findRemovalReason(context, member, findings);
  if (reason === undefined) return NO_CHANGE;
  const { gossip, raft } = context;
  const plan = planRemoval(raft, member, { gossip, living: "removed" });
  const { name: node } = member;
  const text = formatRejection(plan);
  if (text !== undefined && plan.rejection?.reason !== "change_pending") {
    findings.push({ kind: "would_cost_quorum", node, text });
    return NO_CHANGE;
  }
  const keepReason = findKeepReason(context, plan);
  if (keepReason === undefined) {
    return { change: { kind: "remove", id: member.id }, reason };
  }
  findings.push({
    kind: "kept",
    node,
    text:
      `Node ${node} is gone and stays a ${member.role}, because ${keepReason}`,
  });
  return NO_CHANGE;
}

/** Returns the reason why an absent member is not removed automatically, if any. */
function findKeepReason(
  { raft, state }: Context,
  plan: RemovalPlan,
): string | undefined {
  return mayHaveOnlyCopy(raft.possibleLoss, plan.member.name)
    ? "it may have the only copy of records that a forced election has lost; see `proglog doctor`"
    : checkAutomaticRemoval(plan, state);
}

/** Returns the reason for removing a member, or undefined if it should stay. */
function findRemovalReason(
  context: Context,
  member: Member,
  findings: Finding[],
): string | undefined {
  if (context.claims.isConflicted(member.id)) return undefined;
  const node = context.claims.findNode(member.id);
  if (node?.status === "alive") return undefined;
  const leftAtMs = context.peers.leftAtMs(member.id);
  const isLeaving = leftAtMs !== undefined;
  const {
    leaveGracePeriodMs,
    failedMemberTimeoutMs,
    noContactThresholdMs,
  } = context.config;
  if (context.isInContact(member.id)) {
    if (isLeaving) findings.push(createLeftFinding(context, member));
    return undefined;
  }
  const replacement = findReplacement(context, member);
  if (replacement !== undefined) {
    return `node ${replacement.name} has replaced ${member.name} with a new node ID (${replacement.id} instead of ${member.id})`;
  }
  const absentForMs = isLeaving
    ? context.nowMs - leftAtMs
    : absenceMs(context, member);
  if (
    absentForMs >= (isLeaving ? leaveGracePeriodMs : failedMemberTimeoutMs) &&
    silenceMs(context, member) >= noContactThresholdMs
  ) {
    return isLeaving
      ? `node ${member.name} has left`
      : `node ${member.name} has been gone for ${
        Math.round(absentForMs / 3_600_000)
      } h`;
  }
  findings.push(
    isLeaving
      ? createLeftFinding(context, member)
      : createFailedFinding(member),
  );
  return undefined;
}

/** Returns the time since gossip last reported a member as alive. */
function absenceMs({ nowMs, state }: Context, { id }: Member): number {
  return nowMs - (state.absentSinceMs.get(id) ?? nowMs);
}

/** Returns the time since the leader last heard from a member. */
function silenceMs({ raft }: Context, { id }: Member): number {
  return raft.peers.find((peer) => peer.id === id)?.silentMs ?? 0;
}

function createLeftFinding(context: Context, member: Member): Finding {
  const { raft, gossip, config } = context;
  const { name: node, role } = member;
  const plan = planRemoval(raft, member, { gossip, living: "removed" });
  const keepReason = findKeepReason(context, plan);
  const text = keepReason === undefined
    ? `Node ${node} has left and will be removed unless it returns within ${
      formatDuration(config.leaveGracePeriodMs)
    }`
    : `Node ${node} has left and stays a ${role}, because ${keepReason}`;
  return { kind: "left", node, text };
}

function createFailedFinding({ name: node }: Member): Finding {
  const text = `Node ${node} is unreachable and remains in the cluster`;
  return { kind: "failed", node, text };
}

/**
 * Returns the live node that has taken over a member's name with another ID, if
 * any. It may be the leader itself. A node at a different address may have the
 * name by mistake, so it qualifies only after the grace period.
 */
function findReplacement(
  context: Context,
  member: Member,
): NodeView | undefined {
  const isGraceExpired =
    absenceMs(context, member) >= context.config.leaveGracePeriodMs;
  return context.nodes.find((node) =>
    node.status === "alive" && node.id !== member.id &&
    isStable(context, node) && !context.claims.isConflicted(node.id) &&
    isSameCluster(context, node) && node.name === member.name &&
    (node.id === context.raft.id || context.peers.isAuthenticated(node.id)) &&
    checkFeatureLevel(context, node) === undefined &&
    (node.rpcAddress === member.address || isGraceExpired)
  );
}

function decideAddition(
  context: Context,
  node: NodeView,
  findings: Finding[],
): Decision {
  const { configuration } = context.raft;
  if (node.status !== "alive" || context.claims.isConflicted(node.id)) {
    return NO_CHANGE;
  }
  if (!isSameCluster(context, node)) {
    const text =
      `Node ${node.name} belongs to cluster ${node.clusterId}, not to ${context.clusterId}`;
    findings.push({ kind: "other_cluster", node: node.name, text });
    return NO_CHANGE;
  }
  if (findMember(configuration, node.id) !== undefined) return NO_CHANGE;
  const outdatedFinding = checkFeatureLevel(context, node);
  if (outdatedFinding !== undefined && context.peers.isAuthenticated(node.id)) {
    findings.push({ ...outdatedFinding, rejectedId: node.id });
    return NO_CHANGE;
  }
  const incumbent = configuration.members.find((member) =>
    (member.name === node.name || member.address === node.rpcAddress) &&
    context.isInContact(member.id)
  );
  if (incumbent !== undefined) {
    findings.push(createConflictFinding(node, incumbent));
    return NO_CHANGE;
  }
  const admissionFinding = checkAdmission(context, node);
  if (admissionFinding !== undefined) {
    findings.push(admissionFinding);
    return NO_CHANGE;
  }
  if (!isStable(context, node) || isDamped(context, node.id)) return NO_CHANGE;
  const { id, name, rpcAddress: address } = node;
  return {
    change: { kind: "add_learner", member: { id, name, address } },
    reason: `node ${name} has joined`,
  };
}

/**
 * Returns a finding if a node was expelled (removed while running) or has not
 * authenticated.
 */
function checkAdmission(
  { state, peers }: Context,
  { id, name: node }: NodeView,
): Finding | undefined {
  if (state.expelled.has(id)) {
    const text =
      `Node ${node} was removed but is still running: restart it to let it rejoin`;
    return { kind: "expelled", node, text };
  }
  if (peers.isAuthenticated(id)) return undefined;
  // The text omits the node's name, so that it is logged only once regardless
  // of how many such nodes gossip reports.
  const text =
    "Some nodes in gossip have not presented a peer certificate and are not added";
  return { kind: "not_authenticated", node, text };
}

/**
 * Returns the finding for a node that claims the name or address of a live
 * member.
 */
function createConflictFinding(node: NodeView, incumbent: Member): Finding {
  return node.name === incumbent.name
    ? {
      kind: "name_conflict",
      node: node.name,
      text:
        `Node ${node.id} at ${node.rpcAddress} has the name ${node.name}, which belongs to node ${incumbent.id} at ${incumbent.address}`,
    }
    : {
      kind: "address_conflict",
      node: node.name,
      text:
        `Node ${node.name} claims ${node.rpcAddress}, the address of node ${incumbent.name}`,
    };
}

function isSameCluster(context: Context, node: NodeView): boolean {
  return node.clusterId === "" || context.clusterId === "" ||
    node.clusterId === context.clusterId;
}

/**
 * Reports whether a node's gossip status has been unchanged for long enough to
 * act on it.
 */
function isStable({ nowMs, config }: Context, node: NodeView): boolean {
  return nowMs - node.sinceMs >= config.stabilizationPeriodMs;
}
