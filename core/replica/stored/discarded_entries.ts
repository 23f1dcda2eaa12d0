/**
 * Saves the entries that a forced election has overruled before the replica
 * discards them (see core/raft/forced_elections.ts), and reports the saved files.
 * Only an operator removes those: retention and erasure ignore them, because
 * their records belong to no log. A replica that cannot save entries keeps them
 * and stops.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isCold } from "../../cold_read.ts";
import { makeDirectoryDurably, withFile } from "../../disk/directories.ts";
import type { DiskFile } from "../../env.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { type LogId, type LogIndex, logIndex } from "../../ids.ts";
import { decodeEntries } from "../../log/entry.ts";
import type { Log } from "../../log/log.ts";
import type { Steps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  DISCARDED_HEADER_BYTES,
  discardedDirectory,
  type DiscardedFile,
  discardedFilePath,
  encodeHeaderAndNames,
  listDiscardedFiles,
  type Trailer,
} from "./discarded_file.ts";
import { OutcomeTracker } from "./discarded_outcomes.ts";
import type { PendingEntries } from "./pending_entries.ts";
import { readEntriesOrDamage, Replay } from "./replay.ts";

/** The default limit on the total size of the saved entries. */
const BYTES_MAX_DEFAULT = 256 * 1024 * 1024;
/** Maximum number of files. */
const FILES_MAX = 64;

/** The amount of saved entries that an operator has not removed yet. */
export interface DiscardedSummary {
  readonly entryCount: number;
  readonly recordCount: number;
}

/** The dependencies of `DiscardedEntries`. */
export interface DiscardedEntriesParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly slicer: TimeSlicer;
  readonly snapshots: { readonly current: AppliedState };
  readonly pendingEntries: PendingEntries;
  readonly sections: Sections;
}

/** The contents so far of a file that is being written. */
interface Contents {
  endPosition: number;
  recordCount: number;
  hasCommands: boolean;
  readonly logIds: Set<LogId>;
}

/** The saved entries of one replica. */
export class DiscardedEntries {
  readonly #parts: DiscardedEntriesParts;
  readonly #temporaryPath: string;
  #files: readonly DiscardedFile[];

  /** Lists the saved files, and removes one that a crash left unfinished. */
  constructor(parts: DiscardedEntriesParts) {
    const { disk, directory } = parts.options;
    this.#parts = parts;
    this.#temporaryPath = `${directory}/discarded.new`;
    this.#removeTemporaryFile();
    this.#files = listDiscardedFiles(disk, directory);
  }

  /**
   * Returns the amount of saved entries, or undefined if there are none. It reads
   * the directory only while there are some, to notice their removal.
   */
  summarize(): DiscardedSummary | undefined {
    const { disk, directory } = this.#parts.options;
    try {
      if (this.#files.length > 0) {
        this.#files = listDiscardedFiles(disk, directory);
      }
    } catch (error) {
      // A status request must succeed, so it reports the last known files.
      if (!isProglogError(error)) throw error;
    }
    if (this.#files.length === 0) return undefined;
    let [entryCount, recordCount] = [0, 0];
    for (const file of this.#files) {
      entryCount += file.lastIndex - file.firstIndex + 1;
      recordCount += file.recordCount;
    }
    return { entryCount, recordCount };
  }

  /**
   * Durably saves the entries from `from` on, unless they hold neither records
   * nor commands. The log must not change meanwhile. Rejects with `disk_full`, or
   * with `corrupt` if the entries exceed the limits or have left the log.
   */
  async save(from: LogIndex, space: DiskSpace): Promise<void> {
    const { options: { disk, directory, watcher }, log } = this.#parts;
    try {
      const { recordCount, hasCommands } = await this.#write(from, space);
      if (recordCount === 0 && !hasCommands) return;
      const contents = { firstIndex: from, last: log.endPoint, recordCount };
      const path = discardedFilePath(directory, contents);
      await makeDirectoryDurably(disk, discardedDirectory(directory));
      disk.rename(this.#temporaryPath, path);
      await disk.syncDirectory(discardedDirectory(directory));
      this.#files = listDiscardedFiles(disk, directory);
      watcher.warn?.(
        "saved entries that the leader lacks and that may have been acknowledged; `proglog repair discarded` prints them",
        undefined,
        { file: path, records: String(recordCount) },
      );
    } finally {
      this.#removeTemporaryFile();
    }
  }

  /** Writes and syncs the temporary file. */
  async #write(from: LogIndex, space: DiskSpace): Promise<Contents> {
    const bytesMax = this.#getFreeBytes();
    const contents: Contents = {
      endPosition: DISCARDED_HEADER_BYTES,
      recordCount: 0,
      hasCommands: false,
      logIds: new Set(),
    };
    const file = this.#parts.options.disk.open(this.#temporaryPath, "create");
    const write: DiskFile["writeAt"] = (bytes, position) =>
      space.writePack(bytes.length, () => file.writeAt(bytes, position));
    try {
      for await (const bytes of this.#readFrom(from)) {
        if (contents.endPosition + bytes.length > bytesMax) {
          throw this.#cannotSaveError(
            from,
            "the limit on saved entries is reached",
          );
        }
        write(bytes, contents.endPosition);
        addEntries(contents, bytes);
      }
      const { logIds, endPosition } = contents;
      const trailer = await this.#createTrailer(from, logIds);
      const { header, names } = encodeHeaderAndNames(trailer, endPosition);
      write(names, endPosition);
      write(header, 0);
      await file.sync();
    } finally {
      file.close();
    }
    return contents;
  }

  /** Yields batches of the intact entries from `from` on, without blocking. */
  async *#readFrom(from: LogIndex): AsyncGenerator<Uint8Array> {
    const { log, slicer } = this.#parts;
    for (let next = from; next <= log.lastIndex;) {
      if (next < log.firstIndex) {
        throw this.#cannotSaveError(from, "some are no longer in the segments");
      }
      const request = { from: next, countMax: log.lastIndex - next + 1 };
      const read = log.withoutBlocking(() => readEntriesOrDamage(log, request));
      if (isCold(read)) await read.cold;
      else {
        if ("bytes" in read) yield read.bytes;
        next = logIndex(read.lastIndex + 1);
        await slicer.nextTurn("maintenance");
      }
    }
  }

  /**
   * Returns the names of logs and the outcomes of transactions at the end of this
   * node's entries, including those that it has not applied.
   */
  async #createTrailer(
    from: LogIndex,
    logIds: ReadonlySet<LogId>,
  ): Promise<Trailer> {
    const { log, sections, slicer } = this.#parts;
    const state = await slicer.run(this.#getStateBefore(from));
    const replay = await slicer.run(Replay.start(state, sections, () => true));
    const outcomes = new OutcomeTracker(replay.sections, from);
    replay.onApplied = (entry) => outcomes.add(entry);
    while (replay.lastReplayed.index < log.lastIndex) {
      const coldRead = await slicer.run(
        replay.advanceOneBatch(log, log.lastIndex),
      );
      await (coldRead?.cold ?? slicer.nextTurn("maintenance"));
    }
    const names = Object.fromEntries([...logIds].flatMap((id) => {
      const found = replay.sections.logs.get(id) ?? sections.logs.get(id);
      return found === undefined ? [] : [[id, found.name]];
    }));
    const areOutcomesKnown = state.lastIncluded.index < from &&
      replay.damagedRanges.length === 0 && !sections.isSuspended;
    return areOutcomesKnown ? { ...names, withheld: outcomes.finish() } : names;
  }

  /** Returns the applied state or, if that includes the entry `from`, the base. */
  *#getStateBefore(from: LogIndex): Steps<AppliedState> {
    const { pendingEntries, sections, snapshots } = this.#parts;
    if (pendingEntries.applied.index >= from) return snapshots.current;
    // No entry is applied meanwhile, because the replica's loop waits for the file.
    return {
      ...pendingEntries.checkpointHeader,
      sections: yield* sections.encodeInSteps(),
    };
  }

  /** Returns the size that another file may have within the limits. */
  #getFreeBytes(): number {
    const { disk, directory, discardedBytesMax } = this.#parts.options;
    const files = listDiscardedFiles(disk, directory);
    if (files.length >= FILES_MAX) return 0;
    let freeBytes = discardedBytesMax ?? BYTES_MAX_DEFAULT;
    for (const { path } of files) {
      freeBytes -= withFile(disk, path, (file) => file.size());
    }
    return freeBytes;
  }

  #removeTemporaryFile(): void {
    const { disk } = this.#parts.options;
    if (disk.exists(this.#temporaryPath)) disk.remove(this.#temporaryPath);
  }

  #cannotSaveError(from: LogIndex, reason: string): ProglogError {
    const { options: { directory }, log } = this.#parts;
    return new ProglogError(
      "corrupt",
      `Cannot follow the leader: it lacks the entries ${from} to ${log.lastIndex} of ${directory}, which may have been acknowledged and cannot be saved: ${reason}`,
      { details: { file: directory, kind: "unsaved_entries" } },
    );
  }
}

/** Accounts for entries that were written to the file. */
function addEntries(contents: Contents, bytes: Uint8Array): void {
  const decoded = decodeEntries(bytes);
  assert(decoded.ok, "The log returned entries that it did not validate");
  contents.endPosition += bytes.length;
  for (const { kind, logId, recordCount } of decoded.entries) {
    contents.recordCount += recordCount;
    contents.hasCommands ||= kind === "control";
    if (kind === "data") contents.logIds.add(logId);
  }
}
