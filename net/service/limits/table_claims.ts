/** Determines which entries a change would add to the shared tables. */
import type { GroupIdentity } from "../../../core/cluster/groups/consumer_group_types.ts";
import {
  type CursorRef,
  decodeCursorCommand,
} from "../../../core/cluster/cursors/cursor_commands.ts";
import { isLedgerName } from "../../../core/cluster/logs/ledger_names.ts";
import { tryDecodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { decodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import type { Command } from "../../../core/cluster/replicated_state.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import type { CommandTable } from "../../../core/cluster/tables.ts";
import {
  type TopicCommand,
  tryDecodeTopicCommand,
} from "../../../core/cluster/topics/topic_commands.ts";
import type { LogId } from "../../../core/ids.ts";
import { quoteName } from "../../../core/names.ts";
import {
  CURSORS,
  LOGS,
  QUEUES,
  TOPICS,
} from "../../../core/cluster/section_tags.ts";
import {
  describeLogQueue,
  describeReader,
} from "../../../core/cluster/logs/log_descriptions.ts";

/** A request for new entries of one table. */
export interface Claim {
  readonly table: CommandTable;
  /** The subject to which the entries are charged. */
  readonly subject: string;
  readonly count: number;
  /** The identity of the entries. Concurrent claims with one key count once. */
  readonly key: string;
  /** The operation as it appears in an error, such as `create topic "orders"`. */
  readonly action: string;
}

type State = Pick<
  Sections,
  "logs" | "topics" | "cursors" | "queues" | "consumerGroups"
>;

/**
 * Returns the claims of a command. A command for consumer groups has none, because
 * it combines the requests of several subjects; see `findGroupClaims`.
 */
export function findClaims(state: State, command: Command): Claim[] {
  switch (command.section) {
    case LOGS:
      return findLogClaims(state, command);
    case TOPICS:
      return findTopicClaims(state, tryDecodeTopicCommand(command));
    case CURSORS: {
      const decoded = decodeCursorCommand(command.bytes);
      if (decoded.kind !== "put" || state.cursors.get(decoded)) return [];
      const action = `create ${describeReader(decoded.name)}`;
      const subject = decoded.createdBy ?? "";
      const key = toKey(decoded);
      return [{ table: "cursors", subject, count: 1, key, action }];
    }
    case QUEUES:
      return findQueueClaims(state, command);
    default:
      return [];
  }
}

/** Returns the claims of storing a consumer group with offsets in the given logs. */
export function findGroupClaims(
  { consumerGroups, cursors }: State,
  { id, cursorName: name, owner: subject }: GroupIdentity,
  logIds: readonly LogId[] = [],
): Claim[] {
  const claims: Claim[] = [];
  if (consumerGroups.get(id) === undefined) {
    const action = `create consumer group ${quoteName(id)}`;
    claims.push({ table: "groups", subject, count: 1, key: name, action });
  }
  const added = logIds.filter((logId) => !cursors.get({ logId, name }));
  if (added.length > 0) {
    const action = `commit for consumer group ${quoteName(id)}`;
    const [count, key] = [added.length, `${added.join()} ${name}`];
    claims.push({ table: "cursors", subject, count, key, action });
  }
  return claims;
}

function findLogClaims({ logs }: State, command: Command): Claim[] {
  const decoded = tryDecodeLogCommand(command);
  if (decoded?.kind !== "create") return [];
  const { name, createdBy: subject } = decoded;
  if (logs.findId(name) !== undefined || isLedgerName(name)) return [];
  const action = `create topic ${quoteName(name)}`;
  return [{ table: "logs", subject, count: 1, key: `${name} 1`, action }];
}

/** Returns the claims of a decoded topic command. */
export function findTopicClaims(
  { logs }: State,
  decoded: TopicCommand | undefined,
): Claim[] {
  if (decoded?.kind !== "create" && decoded?.kind !== "grow") return [];
  const { kind, createdBy: subject, partitionCount } = decoded;
  if (kind === "create" && logs.findId(decoded.name) !== undefined) return [];
  const name = kind === "create" ? decoded.name : logs.name(decoded.id);
  const count = partitionCount - (kind === "grow" ? decoded.previousCount : 0);
  if (name === undefined || count <= 0) return [];
  const key = `${name} ${partitionCount}`;
  const action = `${kind} topic ${quoteName(name)}`;
  return [{ table: "logs", subject, count, key, action }];
}

function findQueueClaims(state: State, { bytes }: Command): Claim[] {
  const decoded = decodeQueueCommand(bytes);
  if (decoded.kind !== "open" || state.queues.get(decoded)) return [];
  const cursor = state.cursors.get(decoded);
  const claim: Claim = {
    table: "queues",
    subject: (cursor ?? decoded).createdBy,
    count: 1,
    key: toKey(decoded),
    action: `create ${describeLogQueue(state, decoded)}`,
  };
  return cursor ? [claim] : [claim, { ...claim, table: "cursors" }];
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}
