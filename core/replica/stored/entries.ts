/**
 * The replica's in-memory representation of an entry, and its conversions from
 * log entries and Raft messages. An entry's `meta` field holds a configuration,
 * producer marks (the sequence numbers of idempotent requests) or a command,
 * depending on its kind.
 */
import { assert } from "../../assert.ts";
import { decodeCommand } from "../../cluster/command_codec.ts";
import { decodeMarks } from "../../cluster/producers/producer_table.ts";
import { decodeGapMarker } from "../../log/record/gap_marker.ts";
import type {
  CommandResult,
  CommittedEntry,
  ProducerMark,
} from "../../cluster/replicated_state.ts";
import { ProglogError } from "../../errors.ts";
import {
  type LogId,
  type LogIndex,
  NO_LOG,
  type Offset,
  offset,
  type Term,
} from "../../ids.ts";
import {
  decodeEntries,
  type Entry,
  ENTRY_HEADER_BYTES,
  type EntrySummary,
  type NewEntry,
} from "../../log/entry.ts";
import type { Configuration } from "../../raft/configuration.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../../raft/configuration_codec.ts";
import type { ReceivedEntry } from "../../raft/messages.ts";

const NO_MARKS: readonly ProducerMark[] = [];

/**
 * An entry received from the leader, with its decoded form. Raft passes it
 * through to be written.
 */
export type ParsedEntry = ReceivedEntry & { readonly pending: PendingEntry };

/**
 * Validates and splits the raw entries of an append message, for
 * `decodeMessage`. Throws `corrupt` if they are malformed.
 */
export function parseEntries(raw: Uint8Array): ParsedEntry[] {
  const decoded = decodeEntries(raw);
  if (!decoded.ok) {
    throw new ProglogError(
      "corrupt",
      `Cannot decode entries: byte ${decoded.position} is damaged (${decoded.reason})`,
    );
  }
  let position = 0;
  return decoded.entries.map((entry) => {
    const bytes = raw.subarray(position, position + entry.lengthBytes);
    position += entry.lengthBytes;
    return parseEntry(entry, bytes);
  });
}

/**
 * Decodes an entry including its metadata, so that nothing is stored that
 * recovery could not read.
 */
function parseEntry(entry: Entry, raw: Uint8Array): ParsedEntry {
  const pending = toPendingEntry(entry);
  const { index, term, kind, configuration } = pending;
  if (configuration !== undefined) {
    return { kind: "configuration", index, term, raw, configuration, pending };
  }
  return { kind: kind === "data" ? "data" : "noop", index, term, raw, pending };
}

/** Groups consecutive slices that are adjacent in the same buffer. */
export function groupAdjacent(
  slices: readonly Uint8Array[],
): (readonly Uint8Array[])[] {
  const groups: Uint8Array[][] = [];
  for (const slice of slices) {
    const last = groups.at(-1)?.at(-1);
    const isAdjacent = last !== undefined && last.buffer === slice.buffer &&
      last.byteOffset + last.length === slice.byteOffset;
    if (isAdjacent) groups.at(-1)?.push(slice);
    else groups.push([slice]);
  }
  return groups;
}

/**
 * Returns a single view over a group of adjacent slices, so that they can be
 * written at once.
 */
export function joinAdjacent(group: readonly Uint8Array[]): Uint8Array {
  const [first] = group;
  assert(first !== undefined, "A group of adjacent slices must not be empty");
  const length = group.reduce((sum, slice) => sum + slice.length, 0);
  return new Uint8Array(first.buffer, first.byteOffset, length);
}

/**
 * An entry that has not been applied yet. Entries proposed on this node also
 * hold their content.
 */
export interface PendingEntry extends CommittedEntry, NewEntry {
  readonly logId: LogId;
  readonly baseOffset: Offset;
  readonly recordCount: number;
  readonly isCarried: boolean;
  readonly configuration: Configuration | undefined;
  /**
   * The waiter to notify of the outcome, if the entry was proposed on this
   * node.
   */
  waiter: EntryWaiter | undefined;
}

/**
 * Waits for the outcome of a proposed entry. The entry has succeeded if the
 * entry committed at its index has the same term, and has failed permanently
 * otherwise. It has also failed once an entry of a later term is committed at a
 * lower index. Losing leadership or truncating the entry decides nothing,
 * because another node may still have it.
 */
export interface EntryWaiter {
  readonly index: LogIndex;
  readonly term: Term;
  /**
   * Called when the entry is committed and applied, with the result of
   * `Sections.apply`.
   */
  committed(result: CommandResult | undefined): void;
  /** Called if the entry was replaced or this node cannot learn its outcome. */
  failed(reason: ProglogError): void;
}

/** Converts a log entry to its in-memory form, decoding its metadata. */
export function toPendingEntry(entry: EntrySummary): PendingEntry {
  const { index, term, kind, meta } = entry;
  const skipCount = kind === "data" ? decodeGapMarker(meta) : 0;
  const hasMarks = kind === "data" && meta.length > 0 && skipCount === 0 &&
    entry.imported === undefined;
  return {
    index,
    term,
    kind,
    logId: entry.logId,
    baseOffset: entry.baseOffset,
    skipCount,
    imported: entry.imported,
    recordCount: entry.recordCount,
    isCarried: entry.isCarried,
    appendTimeMs: entry.appendTimeMs,
    sizeBytes: entry.lengthBytes,
    expansionBytes: entry.expansionBytes ?? 0,
    marks: hasMarks ? decodeMarks(meta) : NO_MARKS,
    command: kind === "control" ? decodeCommand(meta) : undefined,
    configuration: kind === "configuration"
      ? decodeConfiguration(meta)
      : undefined,
    waiter: undefined,
  };
}

/** Returns a no-op entry with the given fields overridden. */
export function createNoopEntry(
  fields: Pick<PendingEntry, "index" | "term"> & Partial<PendingEntry>,
): PendingEntry {
  return {
    kind: "noop",
    logId: NO_LOG,
    baseOffset: offset(0),
    recordCount: 0,
    isCarried: false,
    appendTimeMs: 0,
    sizeBytes: 0,
    marks: NO_MARKS,
    command: undefined,
    configuration: undefined,
    waiter: undefined,
    ...fields,
  };
}

/**
 * Returns an entry that Raft creates itself: a configuration entry, or the
 * no-op that starts a term.
 */
export function createInternalEntry(
  { index, term, configuration, appendTimeMs }: {
    readonly index: LogIndex;
    readonly term: Term;
    readonly configuration?: Configuration;
    readonly appendTimeMs: number;
  },
): PendingEntry {
  const meta = configuration && encodeConfiguration(configuration);
  return createNoopEntry({
    index,
    term,
    appendTimeMs,
    sizeBytes: ENTRY_HEADER_BYTES + (meta?.length ?? 0),
    ...meta && { kind: "configuration", configuration, meta },
  });
}
