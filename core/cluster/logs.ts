/**
 * The logs of a group: their names, where they begin and end, how they are kept.
 * A section of the replicated state: changed by commands (log_commands.ts), and
 * by every entry with records.
 *
 * 1. An id is never given twice; `default` has 1 and is always there.
 * 2. Offsets of a log have no gap, and its start only grows.
 */
import { broken } from "../assert.ts";
import { ByteReader, ByteWriter } from "../byte_codec.ts";
import { isProglogError } from "../errors.ts";
import { DEFAULT_LOG_ID, type LogId } from "../ids.ts";
import { LOG_COUNT_MAX } from "../limits.ts";
import { DEFAULT_LOG } from "../names.ts";
import { decodeLogCommand, type LogCommand } from "./log_commands.ts";
import {
  changed,
  labelRefusal,
  type LogSettings,
  NO_SETTINGS,
} from "./log_settings.ts";
import { readLogs, writeLogs } from "./log_table_codec.ts";
import { LogPlaces, LogTable, type RecordPlace } from "./log_table.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  ReplicatedState,
} from "./replicated_state.ts";

/** The section's tag; permanent. */
export const LOGS = 2;

/** One log, as of what is applied. */
export interface LogState extends LogSettings {
  readonly id: LogId;
  readonly name: string;
  readonly startOffset: number;
  /** Of the next record. */
  readonly nextOffset: number;
  /** No entry below holds live records of it; 0 where none ever did. */
  readonly firstIndex: number;
  /** The last entry that holds records of it. */
  readonly lastIndex: number;
  /** Of its live entries, about. */
  readonly sizeBytes: number;
  /** The latest append time of its entries; 0 where there is none. */
  readonly appendedMs: number;
  readonly createdMs: number;
}

/** Looked at in one go. */
const GLANCES = 4_096;

/** A few facts of a log, without its name. */
export interface LogGlance
  extends Pick<LogState, "id" | "firstIndex" | "sizeBytes"> {
  readonly settings: LogSettings;
}

export class Logs implements ReplicatedState {
  readonly #table = new LogTable();
  readonly #places = new LogPlaces(this.#table);
  #nextId = 0;
  #nameChangeCount = 0;
  /** The first entry with records of a log that is not in the table. */
  #firstUnknownIndex = Infinity;
  /** Whether there are records of a log whose creation was not read. */
  #isCreationLost = false;

  constructor() {
    this.#begin();
  }

  /** `default` among them. */
  get size(): number {
    return this.#table.size;
  }

  /** Since the start of the process: who has found a log by its name looks again. */
  get nameChangeCount(): number {
    return this.#nameChangeCount;
  }

  /**
   * While commands are skipped: the first entry that may be needed by a log that
   * is not in the table. It is 0 if a damaged entry has created such a log.
   */
  get unknownLiveFrom(): number {
    return this.#isCreationLost ? 0 : this.#firstUnknownIndex;
  }

  idOf(name: string): LogId | undefined {
    return this.#table.idOf(name);
  }

  /** Offset of the first live record; undefined for a log that is not there. */
  startOffset(id: LogId): number | undefined {
    const row = this.#table.rowOf(id);
    return row === undefined ? undefined : this.#table.startOffset[row]!;
  }

  /** Offset of the next record; undefined for a log that is not there. */
  nextOffset(id: LogId): number | undefined {
    const row = this.#table.rowOf(id);
    return row === undefined ? undefined : this.#table.nextOffset[row]!;
  }

  /** Its last records are lost: the next one goes to `next`, or behind it. */
  endAt(id: LogId, next: number): void {
    const table = this.#table;
    const row = table.rowOf(id);
    if (row === undefined) return;
    const before = table.nextOffset[row]!;
    if (next <= before) return;
    if (this.#isEmpty(row)) table.startOffset[row] = next;
    table.nextOffset[row] = next;
  }

  /** Only these are left; `default` is as before its first record otherwise. */
  leave(isKept: (id: LogId) => boolean): void {
    const table = this.#table;
    // Rows move where others go.
    for (const id of [...this.ids()].filter((id) => !isKept(id))) {
      const row = table.rowOf(id);
      if (row === undefined) continue;
      this.#places.forget(id);
      if (id !== DEFAULT_LOG_ID) table.remove(row);
      else {
        table.appendedMs[row] = 0;
        this.#emptyAt(row, 0);
      }
    }
  }

  /** Changes labels in the state of a backup. An empty value removes a label. */
  relabel(id: LogId, labels: ReadonlyMap<string, string>): void {
    const table = this.#table;
    const row = table.rowOf(id);
    if (row === undefined) return;
    table.setSettings(row, changed(table.settings(row), { labels }));
  }

  /** Their records come again, from these offsets on. */
  empty(startOf: (log: LogState) => number): void {
    for (const id of this.ids()) {
      const [row, log] = [this.#table.rowOf(id), this.get(id)];
      if (row !== undefined && log !== undefined) {
        this.#emptyAt(row, startOf(log));
      }
    }
  }

  #emptyAt(row: number, start: number): void {
    this.#places.forget(this.#table.id(row));
    this.#table.startOffset[row] = start;
    this.#table.nextOffset[row] = start;
    this.#table.firstIndex[row] = 0;
    this.#table.lastIndex[row] = 0;
    this.#table.sizeBytes[row] = 0;
  }

  /** No entry before it holds live records, of any log; Infinity if there are none. */
  liveFrom(): number {
    const table = this.#table;
    let first = Infinity;
    for (const row of table.rows()) {
      if (this.#isEmpty(row)) continue;
      first = Math.min(first, table.firstIndex[row]!);
    }
    return first;
  }

  /**
   * Logs with records that fit the condition. There can be 100,000, so it yields
   * undefined now and then, where the caller may rest. It may miss logs that are created
   * or deleted meanwhile.
   */
  *withRecords(
    isMeant: (log: LogGlance) => boolean,
  ): Generator<LogId | undefined> {
    const table = this.#table;
    for (const row of table.rows()) {
      if (row % GLANCES === GLANCES - 1) yield undefined;
      if (this.#isEmpty(row)) continue;
      const id = table.id(row);
      const firstIndex = table.firstIndex[row]!;
      const sizeBytes = table.sizeBytes[row]!;
      const settings = table.settings(row);
      if (isMeant({ id, settings, firstIndex, sizeBytes })) yield id;
    }
  }

  get(id: LogId): LogState | undefined {
    const table = this.#table;
    const row = table.rowOf(id);
    if (row === undefined) return undefined;
    return {
      ...table.settings(row),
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

  /** Where the record at an offset is, which the log has. */
  placeOf(id: LogId, offset: number): RecordPlace | undefined {
    const row = this.#table.rowOf(id);
    return row === undefined ? undefined : this.#places.of(row, offset);
  }

  /** Yields the places of all live records of a log, in the order of their offsets. */
  *placesOf(id: LogId): Generator<RecordPlace> {
    const { startOffset = 0, nextOffset = 0 } = this.get(id) ?? {};
    for (let offset = startOffset; offset < nextOffset;) {
      const place = this.placeOf(id, offset);
      if (place === undefined) return;
      yield { ...place, offset };
      offset = place.endOffset;
    }
  }

  /** Whether an entry is the last one with some record that its log has. */
  isLive({ index, logId, baseOffset, recordCount }: {
    readonly index: number;
    readonly logId: LogId;
    readonly baseOffset: number;
    readonly recordCount: number;
  }): boolean {
    const row = recordCount > 0 ? this.#table.rowOf(logId) : undefined;
    if (row === undefined) return false;
    const start = this.#table.startOffset[row]!;
    const first = Math.max(baseOffset, start);
    return first < baseOffset + recordCount &&
      this.#places.of(row, first).firstIndex <= index;
  }

  /** Of all live records, about. */
  get sizeBytes(): number {
    const table = this.#table;
    let size = 0;
    for (const row of table.rows()) size += table.sizeBytes[row]!;
    return size;
  }

  /** The latest append time of all records; 0 where there is none. */
  get appendedMs(): number {
    const table = this.#table;
    let latestMs = 0;
    for (const row of table.rows()) {
      latestMs = Math.max(latestMs, table.appendedMs[row]!);
    }
    return latestMs;
  }

  /** In no order. */
  names(): Iterable<string> {
    return this.#table.names();
  }

  /** Those behind `after` that begin with `prefix`, sorted. */
  sortedNames(
    range: { readonly prefix: string; readonly after: string },
  ): Iterable<string> {
    return this.#table.sortedNames(range);
  }

  /** Those with labels, which may say that they end. */
  *withLabels(): Generator<LogState> {
    for (const row of this.#table.rows()) {
      if (this.#table.settings(row).labels.size === 0) continue;
      const log = this.get(this.#table.id(row));
      if (log !== undefined) yield log;
    }
  }

  #isEmpty(row: number): boolean {
    return this.#table.startOffset[row]! ===
      this.#table.nextOffset[row]!;
  }

  /** In the order of their ids, which is that of their creation. */
  *ids(): Generator<LogId> {
    for (const row of this.#table.rows()) yield this.#table.id(row);
  }

  /** Refuses the records of a log that was deleted before they were committed. */
  apply(entry: CommittedEntry): CommandResult | undefined {
    const { logId, baseOffset, recordCount } = entry;
    if (recordCount === 0) return undefined;
    const table = this.#table;
    const row = table.rowOf(logId);
    if (row === undefined) {
      // Where damage took the command that made it, no other log may get its id.
      this.#isCreationLost ||= logId >= this.#nextId;
      this.#firstUnknownIndex = Math.min(this.#firstUnknownIndex, entry.index);
      this.#nextId = Math.max(this.#nextId, logId + 1);
      const message = `Log ${logId} was deleted before this was appended`;
      return refused("not_found", message);
    }
    const next = table.nextOffset[row]!;
    const end = baseOffset + recordCount;
    // Above it where entries before this one are damaged here, and not known.
    if (baseOffset < next && !entry.isCarried) {
      broken(
        `Entry ${entry.index} of log ${logId} begins at ${baseOffset}, before ${next}`,
      );
    }
    this.#places.note(row, { index: entry.index, offset: baseOffset, end });
    table.nextOffset[row] = Math.max(next, end);
    if (entry.isCarried) return undefined;
    table.sizeBytes[row]! += entry.sizeBytes;
    const latestMs = Math.max(table.appendedMs[row]!, entry.appendTimeMs);
    table.appendedMs[row] = latestMs;
    return undefined;
  }

  /** A creation answers with the id as a varint, anything else with nothing. */
  execute(bytes: Uint8Array, { appendTimeMs }: CommittedEntry): CommandResult {
    let command: LogCommand;
    try {
      command = decodeLogCommand(bytes);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
    if (command.kind === "create") return this.#create(command, appendTimeMs);
    if (command.kind === "carried") {
      this.#places.passed(command.beforeIndex);
      return DONE;
    }
    const row = this.#table.rowOf(command.id);
    return row === undefined ? deleted(command.id) : this.#change(row, command);
  }

  /**
   * Handles a command that follows a damaged entry. Only trims and deletions are
   * executed: they name a log by id and delete the same records whatever was missed.
   */
  executeDespiteDamage(command: Command): CommandResult | undefined {
    const decoded = logCommandIn(command);
    if (decoded?.kind === "create") this.#nextId += 1;
    if (decoded?.kind !== "trim" && decoded?.kind !== "delete") return;
    const row = this.#table.rowOf(decoded.id);
    return row === undefined ? deleted(decoded.id) : this.#change(row, decoded);
  }

  #change(
    row: number,
    command: Exclude<LogCommand, { kind: "create" | "carried" }>,
  ): CommandResult {
    const table = this.#table;
    switch (command.kind) {
      case "alter": {
        const before = table.settings(row);
        const settings = changed(before, command.change);
        const refusal = labelRefusal(settings, { before, table });
        if (refusal !== undefined) return refused("too_large", refusal);
        table.setSettings(row, settings);
        return DONE;
      }
      case "delete":
        if (command.id === DEFAULT_LOG_ID) return keepsDefault("delete");
        this.#places.forget(command.id);
        table.remove(row);
        this.#nameChangeCount += 1;
        return DONE;
      case "rename":
        if (command.id === DEFAULT_LOG_ID) return keepsDefault("rename");
        if (table.idOf(command.name) !== undefined) return taken(command.name);
        table.rename(row, command.name);
        this.#nameChangeCount += 1;
        return DONE;
      case "trim":
        this.#trim(row, command);
        return DONE;
      case "weigh": {
        const sizeBytes = table.sizeBytes[row]! + command.missingBytes;
        table.sizeBytes[row] = Math.max(0, sizeBytes);
        return DONE;
      }
    }
  }

  #create(
    { name, createdBy, change }: Extract<LogCommand, { kind: "create" }>,
    createdMs: number,
  ): CommandResult {
    const table = this.#table;
    if (table.idOf(name) !== undefined) return taken(name);
    if (table.size > LOG_COUNT_MAX) {
      return refused(
        "too_large",
        `Cannot create ${name}: there are ${LOG_COUNT_MAX} logs, the most that there may be`,
      );
    }
    const settings = changed({ ...NO_SETTINGS, createdBy }, change);
    const refusal = labelRefusal(settings, { before: NO_SETTINGS, table });
    if (refusal !== undefined) return refused("too_large", refusal);
    const id = this.#nextId as LogId;
    this.#nextId += 1;
    const row = table.add(id, name, settings);
    table.createdMs[row] = createdMs;
    const answer = new ByteWriter();
    answer.varint(id);
    return { ok: true, answer: answer.finish() };
  }

  #trim(row: number, command: Extract<LogCommand, { kind: "trim" }>): void {
    const table = this.#table;
    const next = table.nextOffset[row]!;
    const startOffset = Math.min(command.startOffset, next);
    const before = table.startOffset[row]!;
    if (startOffset <= before) return;
    // As if all its records were alike: the leader weighs what is left.
    const leftShare = (next - startOffset) / (next - before);
    const sizeBytes = table.sizeBytes[row]! * leftShare;
    table.sizeBytes[row] = Math.round(sizeBytes);
    table.startOffset[row] = startOffset;
    this.#places.trimmed(row, command.firstIndex);
  }

  encode(): Uint8Array {
    const writer = new ByteWriter();
    writer.varint(this.#nextId);
    writeLogs(writer, this.#table);
    this.#places.write(writer);
    return writer.finish().slice();
  }

  reset(bytes: Uint8Array): void {
    this.#nameChangeCount += 1;
    this.#firstUnknownIndex = Infinity;
    this.#isCreationLost = false;
    this.#table.clear();
    this.#places.clear();
    if (bytes.length === 0) return this.#begin();
    const reader = new ByteReader(bytes, "the logs of a group");
    this.#nextId = reader.varint();
    readLogs(reader, this.#table);
    this.#places.read(reader);
    reader.end();
  }

  #begin(): void {
    this.#table.add(DEFAULT_LOG_ID, DEFAULT_LOG, NO_SETTINGS);
    this.#nextId = DEFAULT_LOG_ID + 1;
  }
}

const DONE: CommandResult = { ok: true, answer: new Uint8Array(0) };

/** Decodes a command of this section; undefined for any other or a malformed one. */
export function logCommandIn(
  command: Command | undefined,
): LogCommand | undefined {
  if (command?.section !== LOGS) return undefined;
  try {
    return decodeLogCommand(command.bytes);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

/** Returns the log that a command deletes. The default log cannot be deleted. */
export function deletedLog(command: Command | undefined): LogId | undefined {
  const decoded = logCommandIn(command);
  const isDeleted = decoded?.kind === "delete" && decoded.id !== DEFAULT_LOG_ID;
  return isDeleted ? decoded.id : undefined;
}

/** Returns the log that a command deletes or renames. */
export function logLosingItsName(command: Command): LogId | undefined {
  const decoded = logCommandIn(command);
  const losesName = decoded?.kind === "delete" || decoded?.kind === "rename";
  return losesName ? decoded.id : undefined;
}

/** Whether a command serves to free disk space, so that it may use the reserve. */
export function freesSpace(command: Command): boolean {
  const decoded = logCommandIn(command);
  if (decoded?.kind === "alter") {
    const { retentionBytes, retentionMs } = decoded.change;
    return retentionBytes !== undefined || retentionMs !== undefined;
  }
  return decoded !== undefined && decoded.kind !== "create" &&
    decoded.kind !== "rename";
}

type Refusal = Extract<CommandResult, { ok: false }>;

/** Why a command on logs was refused, in words. */
function refused(reason: Refusal["reason"], message: string): Refusal {
  return { ok: false, reason, message };
}

function deleted(id: LogId): Refusal {
  return refused("not_found", `There is no log ${id} any more`);
}

function taken(name: string): Refusal {
  return refused("already_exists", `There is a log "${name}" already`);
}

function keepsDefault(verb: string): Refusal {
  return refused(
    "invalid_argument",
    `Cannot ${verb} the log "${DEFAULT_LOG}": requests that name none mean it`,
  );
}
