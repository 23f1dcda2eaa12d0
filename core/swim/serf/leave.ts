/**
 * Implements a graceful leave in three phases: broadcast Serf's leave intent,
 * broadcast memberlist's "dead" message, and keep responding briefly while
 * these propagate. A broadcast phase ends when its message has been fully
 * transmitted or its deadline passes.
 */
import type { SerfContext } from "./context.ts";
import { announceLeaveIntent } from "./serf_members.ts";

/** Starts a graceful leave, unless one has already started. */
export function beginLeave(context: SerfContext): void {
  if (context.leave.kind !== "none") return;
  const deadlineMs = context.nowMs + context.timings.broadcastTimeoutMs;
  context.leave = { kind: "intent", deadlineMs };
  announceLeaveIntent(context, { node: context.name, isPrune: false });
}

/** Advances the leave to its next phase if the current one is complete. */
export function tickLeave(context: SerfContext): void {
  const { leave, nowMs, timings, swim, name } = context;
  const hasNoPeers = !hasLivePeers(context);
  if (leave.kind === "intent") {
    const isBroadcastComplete = !context.intentQueue.has(name);
    if (!isBroadcastComplete && !hasNoPeers && leave.deadlineMs > nowMs) return;
    swim.leave(nowMs);
    const deadlineMs = nowMs + timings.broadcastTimeoutMs;
    context.leave = { kind: "dead", deadlineMs };
  } else if (leave.kind === "dead") {
    const isBroadcastComplete = !swim.hasQueuedBroadcast(name);
    if (!isBroadcastComplete && !hasNoPeers && leave.deadlineMs > nowMs) return;
    const delayMs = hasNoPeers ? 0 : timings.leavePropagateDelayMs;
    context.leave = { kind: "propagating", deadlineMs: nowMs + delayMs };
  } else if (leave.kind === "propagating") {
    if (leave.deadlineMs > nowMs) return;
    context.leave = { kind: "done" };
    context.events.push({ kind: "left" });
  }
}

/**
 * Returns the deadline of the current phase. A broadcast phase ends earlier if
 * a gossip round completes its broadcast.
 */
export function leaveDeadlineMs(context: SerfContext): number {
  const { leave } = context;
  if (leave.kind === "none" || leave.kind === "done") {
    return Number.POSITIVE_INFINITY;
  }
  if (leave.kind === "propagating" || hasLivePeers(context)) {
    return leave.deadlineMs;
  }
  return context.nowMs;
}

function hasLivePeers(context: SerfContext): boolean {
  for (const member of context.members.values()) {
    if (member.name !== context.name && member.status === "alive") return true;
  }
  return false;
}
