/**
 * Declares the sections of the replicated state and their life cycles
 * (life_cycle.ts). The hooks of an event run in the order of this table.
 */
import { EMPTY_BYTES } from "../bytes/bytes.ts";
import type { LogId } from "../ids.ts";
import { AccessState } from "./access/access_state.ts";
import { Logouts } from "./access/logouts.ts";
import type { SectionDefinition } from "./life_cycle.ts";
import { findDeletedOrRenamedLog } from "./logs/log_commands.ts";
import { CursorInference } from "./lost_effects/cursor_inference.ts";
import { TransactionInference } from "./lost_effects/transaction_inference.ts";
import * as tags from "./section_tags.ts";
import type { SectionSet } from "./section_set.ts";

/** The sections whose commands can delete cursors, and thereby queues. */
const CURSOR_DELETERS = [tags.CURSORS, tags.LOGS, tags.TOPICS];
const REPLACED = { isReplaced: true };
const FROZEN = { frozen: "a command depends on the earlier ones" };

/** The built-in sections. */
export const SECTIONS: readonly SectionDefinition[] = [
  // First, because the hooks of other sections read the rules of the level.
  {
    tag: tags.FEATURE_LEVEL,
    state: ({ features }) => features,
    deletion: { unaffected: "the level belongs to the cluster" },
    backup: ({ features }) => features.resetLabels(),
    restore: {
      isReplaced: true,
      finish: ({ features }, { previousLevel }) =>
        features.raiseTo(previousLevel),
    },
    damage: {
      execute: ({ features }, { bytes }, entry) =>
        features.execute(bytes, entry),
    },
    loss: { corrected: "the base takes the level that this node had applied" },
  },
  {
    tag: tags.ACCESS,
    state: ({ access }) => access,
    deletion: { unaffected: "grants refer to names, which can be used again" },
    backup({ access }, { isPartial }) {
      if (isPartial) access.adopt(new AccessState());
    },
    // A cluster that has users or grants of its own keeps them.
    restore: { isReplaced: ({ access }) => access.revision === 0 },
    damage: FROZEN,
    loss: {
      // The base may be ahead, because commands for earlier revisions have no effect.
      preserve(base, { applied: { access } }) {
        if (access.revision >= base.access.revision) base.access.adopt(access);
      },
    },
  },
  {
    tag: tags.LOGOUTS,
    state: ({ access }) => access.logouts,
    deletion: { unaffected: "it refers to no log" },
    backup({ access }, { isPartial }) {
      if (isPartial) access.logouts.adopt(new Logouts());
    },
    restore: { isReplaced: ({ access }) => access.logouts.isEmpty },
    damage: {
      execute: ({ access }, { bytes }, entry) =>
        access.logouts.execute(bytes, entry),
    },
    loss: {
      preserve: (base, { applied }) =>
        base.access.logouts.adopt(applied.access.logouts),
    },
  },
  {
    tag: tags.LOGS,
    state: ({ logs }) => logs,
    deletion: {
      unaffected: "the command removes the log before the hooks run",
    },
    backup: ({ logs }, { isKept }) => logs.retainLogs(isKept),
    restore: REPLACED,
    damage: {
      appliesEntries: true,
      execute: ({ logs }, command) => logs.executeDespiteDamage(command),
    },
    loss: {
      tolerated: "later entries show the offsets and IDs that were used",
    },
  },
  {
    tag: tags.TOPICS,
    state: ({ topics }) => topics,
    deletion: ({ topics }, ids) => ids.forEach((id) => topics.logReleased(id)),
    backup: ({ topics }, { isKept }) => topics.retainLogs(isKept),
    restore: REPLACED,
    damage: {
      execute: ({ topics }, command) => topics.executeDespiteDamage(command),
    },
    loss: {
      tolerated: "a log that no stored topic lists is a topic of its own",
    },
    afterCommand({ topics, rules }, { command, result, entry }) {
      const id = result.ok ? findDeletedOrRenamedLog(command) : undefined;
      if (id === undefined) return;
      topics.logReleased(id);
      if (rules.recordsDeletions) topics.recordDeletion(entry.appendTimeMs);
    },
  },
  // Before the cursors, because a backup selects groups by their offsets.
  {
    tag: tags.CONSUMER_GROUPS,
    state: ({ consumerGroups }) => consumerGroups,
    deletion: { handledBy: tags.CURSORS },
    backup: ({ consumerGroups }, { isKept }) =>
      consumerGroups.retainLogs(isKept),
    restore: {
      isReplaced: true,
      finish: ({ consumerGroups }) => consumerGroups.prepareRestore(),
    },
    damage: FROZEN,
    loss: {
      tolerated: "members join again, and resume from an earlier commit",
    },
  },
  {
    tag: tags.CURSORS,
    state: ({ cursors }) => cursors,
    deletion: ({ cursors }, ids) => cursors.deleteByLogs(ids),
    backup: ({ cursors }, { isKept }) => cursors.retainLogs(isKept),
    restore: REPLACED,
    damage: FROZEN,
    loss: {
      infer: ({ evidence, range, cursors }) =>
        new CursorInference(evidence, range, cursors),
    },
  },
  // After the cursors, because a queue ends with its cursor.
  {
    tag: tags.QUEUES,
    state: ({ queues }) => queues,
    deletion: ({ queues }) => queues.removeOrphaned(),
    backup: ({ queues }) => queues.prepareBackup(),
    restore: REPLACED,
    damage: FROZEN,
    loss: { handledBy: tags.CURSORS },
    afterCommand({ queues }, { command }) {
      if (CURSOR_DELETERS.includes(command.section)) queues.removeOrphaned();
    },
  },
  {
    tag: tags.QUEUE_PAUSES,
    state: ({ queues }) => queues.pauses,
    deletion: { handledBy: tags.QUEUES },
    backup: { handledBy: tags.QUEUES },
    // A stored backup may have rows for queues that it omits.
    restore: {
      isReplaced: true,
      finish: ({ queues }) => queues.pauses.removeOrphaned(),
    },
    damage: FROZEN,
    loss: { tolerated: "an operator can pause or resume the queue again" },
  },
  {
    tag: tags.JOB_STORES,
    state: ({ queues }) => queues.stores,
    deletion: { handledBy: tags.QUEUES },
    backup: { handledBy: tags.QUEUES },
    restore: REPLACED,
    damage: FROZEN,
    loss: { handledBy: tags.CURSORS },
  },
  // After the cursors, because the limits of a queue end with its cursors.
  {
    tag: tags.NAMED_SETTINGS,
    state: ({ namedSettings }) => namedSettings,
    deletion: ({ namedSettings }) => namedSettings.removeOrphaned(),
    backup: ({ namedSettings }) => namedSettings.removeOrphaned(),
    // A stored backup may have rows for cursors that it omits.
    restore: {
      isReplaced: true,
      finish: ({ namedSettings }) => namedSettings.removeOrphaned(),
    },
    damage: FROZEN,
    loss: { tolerated: "an operator can change the settings again" },
    afterCommand({ namedSettings }, { command }) {
      if (!CURSOR_DELETERS.includes(command.section)) return;
      namedSettings.removeOrphaned();
    },
  },
  {
    tag: tags.TRANSACTIONS,
    state: ({ transactions }) => transactions,
    deletion: ({ transactions }, ids) =>
      ids.forEach((id) => transactions.logDeleted(id)),
    backup: ({ transactions }, { isKept }) => transactions.retainLogs(isKept),
    restore: {
      isReplaced: true,
      finish: (sections) =>
        sections.transactions.retainLogs(existsIn(sections)),
    },
    damage: FROZEN,
    loss: {
      infer: ({ evidence, range }) => new TransactionInference(evidence, range),
    },
  },
  {
    tag: tags.IDLE_TRANSACTIONAL_IDS,
    state: ({ transactions }) => transactions.idleSection,
    deletion: { unaffected: "an idle ID refers to no log" },
    backup: { handledBy: tags.TRANSACTIONS },
    restore: REPLACED,
    damage: FROZEN,
    loss: { handledBy: tags.TRANSACTIONS },
  },
  // After the transactions, whose abort in a backup finishes their producers.
  {
    tag: tags.PRODUCERS,
    state: ({ producers }) => producers,
    deletion: {
      unaffected: "log IDs are not reused, and idle producers are evicted",
    },
    backup: ({ producers }, { isKept }) => producers.retainLogs(isKept),
    restore: REPLACED,
    damage: { appliesEntries: true },
    loss: { tolerated: "it loses only the requests whose records are lost" },
  },
  {
    tag: tags.FINISHED_PRODUCERS,
    state: ({ producers }) => producers.finished,
    deletion: {
      unaffected: "log IDs are not reused, and old histories are evicted",
    },
    backup: { handledBy: tags.PRODUCERS },
    restore: REPLACED,
    // Applying the records of a producer moves its history out of this section.
    damage: { appliesEntries: true },
    loss: { tolerated: "a missing history cannot cause a duplicate" },
  },
  {
    tag: tags.ATOMIC_WRITES,
    state: ({ atomicWrites }) => atomicWrites,
    deletion: ({ atomicWrites }, ids) =>
      ids.forEach((id) => atomicWrites.logDeleted(id)),
    backup: ({ atomicWrites }, { isKept }) => atomicWrites.retainLogs(isKept),
    restore: REPLACED,
    damage: FROZEN,
    loss: {
      skip({ atomicWrites }, { hasLostRecords }) {
        // Parts precede all other records, so the lost records were their publication.
        for (const logId of atomicWrites.listLogs().filter(hasLostRecords)) {
          atomicWrites.dropPartsBefore(logId, Infinity);
        }
      },
    },
  },
  {
    tag: tags.IDEMPOTENCY_KEYS,
    state: ({ idempotencyKeys }) => idempotencyKeys,
    deletion: {
      unaffected:
        "a write may have other logs, so its key stays until it expires",
    },
    backup: ({ idempotencyKeys }, { isKept }) =>
      idempotencyKeys.retainLogs(isKept),
    restore: {
      isReplaced: true,
      finish: (sections) =>
        sections.idempotencyKeys.retainLogs(existsIn(sections)),
    },
    damage: FROZEN,
    loss: { tolerated: "only a retry of a lost write can be applied again" },
  },
  {
    tag: tags.STREAM_BASES,
    state: ({ streamBases }) => streamBases,
    deletion: {
      unaffected: "an unused base is ignored until the leader releases it",
    },
    backup: ({ streamBases }, { isKept }) => streamBases.retainLogs(isKept),
    restore: REPLACED,
    damage: FROZEN,
    loss: { tolerated: "a base lists only the producers of trimmed records" },
  },
  {
    tag: tags.STORAGE,
    state: ({ storage }) => storage,
    deletion: { unaffected: "the manifest lists the packs of each log" },
    backup: ({ storage }) => storage.reset(EMPTY_BYTES),
    restore: {
      isReplaced: false,
      finish({ storage, rules }, { index }) {
        if (rules.marksRestores) storage.markReset(index);
      },
    },
    damage: {
      execute: ({ storage }, { bytes }, entry) => storage.execute(bytes, entry),
    },
    loss: { tolerated: "a later manifest or setting replaces a lost one" },
  },
  {
    tag: tags.RESTORE,
    state: ({ restored }) => restored,
    deletion: { unaffected: "it refers to no log" },
    backup: {
      unaffected: "a restore reads only its highest epoch",
    },
    restore: { isReplaced: false },
    damage: FROZEN,
    loss: {
      tolerated: "a later step of the restore fails, or can be repeated",
    },
  },
];

function existsIn({ logs }: SectionSet): (logId: LogId) => boolean {
  return (logId) => logs.name(logId) !== undefined;
}
