/**
 * Runs Serf's periodic maintenance. It reaps members that have been gone for
 * too long, and tries to reconnect to failed members so that a cluster recovers
 * from a network partition.
 */
import { pickRandom, randomBelow } from "../random.ts";
import { emitNotice, type SerfContext, type SerfMember } from "./context.ts";
import { removeMember } from "./serf_members.ts";

/** Runs the reaping, reconnection and pruning that are due. */
export function tickMaintenance(context: SerfContext): void {
  if (context.reapAtMs <= context.nowMs) {
    context.reapAtMs = context.nowMs + context.timings.reapIntervalMs;
    reap(context);
  }
  if (context.reconnectAtMs <= context.nowMs) {
    context.reconnectAtMs = context.nowMs + context.timings.reconnectIntervalMs;
    reconnect(context);
  }
  for (const [name, pruneAtMs] of context.pruneDeadlines) {
    if (pruneAtMs > context.nowMs) continue;
    context.pruneDeadlines.delete(name);
    const member = context.members.get(name);
    if (member !== undefined && isGone(member)) removeMember(context, member);
  }
}

/** Returns when `tickMaintenance` next has work to do. */
export function maintenanceDeadlineMs(context: SerfContext): number {
  let deadlineMs = Math.min(context.reapAtMs, context.reconnectAtMs);
  for (const pruneAtMs of context.pruneDeadlines.values()) {
    deadlineMs = Math.min(deadlineMs, pruneAtMs);
  }
  return deadlineMs;
}

function reap(context: SerfContext): void {
  const { timings, nowMs, recentIntents } = context;
  for (const member of context.members.values()) {
    if (!isGone(member) || member.name === context.name) continue;
    const timeoutMs = member.status === "failed"
      ? timings.reconnectTimeoutMs
      : timings.tombstoneTimeoutMs;
    if (nowMs - member.sinceMs > timeoutMs) removeMember(context, member);
  }
  for (const [name, intent] of recentIntents) {
    if (nowMs - intent.receivedAtMs > timings.recentIntentTimeoutMs) {
      recentIntents.delete(name);
    }
  }
}

/**
 * Tries to reconnect to one random failed member. The probability rises with
 * the share of failed members, since many failures suggest a partition.
 */
function reconnect(context: SerfContext): void {
  const members = [...context.members.values()];
  const failed = members.filter(({ status }) => status === "failed");
  const activeCount = members.filter((member) => !isGone(member)).length;
  const probability = failed.length / Math.max(1, activeCount);
  const draw = randomBelow(context.random, 1_000_000) / 1_000_000;
  if (draw >= probability || context.leave.kind !== "none") return;
  const [member] = pickRandom(context.random, failed, {
    count: 1,
    predicate: () => true,
  });
  if (member === undefined) return;
  emitNotice(context, `Trying to reconnect to failed member ${member.name}`);
  context.swim.startPushPull(member.endpoint, { isJoin: false }, context.nowMs);
}

function isGone(member: SerfMember): boolean {
  return member.status === "failed" || member.status === "left";
}
