/**
 * Stores the cluster's feature level and its pin (an upper limit set by an
 * operator) in the replicated state. Versions 0.1.0 and 0.2.0 must be able to
 * apply and preserve both up to level 2, so they are stored in three places:
 *
 *   level 2       Implied by any use of the queues section. Version 0.2.0 loses
 *                 this when the last queue is deleted, so a label on the
 *                 default log also records it.
 *   level 3 and   This section. It is absent at lower levels, and older
 *   higher        versions stop when they encounter it.
 *   the pin       A label on the default log.
 *
 * The layout and the label names are permanent.
 */
import { ByteReader } from "../../bytes/byte_codec.ts";
import {
  encode,
  type Layout,
  struct,
  text,
  varint,
} from "../../bytes/layout.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID, NO_LOG } from "../../ids.ts";
import {
  FEATURES,
  getLevelVersion,
  type LevelVersion,
  parseLevel,
  SUPPORTED_LEVEL,
} from "./feature_levels.ts";
import { encodeLogCommand } from "../logs/log_commands.ts";
import type { Logs, LogState } from "../logs/logs.ts";
import { encodeQueueCommand } from "../queues/queue_commands.ts";
import type { Queues } from "../queues/queues.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  ReplicatedState,
} from "../replicated_state.ts";
import { INTERNAL_LABELS, LOG_SETTINGS } from "../logs/setting_table.ts";
import { FEATURE_LEVEL, LOGS, QUEUES } from "../section_tags.ts";

/** The layout of both the section's state and its only command. */
const LEVEL: Layout<LevelVersion> = struct({ level: varint, version: text });

const LEVEL_LABEL = LOG_SETTINGS.featureLevel.label;
const PIN_LABEL = LOG_SETTINGS.featureLevelPin.label;
const QUEUES_LEVEL_LABEL_VALUE = `${FEATURES.queues.level}`;

/** The feature level and the pin of a group, as of the last applied entry. */
export class FeatureState implements ReplicatedState {
  /** The level at which this release writes, and the highest that it can apply. */
  readonly supported: LevelVersion;
  readonly #logs: Logs;
  readonly #queues: Queues;
  #storedLevel: LevelVersion | undefined;

  constructor(
    { logs, queues }: { readonly logs: Logs; readonly queues: Queues },
    supported: LevelVersion = getLevelVersion(SUPPORTED_LEVEL),
  ) {
    this.#logs = logs;
    this.#queues = queues;
    this.supported = supported;
  }

  /** The number of the level `supported`. */
  get supportedLevel(): number {
    return this.supported.level;
  }

  /** Whether the cluster has reached the level of this release. */
  get isCurrent(): boolean {
    return this.#storedLevel?.level === this.supported.level;
  }

  /** The level of the cluster, and the oldest version that can run in it. */
  get current(): LevelVersion {
    if (this.#storedLevel !== undefined) return this.#storedLevel;
    const hasQueues = this.#queues.isUsed ||
      this.#getLabel(LEVEL_LABEL) === QUEUES_LEVEL_LABEL_VALUE;
    const { level, version } = hasQueues ? FEATURES.queues : FEATURES.logs;
    return { level, version };
  }

  /** The level of the cluster. */
  get level(): number {
    return this.current.level;
  }

  /**
   * The level that the cluster must not exceed, or undefined if it is not
   * pinned.
   */
  get pin(): number | undefined {
    return parseLevel(this.#getLabel(PIN_LABEL));
  }

  /**
   * Resets the reserved labels in the state of a backup. They describe one
   * specific cluster, so a backup contains none, and a restore keeps those
   * of the target cluster, except for its level.
   */
  resetLabels(target?: FeatureState): void {
    const labels = new Map(
      INTERNAL_LABELS.map((
        key,
      ) => [key, (target && target.#getLabel(key)) ?? ""]),
    ).set(LEVEL_LABEL, "");
    this.#logs.relabel(DEFAULT_LOG_ID, labels);
  }

  /**
   * Executes a command that raises the level. Throws if this node does not
   * support the level, in which case the node must stop.
   */
  execute(command: Uint8Array, { index }: CommittedEntry): CommandResult {
    this.raiseTo(this.#decode(command, `entry ${index}`));
    return { ok: true, response: new Uint8Array(0) };
  }

  /** Raises the level to `target` if it is lower. */
  raiseTo(target: LevelVersion): void {
    if (target.level === FEATURES.queues.level) this.#queues.markUsed();
    else if (target.level > this.level) this.#storedLevel = target;
  }

  /** Encodes the section, which is empty below level 3. */
  encode(): Uint8Array {
    return this.#storedLevel
      ? encodeLevel(this.#storedLevel)
      : new Uint8Array(0);
  }

  /**
   * Replaces the section with the output of `encode`. Throws `corrupt` if it is
   * malformed, or an error that satisfies `isUnsupportedLevelError` if the
   * level is unsupported.
   */
  reset(bytes: Uint8Array): void {
    this.#storedLevel = bytes.length === 0
      ? undefined
      : this.#decode(bytes, "the replicated state");
  }

  #decode(bytes: Uint8Array, source: string): LevelVersion {
    const reader = new ByteReader(bytes, "a feature level");
    const { level, version } = LEVEL.read(reader);
    // A later version may add fields, so check the level before the length.
    if (level > this.supportedLevel) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot apply ${source}: it has feature level ${level}, and this version supports levels up to ${this.supportedLevel}; run version ${version} or later`,
        { details: { kind: "too_old", level, version } },
      );
    }
    reader.end();
    return { level, version };
  }

  #getLabel(key: string): string | undefined {
    return this.#logs.get(DEFAULT_LOG_ID)?.labels.get(key);
  }
}

/**
 * Reports whether an error means that this version does not support the feature
 * level.
 */
export function isUnsupportedLevelError(error: unknown): boolean {
  return isProglogError(error) && error.details["kind"] === "too_old";
}

/**
 * Returns the command that raises the level. A node whose version is too old
 * stops when it applies the command. For level 2, the command addresses a queue
 * that cannot exist: version 0.2.0 rejects it without effect, and version 0.1.0
 * stops because it does not know the queues section.
 */
export function createRaiseLevelCommand(target: LevelVersion): Command {
  if (target.level === FEATURES.queues.level) {
    const queue = { logId: NO_LOG, name: "", epoch: 0 };
    const bytes = encodeQueueCommand({ kind: "leave", ...queue, worker: "" });
    return { section: QUEUES, bytes };
  }
  return { section: FEATURE_LEVEL, bytes: encodeLevel(target) };
}

/** Returns the command that sets the pin, or removes it if `pin` is undefined. */
export function createPinCommand(pin: number | undefined): Command {
  return createLabelCommand(PIN_LABEL, `${pin ?? ""}`);
}

/** Reports whether a label of a log is one that only agents write. */
export function isReservedLabel(
  log: Pick<LogState, "id">,
  key: string,
): boolean {
  return log.id === DEFAULT_LOG_ID &&
    INTERNAL_LABELS.includes(key);
}

/** Returns the labels of a log without the reserved ones. */
export function visibleLabels(
  log: Pick<LogState, "id" | "labels">,
): [key: string, value: string][] {
  return [...log.labels].filter(([key]) => !isReservedLabel(log, key));
}

/** Returns the command that sets a label of the default log. "" removes it. */
export function createLabelCommand(key: string, value: string): Command {
  const change = { labels: new Map([[key, value]]) };
  const bytes = encodeLogCommand({ kind: "alter", id: DEFAULT_LOG_ID, change });
  return { section: LOGS, bytes };
}

/** Encodes the section for a level from 3 on. */
export function encodeLevel(level: LevelVersion): Uint8Array {
  return encode(LEVEL, level).slice();
}
