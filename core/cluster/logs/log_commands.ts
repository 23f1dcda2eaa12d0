/**
 * The commands that change logs, and the layouts of the fields that other
 * sections share. Commands are stored in log entries, so the layouts are permanent.
 */
import {
  convert,
  decode,
  encode,
  type Layout,
  struct,
  text,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import { tryCall } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import type { Command } from "../replicated_state.ts";
import { LOGS } from "../section_tags.ts";

/**
 * A retention limit: a number, Infinity for unlimited, or the agent's default.
 */
export type RetentionLimit = number | "default";

/** A change to the settings of a log. Omitted fields are left unchanged. */
export type LogChange = ValueOf<typeof LOG_CHANGE>;

/** A command for the logs section. */
export type LogCommand = ValueOf<typeof COMMAND>;

type Labels = ReadonlyMap<string, string>;

const NO_LABELS: Labels = new Map();

/** The ID of a log, as a varint. */
export const LOG_ID = varint as Layout<LogId>;

/**
 * A retention limit, as a varint: 0 for no change, 1 for the agent's default, 2
 * for unlimited, and n + 3 for n.
 */
export const RETENTION_LIMIT: Layout<RetentionLimit | undefined> = convert(
  varint,
  {
    toStored(limit) {
      if (limit === undefined) return 0;
      if (limit === "default") return 1;
      return limit === Infinity ? 2 : limit + 3;
    },
    fromStored(code): RetentionLimit | undefined {
      if (code === 0) return undefined;
      if (code === 1) return "default";
      return code === 2 ? Infinity : code - 3;
    },
  },
);

/** A varint count, followed by the key and the value of each label. */
export const LABELS: Layout<Labels> = {
  read(reader) {
    let remaining = reader.varint();
    if (remaining === 0) return NO_LABELS;
    const labels = new Map<string, string>();
    for (; remaining > 0; remaining--) {
      const key = reader.text();
      labels.set(key, reader.text());
    }
    return labels;
  },
  write(writer, labels) {
    writer.varint(labels.size);
    for (const [key, value] of labels) {
      writer.text(key);
      writer.text(value);
    }
  },
};

/** The layout of a `LogChange`. */
export const LOG_CHANGE = struct({
  retentionBytes: RETENTION_LIMIT,
  /** Maximum age of records, measured from the append time of their entry. */
  retentionMs: RETENTION_LIMIT,
  /** Labels to set. An empty value removes the label. */
  labels: convert<Labels | undefined, Labels>(LABELS, {
    toStored: (labels) => labels ?? NO_LABELS,
    fromStored: (labels) => labels,
  }),
});

/** A signed integer in zigzag encoding: 2n for n, and 2n - 1 for -n. */
const SIGNED_VARINT: Layout<number> = convert(varint, {
  toStored: (value) => value < 0 ? -2 * value - 1 : 2 * value,
  fromStored: (code) => code % 2 === 0 ? code / 2 : -(code + 1) / 2,
});

const COMMAND = union({
  create: variant(1, {
    /** The log's name. The caller must have validated it. */
    name: text,
    createdBy: text,
    change: LOG_CHANGE,
  }),
  alter: variant(2, { id: LOG_ID, change: LOG_CHANGE }),
  delete: variant(3, { id: LOG_ID }),
  rename: variant(4, { id: LOG_ID, name: text }),
  trim: variant(5, {
    id: LOG_ID,
    /** The new start offset. Records below it are deleted. */
    startOffset: varint,
    /** Index of the entry that contains `startOffset`, or 0 if unknown. */
    firstIndex: varint,
  }),
  /**
   * Declares that all live records before entry `beforeIndex` have been carried
   * forward (copied to newer entries).
   */
  carried: variant(6, { beforeIndex: varint }),
  /**
   * Corrects the estimated size of a log by adding `deltaBytes`, which may be
   * negative.
   */
  adjust_size: variant(7, { id: LOG_ID, deltaBytes: SIGNED_VARINT }),
});

/** Encodes a log command. */
export function encodeLogCommand(command: LogCommand): Uint8Array {
  return encode(COMMAND, command);
}

/** Decodes a log command. Throws `corrupt` if it is malformed. */
export function decodeLogCommand(bytes: Uint8Array): LogCommand {
  return decode(COMMAND, bytes, "a log command");
}

/**
 * Decodes a command for the logs section. Returns undefined if it is malformed or
 * for another section.
 */
export function tryDecodeLogCommand(
  command: Command | undefined,
): LogCommand | undefined {
  if (command?.section !== LOGS) return undefined;
  return tryCall(() => decodeLogCommand(command.bytes));
}

/** Returns the ID of the log that a command deletes or renames, if any. */
export function findDeletedOrRenamedLog(command: Command): LogId | undefined {
  const decoded = tryDecodeLogCommand(command);
  const releasesName = decoded?.kind === "delete" || decoded?.kind === "rename";
  return releasesName ? decoded.id : undefined;
}
