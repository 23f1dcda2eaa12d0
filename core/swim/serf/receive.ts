/**
 * Dispatches incoming Serf messages to their handlers and rebroadcasts the new
 * ones.
 */
import { unreachable } from "../../assert.ts";
import { toEndpoint } from "../members.ts";
import { formatEndpoint } from "../../address.ts";
import { decodeSerfMessage, type Relay } from "../wire/serf_messages.ts";
import { emitNotice, type SerfContext } from "./context.ts";
import {
  applyJoinIntent,
  applyLeaveIntent,
  broadcastJoin,
  broadcastLeave,
} from "./serf_members.ts";
import { applyQuery, applyQueryResponse, rebroadcastQuery } from "./queries.ts";
import { applyUserEvent, broadcastUserEvent } from "./user_events.ts";

/**
 * Decodes and handles one Serf message. An invalid message is dropped with a
 * notice.
 */
export function receiveMessage(
  context: SerfContext,
  payload: Uint8Array,
): void {
  const message = decodeSerfMessage(payload);
  if (message === undefined) {
    return emitNotice(context, `Dropped a Serf message of type ${payload[0]}`);
  }
  switch (message.kind) {
    case "join":
      if (applyJoinIntent(context, message) === "rebroadcast") {
        broadcastJoin(context, message);
      }
      return;
    case "leave":
      if (applyLeaveIntent(context, message) === "rebroadcast") {
        broadcastLeave(context, message);
      }
      return;
    case "user_event":
      if (applyUserEvent(context, message) === "rebroadcast") {
        broadcastUserEvent(context, message);
      }
      return;
    case "query":
      if (applyQuery(context, message) === "rebroadcast") {
        rebroadcastQuery(context, message);
      }
      return;
    case "query_response":
      return applyQueryResponse(context, message);
    case "relay":
      return forwardRelay(context, message);
    default:
      return unreachable(message);
  }
}

/**
 * Forwards a relayed message, but only to a member, so that the node is not an
 * open relay.
 */
function forwardRelay(context: SerfContext, relay: Relay): void {
  const to = toEndpoint(relay.address, relay.port);
  if (to === undefined) return;
  const address = formatEndpoint(to);
  for (const member of context.members.values()) {
    if (formatEndpoint(member.endpoint) !== address) continue;
    context.swim.sendUserMessage(to, relay.message, context.nowMs);
    return;
  }
}
