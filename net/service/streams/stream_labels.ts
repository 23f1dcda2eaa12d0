/** Reads the settings of a stream from the labels of its log. */
import {
  formatGapsConflict,
  STREAM_TYPE_LABEL,
} from "../../../core/cluster/topics/compaction_rules.ts";
import { LIFETIME_LABELS } from "../../../core/cluster/logs/log_lifetime.ts";
import {
  LOG_SETTINGS,
  WHOLE_NUMBER,
} from "../../../core/cluster/logs/setting_table.ts";
import { ProglogError } from "../../../core/errors.ts";
import { trimBlanks } from "../../../core/text/field_text.ts";
import type { LogInfo } from "../logs/log_info.ts";
import type { StreamOwner } from "./types.ts";

/** The labels of a log that hold the settings and state of its stream. */
export const LABELS = {
  ...LIFETIME_LABELS,
  type: STREAM_TYPE_LABEL,
  expiresAt: LOG_SETTINGS.streamExpiresAt.label,
  closed: LOG_SETTINGS.streamClosed.label,
  from: LOG_SETTINGS.streamFrom.label,
  firstAppend: LOG_SETTINGS.streamFirstAppend.label,
  generation: LOG_SETTINGS.streamGeneration.label,
  writerTimeoutMs: LOG_SETTINGS.streamWriterTimeoutMs.label,
} as const;
const DEFAULT_CONTENT_TYPE = "application/octet-stream";

/** Throws `invalid_argument` if a log is compacted, and so cannot be a stream. */
export function checkNotCompacted({ name, settings }: LogInfo): void {
  if (!settings?.compaction?.enabled) return;
  const message = formatGapsConflict("a Durable Stream", `topic "${name}"`);
  throw new ProglogError("invalid_argument", message, { outcome: "not_done" });
}

/**
 * Returns the owner of a stream, which is its only permitted writer, or
 * undefined if it has none.
 */
export function findOwner(log: LogInfo): StreamOwner | undefined {
  const generation = log.settings?.labels[LABELS.generation] ?? "";
  if (!isGeneration(generation)) return undefined;
  return {
    generation,
    timeoutMs: parseNumericLabel(log, LABELS.writerTimeoutMs) ?? 0,
  };
}

/**
 * Returns the generation of a stream, which distinguishes it from earlier
 * streams of the same name. The owner chooses it. Without an owner, it is
 * derived from the log ID.
 */
export function findGeneration(log: LogInfo): string {
  return findOwner(log)?.generation ?? `log${log.id}`;
}

/** Reports whether an append with this generation may write to the stream. */
export function isWritable(
  log: LogInfo,
  generation: string | undefined,
): boolean {
  return generation === undefined
    ? findOwner(log) === undefined
    : generation === findGeneration(log);
}

/**
 * Returns the content type of a stream, or undefined if the log is not a
 * stream.
 */
export function findContentType({ settings }: LogInfo): string | undefined {
  return settings?.labels[LABELS.type];
}

/**
 * Returns the content type with which a log is served. Any caller that may create a log
 * can write its labels, so one that is not a valid header value is ignored.
 */
export function servedContentType(log: LogInfo): string {
  const type = findContentType(log) ?? "";
  return LOG_SETTINGS.streamType.format.parse(type) ?? DEFAULT_CONTENT_TYPE;
}

/** Returns the value of a label, or undefined if it is not a whole number. */
export function parseNumericLabel(
  log: LogInfo,
  label: string,
): number | undefined {
  const text = log.settings?.labels[label] ?? "";
  return WHOLE_NUMBER.parse(text);
}

/**
 * Reports whether two content types have the same media type, ignoring
 * parameters.
 */
export function isSameMediaType(a: string, b: string): boolean {
  return mediaType(a) === mediaType(b);
}

/** Returns a content type in lower case, without parameters. */
export function mediaType(contentType: string): string {
  return trimBlanks(contentType.split(";")[0]!).toLowerCase();
}

/** Reports whether `text` is valid as the generation of a stream's owner. */
export function isGeneration(text: string): boolean {
  return LOG_SETTINGS.streamGeneration.format.parse(text) !== undefined;
}
