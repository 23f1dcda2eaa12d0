/**
 * Implements Serf's user events. An event has a name and a payload, is gossiped
 * to all members, and is delivered at most once to each.
 */
import {
  encodeUserEvent,
  type RecentEvents,
  type UserEvent,
} from "../wire/serf_messages.ts";
import { crc32 } from "../../bytes/crc32.ts";
import {
  USER_EVENT_BYTES_MAX,
  USER_EVENT_RECEIVED_BYTES_MAX,
} from "../swim_limits.ts";
import { checkLamportTime, type SerfContext } from "./context.ts";
import type { Propagation } from "./serf_members.ts";

const textEncoder = new TextEncoder();

/** The result of sending a message that has a size limit. */
export type SendOutcome =
  | { readonly ok: true }
  | { readonly ok: false; readonly reason: "too_large" };

/** Broadcasts an event to all members, including this node. */
export function sendUserEvent(
  context: SerfContext,
  event: { name: string; payload: Uint8Array; canCoalesce: boolean },
): SendOutcome {
  if (eventSizeBytes(event) > USER_EVENT_BYTES_MAX) {
    return { ok: false, reason: "too_large" };
  }
  const lamportTime = context.eventClock.time;
  context.eventClock.increment();
  const message = { ...event, lamportTime };
  applyUserEvent(context, message);
  broadcastUserEvent(context, message);
  return { ok: true };
}

/**
 * Delivers an event unless it is a duplicate, too old or too large, and returns
 * whether to rebroadcast it.
 */
export function applyUserEvent(
  context: SerfContext,
  event: Omit<UserEvent, "kind" | "canCoalesce">,
): Propagation {
  const { name, payload, lamportTime } = event;
  if (!checkLamportTime(context, lamportTime)) return "stop";
  context.eventClock.witness(lamportTime);
  if (lamportTime < context.minEventLamportTime) return "stop";
  if (eventSizeBytes(event) > USER_EVENT_RECEIVED_BYTES_MAX) return "stop";
  const key = eventKey(event);
  const currentTime = context.eventClock.time;
  if (!context.eventRing.addIfNew(key, lamportTime, currentTime)) return "stop";
  context.recentEvents.add({ lamportTime, name, payload });
  context.events.push({ kind: "user_event", name, payload, lamportTime });
  return "rebroadcast";
}

/** Queues an event for broadcast. */
export function broadcastUserEvent(
  context: SerfContext,
  event: Omit<UserEvent, "kind">,
): void {
  const key = `${event.lamportTime}/${eventKey(event)}`;
  context.eventQueue.push(key, encodeUserEvent(event));
}

interface EventContent {
  readonly name: string;
  readonly payload: Uint8Array;
}

/**
 * Returns a short deduplication key made of the lengths and checksums of the
 * name and payload.
 */
function eventKey({ name, payload }: EventContent): string {
  const nameBytes = textEncoder.encode(name);
  return [nameBytes, payload].map((bytes) => `${bytes.length}:${crc32(bytes)}`)
    .join("/");
}

function eventSizeBytes({ name, payload }: EventContent): number {
  return textEncoder.encode(name).length + payload.length;
}

/** Delivers the events from a peer's push/pull that this node has missed. */
export function mergeRecentEvents(
  context: SerfContext,
  slots: readonly RecentEvents[],
): void {
  for (const { lamportTime, events } of slots) {
    for (const event of events) {
      applyUserEvent(context, { ...event, lamportTime });
    }
  }
}
