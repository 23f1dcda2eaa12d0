/**
 * Finds, creates and reconfigures the queue that a request names. It runs on
 * the leader.
 */
import { ByteReader } from "../../../../core/bytes/byte_codec.ts";
import type { CursorRef } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { isCompacted } from "../../../../core/cluster/logs/compaction_settings.ts";
import { formatGapsConflict } from "../../../../core/cluster/topics/compaction_rules.ts";
import {
  encodeQueueCommand,
  type QueueSettings,
} from "../../../../core/cluster/queues/queue_commands.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { capitalize } from "../../../../core/text/vocabulary.ts";
import type { Call } from "../../types.ts";
import {
  cursorRef,
  type OpenedLog,
  resolvePosition,
  searchPosition,
} from "../../cursors/open_cursor.ts";
import type { Plain } from "../../../rpc/types.ts";
import type { QueueOptions as QueueOptionsMessage } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import {
  authorizeNewQueue,
  authorizeOpenQueue,
  findTopicQueueOwner,
} from "../../cursors/cursor_access.ts";
import { checkNotGroupCursor } from "../../kafka/consumer_groups/native_access.ts";
import { requireRestoredOrRestorer } from "../../logs/restore_gate.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { beginQueue } from "../../revived_letters.ts";
import { finishReplacements } from "../outcomes/replacements.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import { EarlierReplacements } from "./earlier_replacements.ts";
import { isPrivateAfterOpen } from "./private_queues.ts";
import { executeCommand } from "../../replica.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";
import {
  describeLog,
  describeLogQueue,
  describeReader,
} from "../../../../core/cluster/logs/log_descriptions.ts";

/** The names of a queue's settings in requests. */
const SETTING_NAMES = {
  attemptsMax: "attempts_max",
  retryMs: "retry_ms",
  isByKey: "by_key",
} as const;

/** The name and the settings of a queue, as specified in a request. */
export type QueueOptions = Plain<QueueOptionsMessage>;

/** Returns the state of an existing queue. Throws `not_found`. */
export function findQueue(
  raftGroup: RaftGroup,
  openedLog: OpenedLog,
  name: string,
): QueueState {
  const state = raftGroup.replica.queues.get(cursorRef(openedLog, name));
  if (state !== undefined) return state;
  throw new ProglogError(
    "not_found",
    `There is no ${
      describeLogQueue(raftGroup.replica, cursorRef(openedLog, name))
    }`,
    { details: { log: openedLog.name, queue: name } },
  );
}

/** Returns the options of a request. Throws `invalid_argument` if it has none. */
export function requireOptions(
  request: { readonly options?: QueueOptions | undefined } | undefined,
): QueueOptions {
  if (request?.options !== undefined) return request.options;
  throw new ProglogError(
    "invalid_argument",
    "The request does not name a queue",
  );
}

/**
 * Opens a queue, after creating it or changing its settings to match the
 * options. If it returns `Cold`, it has changed nothing.
 */
export async function openQueue(
  raftGroup: RaftGroup,
  openedLog: OpenedLog,
  { options, call, purpose = "use", isImport = false }: {
    readonly options: QueueOptions;
    readonly call: Call;
    /** Whether the caller will "use" the queue to take jobs, or only needs to "find" it. */
    readonly purpose?: "find" | "use";
    /** Whether the caller imports progress, so that the queue's dead jobs stay dead. */
    readonly isImport?: boolean;
  },
): Promise<LeaderQueue | Cold> {
  const { replica, consumers } = raftGroup;
  if (isCompacted(openedLog.state)) {
    const message = formatGapsConflict(
      "a queue",
      describeLog(raftGroup.replica, openedLog.name),
    );
    throw new ProglogError("invalid_argument", message);
  }
  const ref = cursorRef(openedLog, options.queue);
  requireRestoredOrRestorer(raftGroup, call, ref.logId);
  const search = replica.queues.get(ref) === undefined
    ? searchPosition(raftGroup, call, { ...options, log: openedLog.name })
    : undefined;
  const position = search === undefined ? options : await search;
  await finishReplacements(raftGroup, ref.logId);
  const replacements = replica.queues.get(ref) === undefined
    ? await scanReplacements(raftGroup, { openedLog, ref, position, call })
    : undefined;
  const release = consumers.leases.pendingRelease(ref);
  if (release !== undefined) await release;
  const activate = async (state: QueueState): Promise<LeaderQueue> => {
    const queue = consumers.queues.open(state);
    await replacements?.cancel(queue);
    return queue;
  };
  const existing = replica.queues.get(ref);
  const isPrivate = isPrivateAfterOpen(raftGroup, call.peer, ref);
  const settings = parseSettings(options);
  const changes = existing === undefined
    ? []
    : changedSettings(existing, settings);
  if (existing === undefined) {
    checkNotGroupCursor(raftGroup, ref);
    authorizeNewQueue(raftGroup, call.peer, ref);
    checkCursorNotLeased(raftGroup, ref);
  } else {
    const differences = changes.map((name) =>
      `${SETTING_NAMES[name]} is ${existing[name]}, not ${settings[name]}`
    );
    authorizeOpening(raftGroup, call, { cursor: ref, purpose, differences });
    if (changes.length === 0 && isPrivate === existing.isPrivate) {
      return await activate(existing);
    }
  }
  const offset = existing === undefined
    ? resolvePosition(openedLog, position)
    : 0;
  if (isCold(offset)) return offset;
  const open = () =>
    executeCommand(replica, {
      section: QUEUES,
      bytes: encodeQueueCommand({
        kind: "open",
        ...ref,
        ...settings,
        isPrivate,
        offset,
        createdBy: findTopicQueueOwner(raftGroup, ref) ?? call.peer.subject ??
          "",
      }),
    });
  // A cursor that becomes a queue keeps its offset.
  const start = { ...ref, offset: replica.cursors.get(ref)?.offset ?? offset };
  const response = existing === undefined && !isImport
    ? await beginQueue(raftGroup, start, open)
    : await open();
  if (changes.includes("isByKey")) consumers.queues.restart(ref);
  const state = findQueue(raftGroup, openedLog, options.queue);
  const epoch = new ByteReader(response, "an epoch").varint();
  if (state.epoch === epoch) return await activate(state);
  throw new ProglogError(
    "unavailable",
    `${
      capitalize(describeLogQueue(raftGroup.replica, ref))
    } was reset during the request`,
  );
}

/** Throws `permission_denied` unless a caller may open a queue, and change what differs. */
function authorizeOpening(
  raftGroup: RaftGroup,
  { peer }: Call,
  { cursor, purpose, differences }: {
    readonly cursor: CursorRef;
    readonly purpose: "find" | "use";
    readonly differences: readonly string[];
  },
): void {
  const isChange = differences.length > 0;
  try {
    authorizeOpenQueue(raftGroup, peer, {
      cursor,
      purpose: isChange ? "manage" : purpose,
    });
  } catch (cause) {
    if (!isChange || !isProglogError(cause, "permission_denied")) {
      throw cause;
    }
    throw new ProglogError(
      "permission_denied",
      `The options would change ${
        describeLogQueue(raftGroup.replica, cursor)
      }, whose ${
        differences.join(", and ")
      }. Omit or correct them. ${cause.message}`,
      { details: cause.details, cause },
    );
  }
}

/** Finds the replaced jobs that a new queue would run. */
async function scanReplacements(
  raftGroup: RaftGroup,
  { openedLog, ref, position, call }: {
    readonly openedLog: OpenedLog;
    readonly ref: CursorRef;
    readonly position: Parameters<typeof resolvePosition>[1];
    readonly call: Call;
  },
): Promise<EarlierReplacements> {
  const start = raftGroup.replica.cursors.get(ref)?.offset ??
    resolvePosition(openedLog, position);
  const replacements = new EarlierReplacements(
    raftGroup,
    ref.logId,
    isCold(start) ? 0 : start,
  );
  await replacements.scan(call.signal);
  return replacements;
}

/** Returns the settings that a request specifies. Throws `invalid_argument`. */
export function parseSettings(
  { attemptsMax, retryMs, byKey }: QueueOptions,
): Partial<QueueSettings> {
  if (attemptsMax === 0) {
    throw new ProglogError(
      "invalid_argument",
      "Invalid attempts_max 0: it must be at least 1",
    );
  }
  return {
    ...(attemptsMax !== undefined && { attemptsMax }),
    ...(retryMs !== undefined && { retryMs }),
    ...(byKey !== undefined && { isByKey: byKey }),
  };
}

/** Returns the names of the requested settings that differ from the existing ones. */
export function changedSettings(
  existing: QueueSettings,
  requested: Partial<QueueSettings>,
): (keyof QueueSettings)[] {
  const names = ["attemptsMax", "retryMs", "isByKey"] as const;
  return names.filter((name) =>
    requested[name] !== undefined && requested[name] !== existing[name]
  );
}

/** Throws `conflict` if a reader holds the cursor that would become a queue. */
export function checkCursorNotLeased(
  raftGroup: RaftGroup,
  { logId, name }: CursorRef,
): void {
  const cursor = raftGroup.replica.cursors.get({ logId, name });
  const holder = cursor?.holder ?? "";
  if (holder !== "") {
    throw new ProglogError(
      "conflict",
      `Cannot make ${describeReader(name)} a queue: ${holder} reads from it`,
      { details: { cursor: name, holder } },
    );
  }
}
