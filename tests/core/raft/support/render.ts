/**
 * Formats Raft messages, events and entries as short text for scenario files
 * and traces.
 */
import { unreachable } from "../../../../core/assert.ts";
import type { Configuration } from "../../../../core/raft/configuration.ts";
import type { Message } from "../../../../core/raft/messages.ts";
import {
  getStepDownReason,
  type Persist,
  type RaftEvent,
} from "../../../../core/raft/ready.ts";
import { type MemoryEntry, parseRaw, type TextProposal } from "./memory_log.ts";

export function renderMessage(message: Message): string {
  const { from, to, kind, term } = message;
  return `${from}->${to} ${kind} term ${term}${renderBody(message)}`;
}

function renderBody(message: Message): string {
  switch (message.kind) {
    case "pre_vote_request":
      return ` last ${message.lastIndex}/${message.lastTerm}`;
    case "vote_request": {
      const cause = message.cause === "transfer" ? " for transfer" : "";
      return ` last ${message.lastIndex}/${message.lastTerm}${cause}`;
    }
    case "pre_vote_response":
    case "vote_response":
      return ` ${message.vote}`;
    case "append": {
      const entries = message.entries.map((entry) => renderRaw(entry.raw));
      const list = entries.length > 0 ? ` [${entries.join(" ")}]` : "";
      const prev = `${message.prevIndex}/${message.prevTerm}`;
      return ` prev ${prev} commit ${message.commitIndex}${list}`;
    }
    case "append_accepted":
      return ` match ${message.matchIndex}${renderCommitPreference(message)}`;
    case "append_rejected":
      return ` prev ${message.prevIndex} hint ${message.hintIndex}/${message.hintTerm}`;
    case "heartbeat":
      return ` commit ${message.commitIndex} match ${message.matchIndex}/${message.matchTerm} last ${message.lastIndex} round ${message.round}`;
    case "heartbeat_response": {
      const lost = message.acknowledged === "lost" ? " lost, has" : "";
      const end = lost && `${lost} ${message.lastIndex}`;
      return ` round ${message.round}${end}${renderCommitPreference(message)}`;
    }
    case "snapshot": {
      const { start, position, chunk, stateSizeBytes } = message;
      const end = position + chunk.length;
      return ` start ${start.index}/${start.term} bytes ${position}..${end} of ${stateSizeBytes}`;
    }
    case "snapshot_response":
      return ` start ${message.startIndex} position ${message.position}`;
    case "timeout_now":
      return "";
    case "read_request":
      return ` context ${message.context}`;
    case "read_response":
      return ` context ${message.context} index ${message.index}`;
    default:
      return unreachable(message);
  }
}

function renderCommitPreference(
  { commitNews }: { commitNews?: "later" },
): string {
  return commitNews === undefined ? "" : ` notify ${commitNews}`;
}

export function renderEvent(event: RaftEvent): string {
  switch (event.kind) {
    case "role_changed":
      return `becomes ${event.role} in term ${event.term}${
        event.forcedWithout
          ? ` without ${event.forcedWithout.join(" ")} despite doubt`
          : ""
      }`;
    case "leader_changed":
      return event.leaderId === undefined
        ? "knows no leader"
        : `follows ${event.leaderId}`;
    case "stepped_down":
      return `steps down: ${getStepDownReason(event)}`;
    case "configuration_changed":
      return `configuration at ${event.index}: ${
        renderConfiguration(event.configuration)
      }`;
    case "configuration_committed":
      return `configuration at ${event.index} is committed`;
    case "truncated":
      return `truncates from ${event.from}`;
    case "reset":
      return `installs a snapshot at ${event.start.index}/${event.start.term}`;
    case "transfer_failed":
      return `aborts the transfer to ${event.to}`;
    case "forgot":
      return `has ${event.lastIndex} of ${event.acknowledged} that it acknowledged`;
    case "caught_up":
      return `has caught up to ${event.index}`;
    case "follower_forgot":
      return `learns that ${event.id} has ${event.lastIndex} of ${event.acknowledged}`;
    case "message_ignored":
      return `ignores a message from ${event.from}: ${event.reason}`;
    default:
      return unreachable(event);
  }
}

export function renderConfiguration(configuration: Configuration): string {
  const names = configuration.members.map(({ id, role }) =>
    role === "voter" ? id : `(${id})`
  );
  return names.length > 0 ? names.join(" ") : "nobody";
}

/** Formats an entry as "index/term:content", for example "3/2:x". */
export function renderEntry(entry: MemoryEntry): string {
  const content = entry.configuration === undefined
    ? entry.text || "noop"
    : `{${renderConfiguration(entry.configuration)}}`;
  return `${entry.index}/${entry.term}:${content}`;
}

function renderRaw(raw: Uint8Array): string {
  return renderEntry(parseRaw(raw));
}

export function renderPersist(
  persist: Persist<TextProposal>,
): string | undefined {
  const { hardState } = persist;
  if (hardState === undefined) return undefined;
  const vote = hardState.votedFor === undefined
    ? ""
    : ` vote ${hardState.votedFor}`;
  const doubt = hardState.memory === "doubtful" ? " in doubt" : "";
  return `writes term ${hardState.term}${vote}${doubt}`;
}
