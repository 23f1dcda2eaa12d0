/**
 * A sample of the state of each section, and what must become of it. The expected
 * outcomes are written here, independently of core/cluster/section_table.ts.
 */
import assert from "node:assert/strict";
import { encodeAccessCommand } from "../../../core/cluster/access/access_state.ts";
import { encodeLogoutCommand } from "../../../core/cluster/access/logouts.ts";
import {
  encodeAtomicCommand,
} from "../../../core/cluster/atomic_writes/commands.ts";
import { encodeCursorCommand } from "../../../core/cluster/cursors/cursor_commands.ts";
import {
  CURRENT_LEVEL,
} from "../../../core/cluster/features/feature_levels.ts";
import { createRaiseLevelCommand } from "../../../core/cluster/features/feature_state.ts";
import { encodeGroupCommand } from "../../../core/cluster/groups/consumer_group_codec.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { encodeSettingsChange } from "../../../core/cluster/named_settings.ts";
import { producerKey } from "../../../core/cluster/producers/producer_key.ts";
import { encodeQueueCommand } from "../../../core/cluster/queues/queue_commands.ts";
import { encodePauseCommand } from "../../../core/cluster/queues/queue_pauses.ts";
import type {
  Command,
  CommittedEntry,
} from "../../../core/cluster/replicated_state.ts";
import { encodeRestoreCommand } from "../../../core/cluster/restore_state.ts";
import * as tags from "../../../core/cluster/section_tags.ts";
import { Sections } from "../../../core/cluster/sections.ts";
import { encodeStorageCommand } from "../../../core/cluster/storage/storage_state.ts";
import { encodeBaseCommand } from "../../../core/cluster/streams/stream_bases.ts";
import { encodeTopicCommand } from "../../../core/cluster/topics/topic_commands.ts";
import { encodeTransactionCommand } from "../../../core/cluster/transactions/commands.ts";
import { PUBLISHER_ID } from "../../../core/cluster/producers/producer_ids.ts";
import type { LogId } from "../../../core/ids.ts";
import { committedEntry } from "../../support/committed_entry.ts";
import { grant, put, toSession, user } from "./access/entries.ts";

/** The log that every event keeps. */
export const KEPT = 2 as LogId;
/** The log that is deleted, or left out of a backup. */
export const GONE = 3 as LogId;
/** The log whose row is added after damage, or is lost. */
export const LATE = 4 as LogId;
const LOG_IDS = [KEPT, GONE, LATE];

/** A simulated release that supports a fictional level for each log. */
export const OPTIONS = { supported: getFutureLevel(LATE) };

/** A sequence of entries, and the state that results from it. */
export class History {
  readonly sections = new Sections(OPTIONS);
  readonly entries: CommittedEntry[] = [];

  constructor() {
    this.execute(createRaiseLevelCommand(CURRENT_LEVEL));
  }

  /** Creates the three logs, unless they exist. */
  createLogs(): void {
    if (this.sections.logs.size > 1) return;
    for (const id of LOG_IDS) {
      const command = {
        kind: "create",
        name: `log${id}`,
        createdBy: "",
        change: {},
      } as const;
      this.execute({ section: tags.LOGS, bytes: encodeLogCommand(command) });
    }
  }

  /** Executes a command, which must succeed. */
  execute(command: Command): void {
    const result = this.#apply({ command });
    assert.ok(result?.ok, JSON.stringify(result));
  }

  /** Appends two records of a producer, whose ID defaults to that of the log. */
  append(logId: LogId, producerId = BigInt(logId), sequence = 1): void {
    const baseOffset = this.sections.logs.nextOffset(logId)!;
    const marks = [{
      producerId,
      epoch: 0,
      sequence,
      relativeOffset: 0,
      count: 2,
    }];
    this.#apply({ logId, baseOffset, recordCount: 2, marks });
  }

  #apply(fields: Partial<CommittedEntry>) {
    this.entries.push(committedEntry(this.entries.length + 1, fields));
    return this.sections.apply(this.entries.at(-1)!);
  }
}

/** The row that a section stores for a log, and the events that it survives. */
export interface Sample {
  /** Adds the row. */
  add(history: History, logId: LogId): void;
  /** Reports whether the row exists. */
  has(sections: Sections, logId: LogId): boolean;
  /** Whether rows can be added only before the first log is created. */
  readonly needsUnusedCluster?: boolean;
  readonly survivesDeletion: boolean;
  /** Whether a partial backup has the row of "all" logs, the "selected" ones or "none". */
  readonly backedUp: "all" | "selected" | "none";
  readonly isRestored: boolean;
  readonly isAddedAfterDamage: boolean;
  /** Whether the row is correct after entries were lost. */
  readonly isCorrected: boolean;
  /** Appends the entries that are lost, after `add`. By default, those of `add` are lost. */
  lose?(history: History, logId: LogId): void;
  /** Appends the intact entries that follow the lost ones. */
  use?(history: History, logId: LogId): void;
}

/** The outcomes for a row that belongs to its log. */
const OF_LOG = {
  survivesDeletion: false,
  backedUp: "selected",
  isRestored: true,
  isAddedAfterDamage: false,
  isCorrected: false,
} as const;

/** The samples by tag. */
export const SAMPLES: Record<number, Sample> = {
  [tags.PRODUCERS]: {
    ...OF_LOG,
    survivesDeletion: true,
    isAddedAfterDamage: true,
    add: (history, id) => history.append(id),
    has: ({ producers }, id) =>
      producers.find(producerKey(id, BigInt(id))) !== undefined,
  },
  [tags.LOGS]: {
    ...OF_LOG,
    isAddedAfterDamage: true,
    add: (history, id) => history.append(id),
    has: ({ logs }, id) => logs.nextOffset(id) === 2,
  },
  [tags.CURSORS]: {
    ...OF_LOG,
    isCorrected: true,
    add: (history, logId) =>
      cursor(history, { kind: "put", logId, name: "c", offset: 0 }),
    has: ({ cursors }, logId) =>
      cursors.get({ logId, name: "c" }) !== undefined,
    use(history, logId) {
      const ref = { logId, name: "c" };
      const expectedEpoch = history.sections.cursors.get(ref)!.epoch;
      cursor(history, {
        kind: "acquire",
        ...ref,
        holder: "h",
        leaseMs: 1,
        expectedEpoch,
      });
    },
  },
  [tags.RESTORE]: {
    ...OF_LOG,
    needsUnusedCluster: true,
    survivesDeletion: true,
    backedUp: "all",
    isRestored: false,
    add: (history, id) =>
      restore(history, {
        kind: "part",
        backup: `${id}`,
        position: 0,
        bytes: Uint8Array.of(1),
      }),
    has: ({ restored }, id) => Number(restored.backup) >= id,
  },
  [tags.QUEUES]: {
    ...OF_LOG,
    isCorrected: true,
    add: openQueue,
    has: ({ queues }, logId) => queues.get({ logId, name: "q" }) !== undefined,
    use(history, logId) {
      const { epoch } = history.sections.queues.get({ logId, name: "q" })!;
      queue(history, { kind: "settle", logId, name: "q", epoch, outcomes: [] });
    },
  },
  [tags.FEATURE_LEVEL]: {
    ...OF_LOG,
    survivesDeletion: true,
    backedUp: "all",
    isAddedAfterDamage: true,
    isCorrected: true,
    add: (history, id) =>
      history.execute(createRaiseLevelCommand(getFutureLevel(id))),
    has: ({ features }, id) => features.level >= getFutureLevel(id).level,
  },
  [tags.STORAGE]: {
    ...OF_LOG,
    survivesDeletion: true,
    backedUp: "none",
    isRestored: false,
    isAddedAfterDamage: true,
    add(history, id) {
      const change = { archiveKeepMs: id * 1e9 };
      history.execute(encodeStorageCommand({ kind: "configure", change }));
    },
    has: ({ storage }, id) => storage.settings.archiveKeepMs >= id * 1e9,
  },
  [tags.TOPICS]: {
    ...OF_LOG,
    add(history, id) {
      const configs = new Map([["retention.ms", `${id}`]]);
      history.execute(
        encodeTopicCommand({
          kind: "configure",
          id,
          change: {},
          previousConfigs: new Map(),
          configs,
        }),
      );
    },
    has: ({ topics }, id) =>
      (topics.findByLog(id)?.topic.configs.size ?? 0) > 0,
  },
  [tags.CONSUMER_GROUPS]: {
    ...OF_LOG,
    add(history, logId) {
      const group = {
        id: `g${logId}`,
        cursorName: `kafka/g${logId}`,
        owner: "",
      };
      const commits = [{
        group,
        offsets: [{ logId, offset: 0, metadata: "" }],
      }];
      const bytes = encodeGroupCommand({ kind: "commit", commits });
      history.execute({ section: tags.CONSUMER_GROUPS, bytes });
    },
    has: ({ consumerGroups }, id) =>
      consumerGroups.get(`g${id}`)?.offsets.has(id) ?? false,
  },
  [tags.TRANSACTIONS]: {
    ...OF_LOG,
    isCorrected: true,
    add(history, id) {
      writeTransaction(history, id);
      transact(history, id, { kind: "end", outcome: "aborted" });
    },
    has: ({ transactions }, id) => transactions.listAborted(id).length === 1,
    lose: (history, id) => transact(history, id, { kind: "add", logIds: [id] }),
    use(history, id) {
      // Without the lost command, these records would count as aborted.
      history.append(id, 99n);
      history.append(id, BigInt(id), 2);
    },
  },
  [tags.ATOMIC_WRITES]: {
    ...OF_LOG,
    isCorrected: true,
    add: writeAtomically,
    has: ({ atomicWrites }, id) => atomicWrites.listParts(id).length > 0,
    lose(history, id) {
      const [part] = history.sections.atomicWrites.listParts(id);
      history.append(id, PUBLISHER_ID, part!.id);
    },
  },
  [tags.IDEMPOTENCY_KEYS]: {
    ...OF_LOG,
    survivesDeletion: true,
    add: writeAtomically,
    has: ({ idempotencyKeys }, id) =>
      idempotencyKeys.find(getKey(id).digest) !== undefined,
  },
  [tags.QUEUE_PAUSES]: {
    ...OF_LOG,
    add(history, logId) {
      openQueue(history, logId);
      history.execute(
        encodePauseCommand({ kind: "pause", logId, name: "q", scope: "log" }),
      );
    },
    has: ({ queues }, logId) => queues.pauses.has({ logId, name: "q" }),
  },
  [tags.JOB_STORES]: {
    ...OF_LOG,
    isCorrected: true,
    add(history, logId) {
      history.append(logId);
      const ref = { logId, name: "q" };
      queue(history, { kind: "open", ...ref, offset: 1, createdBy: "" });
    },
    // An inferred queue begins at offset 0, so only `use` gives it a row.
    has({ queues }, logId) {
      const store = queues.get({ logId, name: "q" })?.store;
      return store?.startOffset === 1 || store?.assignedEnd === 2;
    },
    use(history, logId) {
      const ref = { logId, name: "q" };
      const { epoch } = history.sections.queues.get(ref)!;
      queue(history, { kind: "reserve", ...ref, epoch, endOffset: 2 });
    },
  },
  [tags.NAMED_SETTINGS]: {
    ...OF_LOG,
    add(history, logId) {
      openQueue(history, logId);
      const settings = new Map([["runningMax", "1"]]);
      history.execute(encodeSettingsChange({ logId, name: "q", settings }));
    },
    has: ({ namedSettings }, logId) =>
      namedSettings.get({ logId, name: "q" }) !== undefined,
  },
  [tags.IDLE_TRANSACTIONAL_IDS]: {
    ...OF_LOG,
    survivesDeletion: true,
    backedUp: "all",
    isCorrected: true,
    add(history, id) {
      initProducer(history, id);
      const ids = [{ id: `t${id}`, producerId: BigInt(id), epoch: 0 }];
      history.execute(encodeTransactionCommand({ kind: "compact", ids }));
    },
    has: ({ transactions }, id) =>
      [...transactions.compacted.values(), ...transactions.recent]
        .some((known) => known.id === `t${id}` && known.epoch === 0),
    lose: initProducer,
    use: (history, id) =>
      transact(history, id, { kind: "add", logIds: [id], epoch: 1 }),
  },
  [tags.FINISHED_PRODUCERS]: {
    ...OF_LOG,
    survivesDeletion: true,
    backedUp: "none",
    add(history, id) {
      writeTransaction(history, id);
      transact(history, id, { kind: "end", outcome: "committed" });
    },
    has: ({ producers }, id) =>
      producers.finished.get(producerKey(id, BigInt(id))) !== undefined,
  },
  [tags.ACCESS]: {
    ...OF_LOG,
    survivesDeletion: true,
    backedUp: "none",
    isCorrected: true,
    add(history, id) {
      const { revision } = history.sections.access;
      const changes = put(user(`u${id}`), grant(`u${id}`, `log${id}`));
      history.execute(encodeAccessCommand({ revision, changes }));
    },
    has: ({ access }, id) => [...access.listOf("user", `u${id}`)].length > 0,
  },
  [tags.LOGOUTS]: {
    ...OF_LOG,
    survivesDeletion: true,
    backedUp: "none",
    isAddedAfterDamage: true,
    isCorrected: true,
    add: (history, id) => history.execute(encodeLogoutCommand(toSession(id))),
    has: ({ access }, id) => access.logouts.hasEnded(toSession(id)),
  },
  [tags.STREAM_BASES]: {
    ...OF_LOG,
    survivesDeletion: true,
    add(history, logId) {
      history.append(logId);
      const state = Uint8Array.of(1);
      history.execute(
        encodeBaseCommand({ kind: "save", logId, startOffset: 1, state }),
      );
    },
    has: ({ streamBases }, id) =>
      [...streamBases.values()].some(({ logId }) => logId === id),
  },
};

/** Executes a command of the restore section. */
export function restore(history: History, command): void {
  history.execute({
    section: tags.RESTORE,
    bytes: encodeRestoreCommand(command),
  });
}

/** Opens a Kafka transaction, and appends its records to a log. */
export function writeTransaction(history: History, logId: LogId): void {
  initProducer(history, logId);
  transact(history, logId, { kind: "add", logIds: [logId] });
  history.append(logId);
}

function getFutureLevel(logId: LogId) {
  return { level: 100 + logId, version: "9.0.0" };
}

function cursor(history: History, command): void {
  history.execute({
    section: tags.CURSORS,
    bytes: encodeCursorCommand(command),
  });
}

function queue(history: History, command): void {
  history.execute({ section: tags.QUEUES, bytes: encodeQueueCommand(command) });
}

function openQueue(history: History, logId: LogId): void {
  queue(history, { kind: "open", logId, name: "q", offset: 0, createdBy: "" });
}

function initProducer(history: History, logId: LogId): void {
  const newProducerId = BigInt(logId);
  transact(history, logId, {
    kind: "init",
    owner: "",
    timeoutMs: 60_000,
    newProducerId,
  });
}

function transact(history: History, logId: LogId, fields): void {
  const producer = { id: `t${logId}`, producerId: BigInt(logId), epoch: 0 };
  history.execute(encodeTransactionCommand({ ...producer, ...fields }));
}

function getKey(logId: LogId) {
  return {
    logId,
    digest: `k${logId}`,
    targets: 0,
    owner: 0,
    ttlMs: 86_400_000,
  };
}

function writeAtomically(history: History, logId: LogId): void {
  const bytes = encodeAtomicCommand({
    kind: "write",
    producerId: BigInt(logId),
    sequence: 1,
    checksum: 0,
    appends: [{ position: 0, logId, count: 2, records: new Uint8Array(4) }],
    commits: [],
    jobs: [],
    idempotencyKey: getKey(logId),
  });
  history.execute({ section: tags.ATOMIC_WRITES, bytes });
}
