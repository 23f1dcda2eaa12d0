/**
 * Stores the cluster's feature level, and its pin (pin.ts) as a label of the default
 * log. The section is empty until an entry sets a level, and core/migration/levels.ts
 * then infers it. The layout and the label names are permanent.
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
import { DEFAULT_LOG_ID } from "../../ids.ts";
import {
  inferUnstoredLevel,
  type LevelVersion,
  QUEUES_LEVEL,
} from "../../migration/levels.ts";
import { CURRENT_LEVEL, parseLevel } from "./feature_levels.ts";
import { encodeLogCommand } from "../logs/log_commands.ts";
import type { Logs, LogState } from "../logs/logs.ts";
import type { Queues } from "../queues/queues.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  ReplicatedState,
} from "../replicated_state.ts";
import { INTERNAL_LABELS, LOG_SETTINGS } from "../logs/setting_table.ts";
import { FEATURE_LEVEL, LOGS } from "../section_tags.ts";

/** The layout of both the section's state and its only command. */
const LEVEL: Layout<LevelVersion> = struct({ level: varint, version: text });

const LEVEL_LABEL = LOG_SETTINGS.featureLevel.label;
const PIN_LABEL = LOG_SETTINGS.featureLevelPin.label;

/** The feature level and the pin of a group, as of the last applied entry. */
export class FeatureState implements ReplicatedState {
  /** The level at which this release writes, and the highest that it can apply. */
  readonly supported: LevelVersion;
  readonly #logs: Logs;
  readonly #queues: Queues;
  #storedLevel: LevelVersion | undefined;

  constructor(
    { logs, queues }: { readonly logs: Logs; readonly queues: Queues },
    supported: LevelVersion = CURRENT_LEVEL,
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
    return this.#storedLevel ?? inferUnstoredLevel({
      hasUsedQueues: this.#queues.isUsed,
      label: this.#getLabel(LEVEL_LABEL),
    });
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
    if (target.level === QUEUES_LEVEL) this.#queues.markUsed();
    else if (target.level > this.level) this.#storedLevel = target;
  }

  /** Encodes the section, which is empty unless it stores a level. */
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
 * stops when it applies the command.
 */
export function createRaiseLevelCommand(target: LevelVersion): Command {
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

function encodeLevel(level: LevelVersion): Uint8Array {
  return encode(LEVEL, level).slice();
}
