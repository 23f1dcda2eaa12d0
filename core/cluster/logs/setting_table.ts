/**
 * The table of log settings and reserved labels: the values of each, who may set
 * it, its names in the client, the CLI and Kafka, and which new logs inherit it.
 * The code that applies a setting is elsewhere. Label names and formats are
 * permanent, because they are stored in log entries.
 */
import { isFieldValue } from "../../text/field_text.ts";
import { DAY_MS } from "../../timing/time.ts";

/** A new log that takes its settings from an existing one. */
export type Heir = "copy" | "restore" | "partition";

/** The valid values of a label. */
export interface LabelFormat<Value = unknown> {
  /** The valid values, worded to follow "use". */
  readonly expected: string;
  /** Parses a value. Returns undefined if it is invalid. */
  parse(text: string): Value | undefined;
}

/** The columns that every row has. */
interface Row {
  /**
   * The permission that a change needs. "internal" marks a label of the default
   * log that only agents write. On other logs, it counts as "admin". The label
   * limits do not apply to it, so a new such row changes how entries
   * replay (core/migration).
   */
  readonly permission: "produce" | "admin" | "internal";
  /**
   * The new logs that get the value unchanged. Replicas compute the settings of a
   * new partition, so adding "partition" to a row changes how entries replay.
   */
  readonly inheritedBy: readonly Heir[];
  /** The topic configuration that Kafka clients use for the setting. */
  readonly kafkaKey?: string;
}

/** A retention limit. It is a field of `LogSettings` with the name of its row. */
interface RetentionRow extends Row {
  readonly type: "retention";
  /** The name of the setting in messages. */
  readonly noun: string;
  readonly kafkaKey: string;
}

/** The columns of a setting that is stored in a label. */
interface LabelColumns extends Row {
  readonly label: string;
  readonly format: LabelFormat;
  /**
   * The effect of an invalid value, for a label that released versions accept
   * with any value. The leader then warns about the value instead of rejecting it.
   */
  readonly effectIfInvalid?: string;
}

/** A label, or a family of labels whose names start with `label`. */
interface LabelRow extends LabelColumns {
  readonly type: "label" | "prefix";
}

/**
 * A duration for which compaction keeps records, so that a higher value keeps
 * more. The message `Compaction` of the API has a field with the name of its row.
 */
interface CompactionDurationRow extends LabelColumns {
  readonly type: "compaction_duration";
  readonly format: LabelFormat<number>;
  readonly defaultMs: number;
  /** The name of the setting in messages. */
  readonly noun: string;
  /** The field in the TypeScript client. The CLI's JSON has it in snake case. */
  readonly clientField: string;
  /** The option of `proglog topics create` and `proglog topics set`. */
  readonly flag: string;
  readonly help: string;
  readonly kafkaKey: string;
}

/** The definition of a setting that is stored in a label. */
export type LabelSetting = LabelRow | CompactionDurationRow;

/** The format of a label that holds an offset or a count. */
export const WHOLE_NUMBER: LabelFormat<number> = wholeNumber("a whole number");

const ALL_HEIRS = ["copy", "restore", "partition"] as const;

const TEXT: LabelFormat<string> = { expected: "text", parse: (text) => text };
const MILLISECONDS = wholeNumber("a whole number of milliseconds");
const EPOCH_MS = anyNumber("a number of milliseconds since the Unix epoch");
const IGNORED = "it is ignored";

/** All log settings and reserved labels. Any other label belongs to the user. */
export const LOG_SETTINGS = {
  retentionBytes: {
    type: "retention",
    noun: "size limit",
    kafkaKey: "retention.bytes",
    permission: "admin",
    inheritedBy: ["restore", "partition"],
  },
  retentionMs: {
    type: "retention",
    noun: "age limit",
    kafkaKey: "retention.ms",
    permission: "admin",
    inheritedBy: ["restore", "partition"],
  },

  /**
   * "on", or "off" for a log that is not compacted but may have gaps, from earlier
   * compaction or from aborted transactions. The label must never be removed.
   */
  compactionMode: {
    type: "label",
    label: "proglog.compact",
    format: matching(/^(on|off)$/, '"on" or "off"'),
    kafkaKey: "cleanup.policy",
    permission: "admin",
    inheritedBy: ALL_HEIRS,
  },
  /** The minimum time for which a tombstone is kept after it was first compacted. */
  tombstoneAgeMs: {
    type: "compaction_duration",
    label: "proglog.tombstone-age-ms",
    format: MILLISECONDS,
    defaultMs: DAY_MS,
    noun: "tombstone age",
    clientField: "tombstoneAgeMs",
    flag: "--tombstone-age",
    help: "minimum time for which compaction keeps a tombstone (initially 24h)",
    kafkaKey: "delete.retention.ms",
    permission: "admin",
    inheritedBy: ALL_HEIRS,
  },
  /** The minimum age of a record before it is compacted. */
  lagMs: {
    type: "compaction_duration",
    label: "proglog.compact-lag-ms",
    format: MILLISECONDS,
    defaultMs: 0,
    noun: "compaction lag",
    clientField: "compactLagMs",
    flag: "--compact-lag",
    help: "minimum age of a record before it is compacted (initially 0s)",
    kafkaKey: "min.compaction.lag.ms",
    permission: "admin",
    inheritedBy: ALL_HEIRS,
  },

  // The expiry labels need "admin", because they cause the log to be deleted.
  /** The idle time to live in seconds. */
  ttl: {
    type: "label",
    label: "stream.ttl",
    format: anyNumber("a number of seconds"),
    effectIfInvalid: "it does not make the topic expire",
    permission: "admin",
    inheritedBy: ["restore"],
  },
  /** The fixed expiry time. It overrides the time to live. */
  expiresAtMs: {
    type: "label",
    label: "stream.ends-ms",
    format: EPOCH_MS,
    effectIfInvalid: "the topic does not expire",
    permission: "admin",
    inheritedBy: ["restore"],
  },
  /** The time of the last read that was recorded. */
  lastUsedAtMs: {
    type: "label",
    label: "stream.used-ms",
    format: EPOCH_MS,
    effectIfInvalid: "the time to live has no effect",
    permission: "admin",
    inheritedBy: ["restore"],
  },

  // A copy or a restore may shift offsets. It sets the next three labels itself,
  // once it knows the offset at which it starts.
  /** The content type. The label makes a log a Durable Stream. */
  streamType: {
    type: "label",
    label: "stream.type",
    format: {
      expected: "a valid Content-Type header",
      parse: (text) => text !== "" && isFieldValue(text) ? text : undefined,
    } satisfies LabelFormat<string>,
    effectIfInvalid: "the stream is served as application/octet-stream",
    permission: "produce",
    inheritedBy: [],
  },
  /** The offset at which an existing log became a stream. */
  streamFrom: {
    type: "label",
    label: "stream.from",
    format: WHOLE_NUMBER,
    effectIfInvalid: IGNORED,
    permission: "produce",
    inheritedBy: [],
  },
  /** The offset after the last message of a closed stream. It outlives the closing record. */
  streamClosed: {
    type: "label",
    label: "stream.closed",
    format: WHOLE_NUMBER,
    effectIfInvalid: "it does not close the stream",
    permission: "produce",
    inheritedBy: [],
  },
  /** The generation that the owner of a stream chose. */
  streamGeneration: {
    type: "label",
    label: "stream.generation",
    format: matching(
      /^[0-9a-z]{1,64}$/,
      "1 to 64 lowercase letters and digits",
    ),
    effectIfInvalid: "the stream has no owner",
    permission: "produce",
    inheritedBy: ["restore"],
  },
  /** The time after which the owner of an idle stream counts as gone. */
  streamWriterTimeoutMs: {
    type: "label",
    label: "stream.writer-timeout-ms",
    format: MILLISECONDS,
    effectIfInvalid: IGNORED,
    permission: "produce",
    inheritedBy: ["restore"],
  },
  /** The expiry time exactly as the HTTP client sent it. It is only displayed. */
  streamExpiresAt: {
    type: "label",
    label: "stream.expires-at",
    format: TEXT,
    permission: "produce",
    inheritedBy: ["restore"],
  },
  /** A checksum of the request that created the stream, if it had messages or closed it. */
  streamFirstAppend: {
    type: "label",
    label: "stream.first-append",
    format: TEXT,
    permission: "produce",
    inheritedBy: ["restore"],
  },
  /** The stream labels that have no row of their own. */
  otherStreamLabels: {
    type: "prefix",
    label: "stream.",
    format: TEXT,
    permission: "produce",
    inheritedBy: ["restore"],
  },

  /** The position of a copy or a restore in its source. The source's ID follows the prefix. */
  copyPositions: {
    type: "prefix",
    label: "copy.",
    format: TEXT,
    permission: "produce",
    inheritedBy: [],
  },
  /** The pause of retention after a restore. See retention_pause.ts. */
  retentionPause: {
    type: "label",
    label: "proglog.retention-pause",
    format: TEXT,
    permission: "admin",
    inheritedBy: [],
  },
  /** The origin of a restored log. restore_origin.ts has its format. */
  restoredFrom: {
    type: "label",
    label: "proglog.restored-from",
    format: TEXT,
    permission: "admin",
    inheritedBy: [],
  },
  /** A pause of retention in all logs. It has an effect only on the default log. */
  retentionPauseAll: {
    type: "label",
    label: "proglog.retention-pause-all",
    format: TEXT,
    permission: "admin",
    inheritedBy: [],
  },
  /** The former name of a dead-letter log that was renamed together with its parent log. */
  formerName: {
    type: "label",
    label: "dead.former-name",
    format: TEXT,
    permission: "admin",
    inheritedBy: ["copy", "restore"],
  },
  /** The time and the absent members of the last forced election. */
  forcedElection: {
    type: "label",
    label: "proglog.forced-election",
    format: TEXT,
    permission: "internal",
    inheritedBy: [],
  },
  /** The last forced election whose possible loss an operator has dismissed. */
  dismissedElection: {
    type: "label",
    label: "proglog.dismissed-election",
    format: TEXT,
    permission: "internal",
    inheritedBy: [],
  },
  /** The level of a stored state without a section for it (core/migration/levels.ts). */
  featureLevel: {
    type: "label",
    label: "proglog.feature-level",
    format: TEXT,
    permission: "internal",
    inheritedBy: [],
  },
  /** The highest feature level that the cluster may reach. */
  featureLevelPin: {
    type: "label",
    label: "proglog.feature-level-pin",
    format: TEXT,
    permission: "internal",
    inheritedBy: [],
  },
  /** The prefix in the archive of whose owner the cluster may be a copy. */
  archiveSuspicion: {
    type: "label",
    label: "proglog.archive-suspicion",
    format: TEXT,
    permission: "internal",
    inheritedBy: [],
  },
  /** The state of the recovery fence (transactions/fence_label.ts). */
  recoveryFence: {
    type: "label",
    label: "proglog.recovery-fence",
    format: TEXT,
    permission: "internal",
    inheritedBy: [],
  },
} as const satisfies Record<string, RetentionRow | LabelSetting>;

type Table = typeof LOG_SETTINGS;

/** The rows of one type, each with its name. */
type RowOfType<Type> = {
  [Name in keyof Table]: Table[Name]["type"] extends Type
    ? Table[Name] & { readonly name: Name }
    : never;
}[keyof Table];

/** The definition of a retention limit. */
export type RetentionSetting = RowOfType<"retention">;
/** The definition of a compaction duration. */
export type CompactionDuration = RowOfType<"compaction_duration">;

/** The retention limits, in the order of the table. */
export const RETENTION_SETTINGS: readonly RetentionSetting[] = selectRows(
  "retention",
);
/** The compaction durations, in the order of the table. */
export const COMPACTION_DURATIONS: readonly CompactionDuration[] = selectRows(
  "compaction_duration",
);

/** The labels of the default log that only agents write. */
export const INTERNAL_LABELS: readonly string[] = selectRows("label")
  .filter(({ permission }) => permission === "internal")
  .map(({ label }) => label);

const SETTINGS_BY_LABEL: ReadonlyMap<string, LabelSetting> = new Map(
  [...selectRows("label"), ...COMPACTION_DURATIONS]
    .map((row) => [row.label, row]),
);
const PREFIX_SETTINGS: readonly LabelSetting[] = selectRows("prefix");

/** Returns the definition of a reserved label, or undefined for a user's label. */
export function findLabelSetting(label: string): LabelSetting | undefined {
  return SETTINGS_BY_LABEL.get(label) ??
    PREFIX_SETTINGS.find((row) => label.startsWith(row.label));
}

/** Returns an object with one field for each compaction duration. */
export function mapCompactionDurations<Value>(
  toValue: (duration: CompactionDuration) => Value,
): Record<CompactionDuration["name"], Value> {
  const values: Record<string, Value> = {};
  for (const row of COMPACTION_DURATIONS) values[row.name] = toValue(row);
  return values;
}

/** Like `mapCompactionDurations`, with the field names of the TypeScript client. */
export function mapClientDurations<Value>(
  toValue: (duration: CompactionDuration) => Value,
): Record<CompactionDuration["clientField"], Value> {
  const values: Record<string, Value> = {};
  for (const row of COMPACTION_DURATIONS) {
    values[row.clientField] = toValue(row);
  }
  return values;
}

function selectRows<Type extends string>(type: Type): RowOfType<Type>[] {
  return Object.entries(LOG_SETTINGS)
    .filter(([, row]) => row.type === type)
    .map(([name, row]) => ({ ...row, name }) as RowOfType<Type>);
}

function wholeNumber(noun: string): LabelFormat<number> {
  return {
    expected: `${noun} with up to 15 digits`,
    parse: (text) => /^\d{1,15}$/.test(text) ? Number(text) : undefined,
  };
}

/** Returns the format of a number in any notation that `Number` accepts. */
function anyNumber(expected: string): LabelFormat<number> {
  return {
    expected,
    parse: (text) => Number.isNaN(Number(text)) ? undefined : Number(text),
  };
}

function matching(pattern: RegExp, expected: string): LabelFormat<string> {
  return { expected, parse: (text) => pattern.test(text) ? text : undefined };
}
