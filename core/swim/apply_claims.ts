/**
 * Applies claims to the member table. A claim is a gossiped statement that a
 * member is alive, suspect, dead or has left, and any claim but "alive" is
 * called an accusation. precedence.ts decides which claim wins. This module
 * carries out the consequences: suspicion timers, broadcasts, refutations and
 * delegate notifications.
 */
import { equalBytes } from "../bytes/bytes.ts";
import { isPlainName } from "../names.ts";
import { incarnationMax } from "./ceilings.ts";
import { MEMBERS_MAX } from "./swim_limits.ts";
import { type Member, toEndpoint } from "./members.ts";
import { hasOtherAddress, resolveAddressChange } from "./address_changes.ts";
import {
  compareClaims,
  isGone,
  refutingIncarnation,
  resolveAccusation,
} from "./precedence.ts";
import {
  adjustHealth,
  getLocalMember,
  type SwimState,
  wallMs,
} from "./swim_state.ts";
import { confirmSuspicion, startSuspicion } from "./suspicion.ts";
import {
  type Accusation,
  type Alive,
  encodeAccusation,
  encodeAlive,
} from "./wire/swim_messages.ts";
import type { NodeStatus } from "./wire/push_pull_codec.ts";

/**
 * Reports whether a received incarnation is at most the highest plausible value
 * for the current time. Emits a notice if it is not.
 */
export function checkIncarnation(
  state: SwimState,
  claim: "alive" | "accusation",
  incarnation: number,
): boolean {
  if (incarnation <= incarnationMax(wallMs(state), claim)) return true;
  state.delegate.onNotice(
    `Rejected an implausibly high incarnation: ${incarnation}`,
  );
  return false;
}

/**
 * Applies a claim that a member is alive, sent by that member or relayed by
 * another.
 */
export function applyAlive(state: SwimState, claim: Alive): void {
  const alive = withDefaultPort(state, claim);
  if (!isValidAlive(alive) || !isPlainName(claim.node)) return;
  const known = state.members.get(alive.node);
  if (known === undefined) return addMember(state, alive);
  const hasMoved = hasOtherAddress(known, alive);
  if (hasMoved) {
    const verdict = resolveAddressChange(state, known, alive);
    if (verdict === "refute") {
      state.delegate.onNotice("Refuting an earlier claim about this node");
      return refute(state, alive.incarnation);
    }
    if (verdict === "ignore") return;
  }
  if (alive.node === state.config.name) return applyLocalAlive(state, alive);
  const isNewer = compareClaims(
    { status: "alive", incarnation: alive.incarnation },
    known,
  ) > 0;
  if (isNewer || hasMoved) acceptAlive(state, known, alive);
}

/** Applies a claim that a member is suspect, dead or has left. */
export function applyAccusation(state: SwimState, claim: Accusation): void {
  const known = state.members.get(claim.node);
  if (known === undefined) return;
  if (claim.node === state.config.name && state.phase === "running") {
    if (resolveAccusation(known, claim.incarnation) === "refute") {
      state.delegate.onNotice(
        `Refuting a claim that this node is ${claim.kind}`,
      );
      refute(state, claim.incarnation);
    }
    return;
  }
  const status = claimedStatus(claim);
  const order = compareClaims(
    { status, incarnation: claim.incarnation },
    known,
  );
  if (order > 0) acceptAccusation(state, known, { ...claim, status });
  else if (status === "suspect" && order === 0) {
    applyConfirmation(state, known, claim);
  }
}

/** Declares dead all suspects whose timeout has expired. */
export function tickSuspicions(state: SwimState): void {
  for (const [name, suspicion] of state.suspicions) {
    if (suspicion.deadlineMs > state.nowMs) continue;
    const member = state.members.get(name)!;
    state.delegate.onNotice(`Suspect ${name} did not respond in time`);
    applyAccusation(state, {
      kind: "dead",
      incarnation: member.incarnation,
      node: name,
      from: state.config.name,
    });
  }
}

/**
 * Broadcasts that this node is alive, with an incarnation higher than
 * `accusedIncarnation`.
 */
function refute(state: SwimState, accusedIncarnation: number): void {
  state.incarnation = refutingIncarnation(
    state.incarnation,
    accusedIncarnation,
  );
  adjustHealth(state, 1);
  announceAlive(state);
}

/**
 * Reloads the local metadata and broadcasts it with the current incarnation.
 */
export function announceAlive(state: SwimState): void {
  const localMember = getLocalMember(state);
  const meta = state.delegate.getMeta();
  const hasChanged = !equalBytes(localMember.meta, meta);
  localMember.meta = meta;
  localMember.incarnation = state.incarnation;
  queueAlive(state, localMember);
  if (hasChanged) state.delegate.onUpdate(localMember);
}

/** Broadcasts that this node has left, as a "dead" claim about itself. */
export function announceLeave(state: SwimState): void {
  const name = state.config.name;
  applyAccusation(state, {
    kind: "dead",
    incarnation: state.incarnation,
    node: name,
    from: name,
  });
}

/** Returns the claim with port 0 replaced by this node's advertised port. */
function withDefaultPort(state: SwimState, claim: Alive): Alive {
  if (claim.port !== 0) return claim;
  return { ...claim, port: state.config.advertisePort };
}

/** Reports whether a claim has a valid protocol version range and address. */
function isValidAlive(alive: Alive): boolean {
  const [protocolMin, protocolMax] = alive.versions;
  if (protocolMin === undefined || protocolMax === undefined) return false;
  if (protocolMin === 0 || protocolMax === 0 || protocolMin > protocolMax) {
    return false;
  }
  return toEndpoint(alive.address, alive.port) !== undefined;
}

function addMember(state: SwimState, alive: Alive): void {
  if (state.members.size >= MEMBERS_MAX) {
    state.delegate.onNotice(`Cannot add ${alive.node}: the table is full`);
    return;
  }
  const member: Member = {
    name: alive.node,
    address: alive.address,
    port: alive.port,
    endpoint: toEndpoint(alive.address, alive.port)!,
    meta: alive.meta,
    versions: alive.versions,
    incarnation: 0,
    status: "dead",
    statusChangedAtMs: state.nowMs,
    deadSinceMs: Number.POSITIVE_INFINITY,
    conflictNotifiedAtMs: Number.NEGATIVE_INFINITY,
  };
  state.members.add(member);
  acceptAlive(state, member, alive);
}

/**
 * Handles an alive claim with this node's name and address. It may stem from
 * before a restart, and is refuted if it differs from the current state.
 */
function applyLocalAlive(state: SwimState, alive: Alive): void {
  const localMember = getLocalMember(state);
  if (
    isGone(localMember.status) || alive.incarnation < localMember.incarnation
  ) return;
  const isSame = alive.incarnation === localMember.incarnation &&
    equalBytes(alive.meta, localMember.meta) &&
    equalBytes(alive.versions, localMember.versions);
  if (!isSame) refute(state, alive.incarnation);
}

function acceptAlive(state: SwimState, member: Member, alive: Alive): void {
  const wasGone = isGone(member.status);
  const hasChanged = hasOtherAddress(member, alive) ||
    !equalBytes(member.meta, alive.meta);
  // Copy the bytes, because they are views into the received packet.
  member.address = alive.address.slice();
  member.port = alive.port;
  member.endpoint = toEndpoint(alive.address, alive.port)!;
  member.meta = alive.meta.slice();
  member.versions = alive.versions.slice();
  member.incarnation = alive.incarnation;
  setStatus(state, member, "alive");
  queueAlive(state, member);
  if (wasGone) state.delegate.onJoin(member);
  else if (hasChanged) state.delegate.onUpdate(member);
}

function acceptAccusation(
  state: SwimState,
  member: Member,
  claim: Accusation & { readonly status: NodeStatus },
): void {
  const previousStatus = member.status;
  member.incarnation = claim.incarnation;
  setStatus(state, member, claim.status);
  if (claim.status === "suspect") {
    startOrConfirmSuspicion(state, member, claim.from);
  }
  queueAccusation(state, claim);
  if (isGone(previousStatus) && !isGone(claim.status)) {
    state.delegate.onJoin(member);
  }
  const hasGone = !isGone(previousStatus) && isGone(claim.status);
  const isLateLeave = previousStatus === "dead" && claim.status === "left";
  if (hasGone || isLateLeave) state.delegate.onLeave(member);
}

/** Starts a suspicion timer for a member, or confirms the running one. */
function startOrConfirmSuspicion(
  state: SwimState,
  member: Member,
  from: string,
): void {
  const existing = state.suspicions.get(member.name);
  if (existing !== undefined) {
    confirmSuspicion(existing, from);
    return;
  }
  const suspicion = startSuspicion(state.config.timings, {
    from,
    memberCount: state.members.size,
    nowMs: state.nowMs,
  });
  state.suspicions.set(member.name, suspicion);
}

/**
 * Counts a claim as confirmation of a running suspicion, and rebroadcasts it if
 * it is new.
 */
function applyConfirmation(
  state: SwimState,
  member: Member,
  claim: Accusation,
): void {
  const suspicion = state.suspicions.get(member.name);
  if (suspicion === undefined) return;
  if (confirmSuspicion(suspicion, claim.from)) queueAccusation(state, claim);
}

function setStatus(
  state: SwimState,
  member: Member,
  status: NodeStatus,
): void {
  if (status !== "suspect") state.suspicions.delete(member.name);
  if (member.status === status) return;
  member.status = status;
  member.statusChangedAtMs = state.nowMs;
  // A suspicion may concern a new owner of the name, so it keeps this time.
  if (status === "alive") member.deadSinceMs = Number.POSITIVE_INFINITY;
  if (status === "dead") {
    member.deadSinceMs = Math.min(member.deadSinceMs, state.nowMs);
  }
}

function claimedStatus(claim: Accusation): NodeStatus {
  if (claim.kind === "suspect") return "suspect";
  return claim.node === claim.from ? "left" : "dead";
}

function queueAlive(state: SwimState, member: Member): void {
  const { address, port, meta, versions, incarnation } = member;
  const node = member.name;
  state.queue.push(
    node,
    encodeAlive({ node, address, port, meta, versions, incarnation }),
  );
}

function queueAccusation(state: SwimState, claim: Accusation): void {
  state.queue.push(claim.node, encodeAccusation(claim));
}
