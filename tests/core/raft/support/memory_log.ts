/**
 * An in-memory log and state file with explicit syncs, of which a crash keeps
 * only what was synced. It replaces the storage engine in the Raft tests and
 * simulator. The raw bytes of an entry are its JSON text and a line feed.
 */
import {
  type LogIndex,
  logIndex,
  type LogPoint,
  type Term,
  term,
} from "../../../../core/ids.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type {
  Configuration,
  ConfigurationEntry,
} from "../../../../core/raft/configuration.ts";
import type { LogView } from "../../../../core/raft/log_view.ts";
import type { ReceivedEntry } from "../../../../core/raft/messages.ts";
import type {
  HardState,
  LogIntegrity,
  Persist,
  PersistEntry,
  Proposal,
} from "../../../../core/raft/ready.ts";

const LINE_FEED = 0x0a;

/** A proposal whose content is a string. */
export interface TextProposal extends Proposal {
  readonly text: string;
}

/** An entry of a `MemoryLog`. */
export interface MemoryEntry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: "data" | "noop" | "configuration";
  readonly text: string;
  readonly configuration: Configuration | undefined;
  readonly raw: Uint8Array;
}

/** The complete persistent state of a node. */
export interface DiskImage {
  /** The number of writes that produced this image. */
  readonly number: number;
  readonly hardState: HardState | undefined;
  readonly start: LogPoint;
  readonly startConfiguration: Configuration;
  readonly state: Uint8Array;
  readonly entries: readonly MemoryEntry[];
}

const EMPTY: DiskImage = {
  number: 0,
  hardState: undefined,
  start: { index: logIndex(0), term: term(0) },
  startConfiguration: { members: [] },
  state: new Uint8Array(),
  entries: [],
};

/** A `LogView` in memory that can simulate crashes. */
export class MemoryLog implements LogView {
  #written: DiskImage = EMPTY;
  #durable: DiskImage = EMPTY;
  /** The image after each write that is not yet synced. */
  #unsynced: DiskImage[] = [];

  get start(): LogPoint {
    return this.#written.start;
  }

  get lastIndex(): LogIndex {
    return this.#written.entries.at(-1)?.index ?? this.start.index;
  }

  get hardState(): HardState | undefined {
    return this.#written.hardState;
  }

  get state(): Uint8Array {
    return this.#written.state;
  }

  get startConfiguration(): Configuration {
    return this.#written.startConfiguration;
  }

  get durable(): DiskImage {
    return this.#durable;
  }

  get entries(): readonly MemoryEntry[] {
    return this.#written.entries;
  }

  configurations(): ConfigurationEntry[] {
    const first = {
      index: this.start.index,
      configuration: this.#written.startConfiguration,
    };
    const laterEntries = this.entries.flatMap(({ index, configuration }) =>
      configuration === undefined ? [] : [{ index, configuration }]
    );
    return [first, ...laterEntries];
  }

  entryAt(index: number): MemoryEntry | undefined {
    return this.entries[index - this.start.index - 1];
  }

  termAt(index: LogIndex): Term {
    if (index === this.start.index) return this.start.term;
    const entry = this.entryAt(index);
    if (entry === undefined) throw new RangeError(`No entry ${index}`);
    return entry.term;
  }

  measure(
    range: { from: LogIndex; to: LogIndex; bytesMax: number },
  ): { to: LogIndex; sizeBytes: number } {
    let sizeBytes = 0;
    let to = logIndex(range.from - 1);
    while (to < range.to) {
      const next = this.entryAt(to + 1);
      if (next === undefined) throw new RangeError(`No entry ${to + 1}`);
      const exceedsLimit = sizeBytes + next.raw.length > range.bytesMax;
      if (sizeBytes > 0 && exceedsLimit) break;
      sizeBytes += next.raw.length;
      to = next.index;
    }
    return { to, sizeBytes };
  }

  read(range: { from: LogIndex; to: LogIndex }): ReceivedEntry[] {
    const first = range.from - this.start.index - 1;
    const count = range.to - range.from + 1;
    return this.entries.slice(first, first + count).map(toReceived);
  }

  write(persist: Persist<TextProposal>): void {
    this.#applyChanges(persist);
    this.#written = { ...this.#written, number: this.#written.number + 1 };
    this.#unsynced.push(this.#written);
  }

  #applyChanges(persist: Persist<TextProposal>): void {
    const { hardState, reset, truncateFrom, entries } = persist;
    if (hardState) this.#written = { ...this.#written, hardState };
    if (reset) {
      const { start, configuration: startConfiguration } = reset;
      const state = concat(reset.state);
      this.#written = {
        ...this.#written,
        start,
        startConfiguration,
        state,
        entries: [],
      };
    }
    if (truncateFrom !== undefined) {
      const kept = this.entries.filter((entry) => entry.index < truncateFrom);
      this.#written = { ...this.#written, entries: kept };
    }
    if (entries.length === 0) return;
    const added = [...this.entries, ...entries.map(toMemoryEntry)];
    this.#written = { ...this.#written, entries: added };
  }

  /**
   * Drops the entries up to `to.index`, as retention does. The change is
   * durable immediately.
   */
  compact(to: { index: LogIndex; configuration: Configuration }): void {
    const start = {
      index: to.index,
      term: this.termAt(to.index),
    };
    const state = new TextEncoder().encode(`state at ${to.index}`);
    const compactImage = (image: DiskImage): DiskImage => ({
      ...image,
      start,
      startConfiguration: to.configuration,
      state,
      entries: image.entries.filter((entry) => entry.index > to.index),
    });
    this.#written = compactImage(this.#written);
    this.#durable = compactImage(this.#durable);
    this.#unsynced = this.#unsynced.map(compactImage);
  }

  /** Returns the image that a sync starting now would make durable. */
  image(): DiskImage {
    return this.#written;
  }

  /** Completes a sync that started with `image`. */
  synced(image: DiskImage): void {
    const count =
      this.#unsynced.findLastIndex((candidate) =>
        candidate.number <= image.number
      ) + 1;
    // Use the current version of the image, which may have been compacted
    // since.
    this.#durable = this.#unsynced.splice(0, count).at(-1) ?? this.#durable;
  }

  /**
   * Loses the last `count` entries although they were synced, as with a faulty
   * disk or a restored backup.
   */
  loseEntries(count: number, memory: LogIntegrity = "whole"): void {
    const { hardState, entries } = this.#durable;
    const kept = entries.slice(0, Math.max(0, entries.length - count));
    const newHardState = hardState && { ...hardState, memory };
    this.#durable = {
      ...this.#durable,
      entries: kept,
      hardState: newHardState,
    };
    this.#written = this.#durable;
    this.#unsynced = [];
  }

  /**
   * Simulates a power loss. A prefix of the `n` unsynced writes survives, whose
   * length is `chooseSurvivorCount(n)`. It is chosen separately for the log and the hard
   * state, which are different files.
   */
  crash(chooseSurvivorCount: (count: number) => number = () => 0): void {
    const images = [this.#durable, ...this.#unsynced];
    const imageAfter = (count: number): DiskImage =>
      images[count] ?? this.#durable;
    const log = imageAfter(chooseSurvivorCount(this.#unsynced.length));
    const { hardState } = imageAfter(
      chooseSurvivorCount(this.#unsynced.length),
    );
    this.#durable = { ...log, hardState };
    this.#written = this.#durable;
    this.#unsynced = [];
  }
}

/** Returns the raw bytes of an entry. */
export function encodeEntry(content: {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: MemoryEntry["kind"];
  readonly text: string;
  readonly configuration: Configuration | undefined;
}): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(content) + "\n");
}

/** Parses the concatenated raw bytes of several entries. */
export function parseEntries(raw: Uint8Array): ReceivedEntry[] {
  const entries: ReceivedEntry[] = [];
  let from = 0;
  while (from < raw.length) {
    const end = raw.indexOf(LINE_FEED, from) + 1;
    if (end === 0) {
      throw new ProglogError("corrupt", "An entry is not terminated");
    }
    entries.push(toReceived(parseRaw(raw.subarray(from, end))));
    from = end;
  }
  return entries;
}

/** Parses the raw bytes of one entry. */
export function parseRaw(raw: Uint8Array): MemoryEntry {
  const parsed = JSON.parse(new TextDecoder().decode(raw)) as MemoryEntry;
  return { ...parsed, configuration: parsed.configuration, raw };
}

function toMemoryEntry(entry: PersistEntry<TextProposal>): MemoryEntry {
  if (entry.kind === "raw") return parseRaw(entry.raw);
  const { index, term, kind } = entry;
  const text = entry.kind === "data" ? entry.proposal.text : "";
  const configuration = entry.kind === "configuration"
    ? entry.configuration
    : undefined;
  const content = { index, term, kind, text, configuration };
  return { ...content, raw: encodeEntry(content) };
}

function toReceived(entry: MemoryEntry): ReceivedEntry {
  const { index, term, raw, kind, configuration } = entry;
  if (kind !== "configuration") return { kind, index, term, raw };
  if (configuration === undefined) throw new TypeError("No configuration");
  return { kind, index, term, raw, configuration };
}

function concat(parts: readonly Uint8Array[]): Uint8Array {
  const size = parts.reduce((sum, part) => sum + part.length, 0);
  const result = new Uint8Array(size);
  let position = 0;
  for (const part of parts) {
    result.set(part, position);
    position += part.length;
  }
  return result;
}
