/**
 * Handles claims (gossiped statements about a member) that a known member is
 * alive at a different address. Either the member has moved, or two nodes have
 * the same name, or the claim is stale. Messages sent in response are rate
 * limited, because they can trigger further such claims.
 */
import { equalBytes } from "../bytes/bytes.ts";
import { type Alive, encodeAlive } from "./wire/swim_messages.ts";
import type { Endpoint } from "../address.ts";
import { type Member, toEndpoint } from "./members.ts";
import { sendPacket } from "./send.ts";
import { isGone, resolveTakeover } from "./precedence.ts";
import type { SwimState } from "./swim_state.ts";

/**
 * Decides how to handle an alive claim with a different address. "move" accepts
 * the new address. "refute" means that the claim is about this node at a former
 * address and must be overridden.
 */
export function resolveAddressChange(
  state: SwimState,
  known: Member,
  alive: Alive,
): "move" | "refute" | "ignore" {
  const isSameNode = state.delegate.isSameNode(known.meta, alive.meta);
  if (known.name === state.config.name) {
    return resolveLocalClaim(state, known, { alive, isSameNode });
  }
  if (canMove(state, known, { alive, isSameNode })) return "move";
  if (!isSameNode) reportConflict(state, known, { alive, identity: "other" });
  if (tryReserveNotification(state, known)) {
    notifyOwner(state, known, { alive, isSameNode });
  }
  return "ignore";
}

/**
 * Reports whether to accept the new address. A claim from the same node needs a
 * higher incarnation. A different node may take the name only after its owner
 * has left or has been dead for long enough.
 */
function canMove(
  state: SwimState,
  known: Member,
  { alive, isSameNode }: { alive: Alive; isSameNode: boolean },
): boolean {
  if (isSameNode) return alive.incarnation > known.incarnation;
  const { nowMs, config } = state;
  const reclaimMs = config.timings.deadNodeReclaimMs;
  return resolveTakeover(known, { nowMs, reclaimMs }) === "move";
}

/**
 * Handles a claim about this node at another address. Shortly after startup,
 * the claim may be left over from a previous run. Later, a claim with a current
 * incarnation means that another process has this node's identity.
 */
function resolveLocalClaim(
  state: SwimState,
  localMember: Member,
  { alive, isSameNode }: { alive: Alive; isSameNode: boolean },
): "refute" | "ignore" {
  if (!isSameNode) {
    reportConflict(state, localMember, { alive, identity: "other" });
    return "ignore";
  }
  if (
    isGone(localMember.status) || alive.incarnation < localMember.incarnation
  ) {
    return "ignore";
  }
  const { deadNodeReclaimMs } = state.config.timings;
  if (state.nowMs - localMember.statusChangedAtMs < deadNodeReclaimMs) {
    return "refute";
  }
  reportConflict(state, localMember, { alive, identity: "same" });
  // Rate limit refutations. Otherwise two processes with the same identity
  // would flood the cluster by refuting each other.
  if (state.nowMs - localMember.conflictNotifiedAtMs < deadNodeReclaimMs) {
    return "ignore";
  }
  localMember.conflictNotifiedAtMs = state.nowMs;
  return "refute";
}

function reportConflict(
  state: SwimState,
  known: Member,
  { alive, identity }: { alive: Alive; identity: "same" | "other" },
): void {
  const claimed = claimedEndpoint(alive);
  state.delegate.onConflict({ known, claimed, identity });
}

/**
 * Reports whether a notification about this member may be sent now, and if so
 * records the time. At most one is allowed per probe interval, because its
 * receiver may respond with another conflicting claim.
 */
function tryReserveNotification(state: SwimState, known: Member): boolean {
  const { probeIntervalMs } = state.config.timings;
  if (state.nowMs - known.conflictNotifiedAtMs < probeIntervalMs) return false;
  known.conflictNotifiedAtMs = state.nowMs;
  return true;
}

/**
 * Informs the node that can resolve a conflict. A node that has moved is sent
 * its last known claim, so that it refutes it with a higher incarnation. In a
 * name conflict, the known owner is sent the new claim, because the other node
 * never gossips to its own name.
 */
function notifyOwner(
  state: SwimState,
  known: Member,
  { alive, isSameNode }: { alive: Alive; isSameNode: boolean },
): void {
  const to = isSameNode ? claimedEndpoint(alive) : known.endpoint;
  if (isLocalEndpoint(state, to)) return;
  const source = isSameNode ? { ...known, node: known.name } : alive;
  const { node, incarnation, address, port, meta, versions } = source;
  const claim = { node, incarnation, address, port, meta, versions };
  sendPacket(state, to, [encodeAlive(claim)]);
}

/**
 * Reports whether an endpoint is this node's. A stale member entry may still
 * refer to it.
 */
function isLocalEndpoint(state: SwimState, { host, port }: Endpoint): boolean {
  const { advertiseAddress, advertisePort } = state.config;
  const localEndpoint = toEndpoint(advertiseAddress, advertisePort);
  return localEndpoint?.host === host && localEndpoint.port === port;
}

/**
 * Returns the endpoint of a claim, which the caller must have validated.
 */
function claimedEndpoint(alive: Alive): Endpoint {
  return toEndpoint(alive.address, alive.port)!;
}

/**
 * Reports whether `alive` has a different address or port than the known
 * member.
 */
export function hasOtherAddress(known: Member, alive: Alive): boolean {
  return known.port !== alive.port ||
    !equalBytes(known.address, alive.address);
}
