/**
 * What the replica knows of an entry, and how it becomes an entry of the log or of
 * Raft: configurations are the meta of entries of their kind, producer marks the meta
 * of data entries, commands the meta of control entries.
 */
import { assert } from "../../assert.ts";
import { decodeCommand } from "../../cluster/command_codec.ts";
import { decodeMarks } from "../../cluster/producer_table.ts";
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
  type NewEntry,
} from "../../log/entry.ts";
import type { Configuration } from "../../raft/configuration.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../../raft/configuration_codec.ts";
import type { ReceivedEntry } from "../../raft/messages.ts";

const NO_MARKS: readonly ProducerMark[] = [];

/** An entry of a leader; Raft passes it through to be written. */
export type ParsedEntry = ReceivedEntry & { readonly open: OpenEntry };

/**
 * Checks and splits the raw entries of an append; for `decodeMessage`. Throws
 * `corrupt`.
 */
export function parseEntries(raw: Uint8Array): ParsedEntry[] {
  const decoded = decodeEntries(raw);
  if (!decoded.ok) {
    throw new ProglogError(
      "corrupt",
      `Cannot decode entries: byte ${decoded.position} is damaged (${decoded.reason})`,
    );
  }
  let at = 0;
  return decoded.entries.map((entry) => {
    const bytes = raw.subarray(at, at + entry.lengthBytes);
    at += entry.lengthBytes;
    return parsedEntry(entry, bytes);
  });
}

/** Decodes marks and commands too: each start must be able to read them. */
function parsedEntry(entry: Entry, raw: Uint8Array): ParsedEntry {
  const open = openEntry(entry);
  const { index, term, kind, configuration } = open;
  if (configuration !== undefined) {
    return { kind: "configuration", index, term, raw, configuration, open };
  }
  return { kind: kind === "data" ? "data" : "noop", index, term, raw, open };
}

/** Groups of parts that lie behind each other in one buffer. */
export function groupNeighbours(
  parts: readonly Uint8Array[],
): (readonly Uint8Array[])[] {
  const groups: Uint8Array[][] = [];
  for (const part of parts) {
    const last = groups.at(-1)?.at(-1);
    const isNeighbour = last !== undefined && last.buffer === part.buffer &&
      last.byteOffset + last.length === part.byteOffset;
    if (isNeighbour) groups.at(-1)?.push(part);
    else groups.push([part]);
  }
  return groups;
}

/** One view over a group of neighbours, so that they are written as one. */
export function joinNeighbours(group: readonly Uint8Array[]): Uint8Array {
  const [first] = group;
  assert(first !== undefined, "A group of neighbours is never empty");
  const length = group.reduce((sum, part) => sum + part.length, 0);
  return new Uint8Array(first.buffer, first.byteOffset, length);
}

/** An entry that is not applied yet. This leader's own entries also have their content. */
export interface OpenEntry extends CommittedEntry, NewEntry {
  readonly logId: LogId;
  readonly baseOffset: Offset;
  readonly recordCount: number;
  readonly isCarried: boolean;
  readonly configuration: Configuration | undefined;
  /** Learns the outcome, where the entry was proposed here. */
  waiter: EntryWaiter | undefined;
}

/**
 * Learns the outcome of an entry. Raft decides by index: if the entry that is committed
 * there has the same term, it is the proposed one; otherwise the proposed one is gone
 * for good. A lost leadership or a truncation decides nothing, because another node may
 * still have the entry.
 */
export interface EntryWaiter {
  readonly index: LogIndex;
  readonly term: Term;
  /** The entry is committed and applied here; `result` is that of `Sections.apply`. */
  committed(result: CommandResult | undefined): void;
  /** The entry is gone for good, or this node will not learn its outcome. */
  failed(reason: ProglogError): void;
}

/** What the replica needs of an entry of the log. */
export function openEntry(entry: Entry): OpenEntry {
  const { index, term, kind, meta } = entry;
  return {
    index,
    term,
    kind,
    logId: entry.logId,
    baseOffset: entry.baseOffset,
    recordCount: entry.recordCount,
    isCarried: entry.isCarried,
    appendTimeMs: entry.appendTimeMs,
    sizeBytes: entry.lengthBytes,
    marks: kind === "data" && meta.length > 0 ? decodeMarks(meta) : NO_MARKS,
    command: kind === "control" ? decodeCommand(meta) : undefined,
    configuration: kind === "configuration"
      ? decodeConfiguration(meta)
      : undefined,
    waiter: undefined,
  };
}

/** An entry without effect, and what `given` adds to it. */
export function emptyEntry(
  given: Pick<OpenEntry, "index" | "term"> & Partial<OpenEntry>,
): OpenEntry {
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
    ...given,
  };
}

/** An entry that a leader writes for itself: its first one, or a change of members. */
export function leadersEntry(
  { index, term, configuration, appendTimeMs }: {
    readonly index: LogIndex;
    readonly term: Term;
    readonly configuration?: Configuration;
    readonly appendTimeMs: number;
  },
): OpenEntry {
  const meta = configuration && encodeConfiguration(configuration);
  return emptyEntry({
    index,
    term,
    appendTimeMs,
    sizeBytes: ENTRY_HEADER_BYTES + (meta?.length ?? 0),
    ...meta && { kind: "configuration", configuration, meta },
  });
}
