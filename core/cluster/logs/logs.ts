/**
 * The logs section of the replicated state. It stores the name, offset range
 * and settings of each named log. It is changed by commands (log_commands.ts)
 * and by every Raft entry that contains records. A record is live until it is
 * trimmed. An entry is "carried" if it is a copy of older live records whose
 * original entries were deleted. Such entries are only read, from stored logs.
 *
 * Invariants:
 * 1. Log IDs are never reused. The log `default` has ID 1 and always exists.
 * 2. A log's start offset never decreases. Its offsets have no gaps unless it
 *    is or was compacted, or has been part of a Kafka transaction.
 * 3. A hidden log is created only for an existing log, and is deleted with it.
 */
import { assert, failAssertion } from "../../assert.ts";
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { isProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import { LOG_COUNT_MAX } from "../../limits.ts";
import { CURRENT_RULES, type Rules } from "../../migration/rules.ts";
import { DEFAULT_LOG } from "../../names.ts";
import type { Steps } from "../../timing/steps.ts";
import { ALLOW_GAPS, mayHaveGaps } from "./compaction_settings.ts";
import { advanceKafkaCopyLabel, KAFKA_COPY_LABEL } from "./kafka_copy_label.ts";
import { findLedgerOwner } from "./ledger_names.ts";
import {
  createRejection,
  type LogModification,
  modifyLog,
  nameTakenRejection,
  type Rejection,
  SUCCESS,
} from "./log_changes.ts";
import {
  decodeLogCommand,
  type LogChange,
  type LogCommand,
  tryDecodeLogCommand,
} from "./log_commands.ts";
import { type NameRange, scanNames, scanRows } from "./log_scans.ts";
import {
  applyLogChange,
  checkLabelLimits,
  DEFAULT_LOG_SETTINGS,
  type LogSettings,
} from "./log_settings.ts";
import { readLogs, writeLogs } from "./log_table_codec.ts";
import { LogTable, type RecordLocation, RecordLocations } from "./log_table.ts";
import {
  estimateBytesFrom,
  findFirstLiveIndex,
  type RangeFilter,
  sumDeletionOffsets,
} from "./log_totals.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import type { Holdings } from "../subject_counts.ts";

/** The state of one log as of the last applied entry. */
export interface LogState extends LogSettings {
  readonly id: LogId;
  readonly name: string;
  /** Offset of the first live record. */
  readonly startOffset: number;
  /** Offset that the next record will get. */
  readonly nextOffset: number;
  /**
   * Lower bound on the indexes of the entries with live records, or 0 if the
   * log has never had records.
   */
  readonly firstIndex: number;
  /** Index of the last entry that contains records of the log. */
  readonly lastIndex: number;
  /** Approximate size of the entries with live records. */
  readonly sizeBytes: number;
  /** The latest append time of the log's entries, or 0 if there are none. See `limitAppendTimes`. */
  readonly appendedMs: number;
  /** Time at which the log was created. */
  readonly createdMs: number;
}

/** The subset of a log's state that is cheap to read during a scan. */
export interface LogSummary
  extends Pick<LogState, "id" | "firstIndex" | "sizeBytes"> {
  readonly settings: LogSettings;
}

/**
 * A summary of the deletions in a group. It changes whenever records may have
 * been deleted: by a trim, with their log, or by a newer record of their key.
 */
export interface DeletionMark {
  /** The number of logs that were deleted. */
  readonly logCount: number;
  /** The sum of all start offsets and of the next offsets of compacted logs. */
  readonly offsetSum: number;
}

/** The logs of a Raft group. */
export class Logs implements TableSection {
  #table = new LogTable();
  #locations = new RecordLocations(this.#table);
  #nextId = DEFAULT_LOG_ID + 1;
  #nameChangeCount = 0;
  /**
   * Index of the first entry with records of a log that is not in the table.
   */
  #firstUnknownIndex = Infinity;
  /** Whether records were seen for a log whose "create" command was lost. */
  #isCreateCommandLost = false;
  readonly #getCapacity: () => number;
  readonly #getRules: () => Rules;

  /** Creates a section with the default log. `getCapacity` bounds the other logs. */
  constructor(
    getCapacity: () => number = () => LOG_COUNT_MAX,
    getRules: () => Rules = () => CURRENT_RULES,
  ) {
    this.#getRules = getRules;
    this.#getCapacity = getCapacity;
    this.#table.add(DEFAULT_LOG_ID, DEFAULT_LOG, DEFAULT_LOG_SETTINGS);
  }

  /** Whether the label limits ignore the labels that describe the cluster. */
  get exemptsClusterLabels(): boolean {
    return this.#getRules().exemptsClusterLabels;
  }

  /** The number of logs by creator, without the default log and the ledgers. */
  get holdings(): Holdings {
    return this.#table.holdings;
  }

  /** Returns the rejection of `count` new logs if the table has no space for them. */
  checkCapacity(count: number): Rejection | undefined {
    const capacity = this.#getCapacity();
    if (this.holdings.total + count <= capacity) return undefined;
    return createRejection(
      "too_large",
      `Cannot create more topics or partitions: that would exceed the limit of ${capacity} partitions`,
    );
  }

  /** The number of logs, including `default` but not the hidden ones. */
  get size(): number {
    return this.#table.size - this.hiddenCount;
  }

  /** The number of ledgers and stores. */
  get hiddenCount(): number {
    return this.#table.hiddenCount;
  }

  /** Returns the ledger of a log and the stores of its queues. */
  listHidden(ownerId: LogId): LogId[] {
    return this.#table.listHidden(ownerId);
  }

  /** The IDs of the ledgers, by the ID of their owner. */
  get ledgers(): ReadonlyMap<LogId, LogId> {
    return this.#table.ledgers;
  }

  /** The ID that the next new log will get. */
  get nextId(): LogId {
    return this.#nextId as LogId;
  }

  /**
   * A counter that increases whenever a name may stop referring to the same
   * log. Callers use it to invalidate cached name lookups.
   */
  get nameChangeCount(): number {
    return this.#nameChangeCount;
  }

  /**
   * The index of the first entry with records of an unknown log, or Infinity if
   * there is no such entry. A log can be unknown because commands are skipped
   * after a damaged entry. The index is 0 if the damaged entry itself created
   * the log.
   */
  get firstUnknownLogIndex(): number {
    return this.#isCreateCommandLost ? 0 : this.#firstUnknownIndex;
  }

  /**
   * Returns the ID of the log with this name, or undefined if there is none.
   */
  findId(name: string): LogId | undefined {
    return this.#table.findId(name);
  }

  /**
   * Returns the time until which a deleted log may have had the name of this one:
   * its creation time, or 0 if no log was ever deleted.
   */
  getPredecessorEndMs(id: LogId): number {
    const table = this.#table;
    const row = table.findRow(id);
    const hasDeletedLogs = this.#nextId - 1 > table.size;
    return hasDeletedLogs && row !== undefined ? table.createdMs[row]! : 0;
  }

  /** Returns the name of a log, or undefined if the log does not exist. */
  name(id: LogId): string | undefined {
    const row = this.#table.findRow(id);
    return row === undefined ? undefined : this.#table.name(row);
  }

  /** The total length of the labels of all logs. */
  get labelChars(): number {
    return this.#table.labelChars;
  }

  /**
   * Returns the offset of the first live record, or undefined if the log does
   * not exist.
   */
  startOffset(id: LogId): number | undefined {
    const row = this.#table.findRow(id);
    return row === undefined ? undefined : this.#table.startOffset[row]!;
  }

  /**
   * Returns the offset of the next record, or undefined if the log does not
   * exist.
   */
  nextOffset(id: LogId): number | undefined {
    const row = this.#table.findRow(id);
    return row === undefined ? undefined : this.#table.nextOffset[row]!;
  }

  /** Reports whether a log exists and its offsets may have gaps. */
  mayHaveGaps(id: LogId): boolean {
    const row = this.#table.findRow(id);
    return row !== undefined && mayHaveGaps(this.#table.settings(row));
  }

  /**
   * Raises a log's next offset to at least `minNextOffset`, so that the offsets
   * of lost records are not reused.
   */
  raiseNextOffset(id: LogId, minNextOffset: number): void {
    const table = this.#table;
    const row = table.findRow(id);
    if (row === undefined) return;
    const currentNextOffset = table.nextOffset[row]!;
    if (minNextOffset <= currentNextOffset) return;
    if (this.#table.isEmpty(row)) table.startOffset[row] = minNextOffset;
    table.nextOffset[row] = minNextOffset;
  }

  /**
   * Keeps only the selected logs. If `default` is not selected, it is emptied
   * instead of removed.
   */
  retainLogs(isKept: (id: LogId) => boolean): void {
    const table = this.#table;
    // Iterate over IDs, because removing a log may renumber the rows.
    for (const id of [...this.ids()].filter((id) => !isKept(id))) {
      const row = table.findRow(id);
      if (row === undefined) continue;
      this.#locations.remove(id);
      if (id !== DEFAULT_LOG_ID) table.remove(row);
      else {
        table.appendedMs[row] = 0;
        this.#resetRow(row, 0);
      }
    }
  }

  /** Changes labels in the state of a backup. An empty value removes a label. */
  relabel(id: LogId, labels: ReadonlyMap<string, string>): void {
    const table = this.#table;
    const row = table.findRow(id);
    if (row === undefined) return;
    table.setSettings(row, applyLogChange(table.settings(row), { labels }));
  }

  /**
   * Empties every log and restarts it at the offset that `getStart` returns, so
   * that a restore can append its records again.
   */
  resetAllLogs(getStart: (log: LogState) => number): void {
    for (const id of this.ids()) {
      const [row, log] = [this.#table.findRow(id), this.get(id)];
      if (row !== undefined && log !== undefined) {
        this.#resetRow(row, getStart(log));
      }
    }
  }

  #resetRow(row: number, start: number): void {
    this.#locations.remove(this.#table.id(row));
    this.#table.startOffset[row] = start;
    this.#table.nextOffset[row] = start;
    this.#table.firstIndex[row] = 0;
    this.#table.lastIndex[row] = 0;
    this.#table.sizeBytes[row] = 0;
  }

  /**
   * Returns a lower bound on the indexes of all entries with live records, or
   * Infinity if there are none. `isIncluded` selects the logs by their ID and
   * their range of offsets; by default, all count.
   */
  firstLiveIndex(isIncluded?: RangeFilter): number {
    return findFirstLiveIndex(this.#table, isIncluded);
  }

  /** The current summary of all deletions. */
  get deletionMark(): DeletionMark {
    return {
      logCount: this.#nextId - 1 - this.#table.size,
      offsetSum: sumDeletionOffsets(this.#table),
    };
  }

  /**
   * Estimates the size of the live records of all logs from the offset that
   * `getOffset` returns for each, assuming that a log's records are equally large.
   */
  estimateBytesFrom(getOffset: (id: LogId) => number): number {
    return estimateBytesFrom(this.#table, getOffset);
  }

  /**
   * Yields the IDs of the non-empty logs that satisfy `predicate`. There can be
   * 100,000 logs, so it periodically yields undefined to let the caller pause.
   * It visits each log that exists throughout the scan once.
   */
  scanNonEmptyLogs(
    predicate: (log: LogSummary) => boolean,
  ): Generator<LogId | undefined> {
    return this.#scan((row) => {
      if (this.#table.isEmpty(row)) return false;
      const table = this.#table;
      const id = table.id(row);
      const firstIndex = table.firstIndex[row]!;
      const sizeBytes = table.sizeBytes[row]!;
      const settings = table.settings(row);
      return predicate({ id, settings, firstIndex, sizeBytes });
    });
  }

  /** Returns the settings of a log, if it exists. It is cheaper than `get`. */
  settings(id: LogId): LogSettings | undefined {
    const row = this.#table.findRow(id);
    return row === undefined ? undefined : this.#table.settings(row);
  }

  /** Returns the state of a log, or undefined if the log does not exist. */
  get(id: LogId): LogState | undefined {
    const table = this.#table;
    const row = table.findRow(id);
    if (row === undefined) return undefined;
    // Spreading the settings is ten times slower, and burdens the collector.
    const { retentionBytes, retentionMs, labels, createdBy } = table.settings(
      row,
    );
    return {
      retentionBytes,
      retentionMs,
      labels,
      createdBy,
      id,
      name: table.name(row),
      startOffset: table.startOffset[row]!,
      nextOffset: table.nextOffset[row]!,
      firstIndex: table.firstIndex[row]!,
      lastIndex: table.lastIndex[row]!,
      sizeBytes: table.sizeBytes[row]!,
      appendedMs: table.appendedMs[row]!,
      createdMs: table.createdMs[row]!,
    };
  }

  /**
   * Returns the location of a record, or undefined if the log does not exist.
   * `offset` must be within the log.
   */
  locate(id: LogId, offset: number): RecordLocation | undefined {
    const row = this.#table.findRow(id);
    return row === undefined ? undefined : this.#locations.locate(row, offset);
  }

  /** Yields the locations of all live records of a log in offset order. */
  *locations(id: LogId): Generator<RecordLocation> {
    const { startOffset = 0, nextOffset = 0 } = this.get(id) ?? {};
    for (let offset = startOffset; offset < nextOffset;) {
      const location = this.locate(id, offset);
      if (location === undefined) return;
      yield { ...location, offset };
      offset = location.endOffset;
    }
  }

  /** Reports whether an entry contains the live copy of at least one record. */
  isLive({ index, logId, baseOffset, recordCount }: {
    readonly index: number;
    readonly logId: LogId;
    readonly baseOffset: number;
    readonly recordCount: number;
  }): boolean {
    const row = recordCount > 0 ? this.#table.findRow(logId) : undefined;
    if (row === undefined) return false;
    const start = this.#table.startOffset[row]!;
    const firstLiveOffset = Math.max(baseOffset, start);
    return firstLiveOffset < baseOffset + recordCount &&
      this.#locations.locate(row, firstLiveOffset).firstIndex <= index;
  }

  /** The approximate size of the live records of all logs. */
  get sizeBytes(): number {
    const table = this.#table;
    let size = 0;
    table.forEachRow((row) => size += table.sizeBytes[row]!);
    return size;
  }

  /** The latest append time in any log, or 0 if there is none. */
  get appendedMs(): number {
    const table = this.#table;
    let latestMs = 0;
    for (const row of table.rows()) {
      latestMs = Math.max(latestMs, table.appendedMs[row]!);
    }
    return latestMs;
  }

  /** Lowers the latest append times to `timeMs`, so that wrong ones delay no expiry. */
  limitAppendTimes(timeMs: number): void {
    const { appendedMs } = this.#table;
    this.#table.forEachRow((row) => {
      appendedMs[row] = Math.min(appendedMs[row]!, Math.floor(timeMs));
    });
  }

  /** Returns the names of all logs except ledgers, in no particular order. */
  names(): Iterable<string> {
    return this.#table.names();
  }

  /** Yields the names in a range in order, and undefined between steps. */
  scanNames(range: NameRange): Generator<string | undefined> {
    return scanNames(() => this.#table, range);
  }

  /** Returns the logs whose settings satisfy `predicate`, which must be cheap. */
  *findBySettings(
    predicate: (settings: LogSettings) => boolean,
  ): Steps<LogState[]> {
    const found: LogState[] = [];
    const isMatch = (row: number) => predicate(this.#table.settings(row));
    for (const id of this.#scan(isMatch)) {
      if (id === undefined) yield;
      else found.push(this.get(id)!);
    }
    return found;
  }

  #scan(isMatch: (row: number) => boolean): Generator<LogId | undefined> {
    return scanRows(() => this.#table, isMatch);
  }

  /** Yields the logs that have labels. Only these can expire. */
  *labeledLogs(): Generator<LogState> {
    const ids = this.#scan((row) => this.#table.settings(row).labels.size > 0);
    for (const id of ids) if (id !== undefined) yield this.get(id)!;
  }

  /** Yields all log IDs in ascending order, which is creation order. */
  *ids(): Generator<LogId> {
    const table = this.#table;
    for (const row of table.rows()) yield table.id(row);
  }

  /**
   * Updates the offsets and size of a log with the records of an entry. Returns
   * a rejection if their log was deleted before they were committed.
   */
  apply(entry: CommittedEntry): CommandResult | undefined {
    const { logId, baseOffset, recordCount } = entry;
    if (recordCount === 0) return undefined;
    const table = this.#table;
    const row = table.findRow(logId);
    if (row === undefined) {
      // If the "create" command was lost to damage, its ID must not be assigned
      // to another log.
      this.#isCreateCommandLost ||= logId >= this.#nextId;
      this.#firstUnknownIndex = Math.min(this.#firstUnknownIndex, entry.index);
      this.#nextId = Math.max(this.#nextId, logId + 1);
      const message = "The topic was deleted before the records were appended";
      return createRejection("not_found", message);
    }
    const next = table.nextOffset[row]!;
    const endOffset = baseOffset + recordCount;
    // The base offset exceeds `next` after a gap, or if earlier entries are
    // damaged on this node.
    if (baseOffset < next && !entry.isCarried) {
      failAssertion(
        `Entry ${entry.index} of log ${logId} begins at ${baseOffset}, before ${next}`,
      );
    }
    const { imported, skipCount } = entry;
    const leavesGap = imported && (skipCount || imported.isPlaceholder);
    if (leavesGap && !this.mayHaveGaps(logId)) {
      // The entry cannot be rejected, so the limits on labels do not apply.
      table.setSettings(row, applyLogChange(table.settings(row), ALLOW_GAPS));
    }
    this.#locations.addEntry(row, {
      index: entry.index,
      offset: baseOffset - (skipCount ?? 0),
      endOffset,
    });
    table.nextOffset[row] = Math.max(next, endOffset);
    if (entry.isCarried) return undefined;
    if (imported && this.#getRules().tracksCopyPositions) {
      this.#advanceCopy(row, endOffset);
    }
    table.sizeBytes[row]! += entry.sizeBytes + (entry.expansionBytes ?? 0);
    const latestMs = Math.max(table.appendedMs[row]!, entry.appendTimeMs);
    table.appendedMs[row] = latestMs;
    return undefined;
  }

  /** Records in the label of a copy from Kafka that it has reached an offset. */
  #advanceCopy(row: number, offset: number): void {
    const settings = this.#table.settings(row);
    const label = settings.labels.get(KAFKA_COPY_LABEL);
    if (label === undefined) return;
    const labels = new Map(settings.labels)
      .set(KAFKA_COPY_LABEL, advanceKafkaCopyLabel(label, offset));
    this.#table.setSettings(row, { ...settings, labels });
  }

  /**
   * Executes a log command. The response is the new ID as a varint for
   * "create", and empty otherwise.
   */
  execute(bytes: Uint8Array, { appendTimeMs }: CommittedEntry): CommandResult {
    let command: LogCommand;
    try {
      command = decodeLogCommand(bytes);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
    return this.run(command, appendTimeMs);
  }

  /** Like `execute`, for a decoded command. */
  run(command: LogCommand, appendTimeMs: number): CommandResult {
    if (command.kind === "create") return this.#create(command, appendTimeMs);
    if (command.kind === "carried") {
      this.#locations.raiseFirstIndex(command.beforeIndex);
      return SUCCESS;
    }
    return this.#modify(command);
  }

  /**
   * Creates logs that share their settings, and returns their IDs. The caller
   * must have checked the names, and the limits on logs and labels.
   */
  createAll(
    names: readonly string[],
    { createdBy, change, createdMs }: {
      readonly createdBy: string;
      readonly change: LogChange;
      readonly createdMs: number;
    },
  ): LogId[] {
    const defaults = { ...DEFAULT_LOG_SETTINGS, createdBy };
    const settings = applyLogChange(defaults, change);
    return names.map((name) => {
      assert(this.findId(name) === undefined, "A new log's name is taken");
      return this.#add(name, settings, createdMs);
    });
  }

  /** Deletes logs. They must exist, and must not include the default log. */
  deleteAll(ids: ReadonlySet<LogId>): void {
    for (const id of ids) {
      const { ok } = this.run({ kind: "delete", id }, 0);
      assert(ok, "A log cannot be deleted");
    }
  }

  /**
   * Handles a command that follows a damaged entry. Only trims and deletions
   * are executed, because they identify the log by ID and delete the same
   * records regardless of any missed commands.
   */
  executeDespiteDamage(command: Command): CommandResult | undefined {
    const decoded = tryDecodeLogCommand(command);
    if (decoded?.kind === "create") this.skipIds(1);
    if (decoded?.kind !== "trim" && decoded?.kind !== "delete") return;
    return this.#modify(decoded);
  }

  /** Skips the IDs of logs whose creation is not executed because of damage. */
  skipIds(count: number): void {
    this.#nextId += count;
  }

  #modify(command: LogModification): CommandResult {
    const parts = {
      logs: this,
      table: this.#table,
      locations: this.#locations,
    };
    const result = modifyLog(parts, command);
    const releasesName = command.kind === "delete" || command.kind === "rename";
    if (result.ok && releasesName) this.#nameChangeCount += 1;
    if (result.ok && command.kind === "delete") {
      for (const id of this.listHidden(command.id)) {
        modifyLog(parts, { kind: "delete", id });
      }
    }
    return result;
  }

  #create(
    { name, createdBy, change }: Extract<LogCommand, { kind: "create" }>,
    createdMs: number,
  ): CommandResult {
    const table = this.#table;
    if (table.findId(name) !== undefined) return nameTakenRejection(name);
    const ownerId = findLedgerOwner(name);
    if (ownerId !== undefined && table.findRow(ownerId) === undefined) {
      return createRejection("not_found", "The topic was deleted");
    }
    const rejection = this.checkCapacity(ownerId === undefined ? 1 : 0);
    if (rejection !== undefined) return rejection;
    const settings = applyLogChange(
      { ...DEFAULT_LOG_SETTINGS, createdBy },
      change,
    );
    const problem = checkLabelLimits(settings, {
      before: DEFAULT_LOG_SETTINGS,
      table,
    });
    if (problem !== undefined) return createRejection("too_large", problem);
    const response = new ByteWriter();
    response.varint(this.#add(name, settings, createdMs));
    return { ok: true, response: response.finish() };
  }

  #add(name: string, settings: LogSettings, createdMs: number): LogId {
    const id = this.#nextId as LogId;
    this.#nextId += 1;
    const row = this.#table.add(id, name, settings);
    this.#table.createdMs[row] = createdMs;
    return id;
  }

  /**
   * Encodes the section: the next log ID, the table and the record locations.
   */
  *write(writer: ByteWriter): Steps {
    writer.varint(this.#nextId);
    yield* writeLogs(writer, this.#table);
    yield* this.#locations.write(writer);
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the logs of a group");
    this.#table.clear();
    this.#nextId = reader.varint();
    yield* readLogs(reader, this.#table);
    yield* this.#locations.read(reader);
    reader.end();
  }

  adopt(source: Logs): void {
    this.#table = source.#table;
    this.#locations = source.#locations;
    this.#nextId = source.#nextId;
    this.#nameChangeCount += 1;
    this.#firstUnknownIndex = Infinity;
    this.#isCreateCommandLost = false;
  }
}
