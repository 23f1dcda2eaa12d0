/**
 * The cursors section of the replicated state. It stores each consumer's
 * committed offset and the lease that allows a consumer to advance it. Only
 * commands change it. It does not check offsets against the end of the log or
 * expire leases; the leader does both before it proposes a command.
 *
 * Invariants:
 * 1. An offset never decreases, except through a reset or the commit of a
 *    consumer group.
 * 2. An epoch is the index of the entry that assigned it, plus the highest
 *    epoch of a restored backup. Epochs therefore increase, and a recreated
 *    cursor never reuses one.
 * 3. A commit is accepted only with the current epoch, or without an epoch
 *    while the cursor has no holder.
 */
import { assert } from "../../assert.ts";
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { readList } from "../../bytes/byte_steps.ts";
import { isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { CURSOR_COUNT_MAX, CURSORS_PER_CREATOR_MAX } from "../../limits.ts";
import { capitalize, QUEUE_HOLDER } from "../../text/vocabulary.ts";
import type { Steps } from "../../timing/steps.ts";
import {
  type CursorCommand,
  type CursorCommit,
  type CursorRef,
  decodeCursorCommand,
} from "./cursor_commands.ts";
import type { Logs } from "../logs/logs.ts";
import type {
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import { type Holdings, SubjectCounts } from "../subject_counts.ts";
import { TABLE_LIMIT_KIND, TABLE_REMEDIES } from "../tables.ts";
import { describeReader } from "../logs/log_descriptions.ts";

/** The replicated state of one cursor. */
export interface CursorState extends CursorRef {
  /** The first offset that has not been processed. */
  readonly offset: number;
  /** Epoch of the latest lease or reset, or 0 if there has been none. */
  readonly epoch: number;
  /** Name of the lease holder, or empty if the cursor is not leased. */
  readonly holder: string;
  /** Duration of the lease, or 0 if there is none. */
  readonly leaseMs: number;
  /**
   * The retention hold: the maximum size of the unread records that the cursor
   * protects from retention, or 0 for none.
   */
  readonly holdBytesMax: number;
  /** Time at which the cursor was created. It can be 0 in a consumer group (consumer_groups.ts). */
  readonly createdMs: number;
  /** Certificate subject of the creator, or empty if unknown. */
  readonly createdBy: string;
  /** Time at which the offset last advanced, or 0 if it never has. */
  readonly committedMs: number;
}

/**
 * The possible results of a cursor commit, indexed by their code in the
 * response. "fenced" means that the commit has a stale epoch.
 */
export const COMMIT_RESULTS = ["done", "fenced", "not_found"] as const;
/** The result of one commit within a "commit" command. */
export type CommitResult = typeof COMMIT_RESULTS[number];

/** A section that keeps state about cursors. */
export interface CursorObserver {
  /** Called after a cursor command has changed the offset of a cursor. */
  cursorMoved(cursor: CursorRef, timeMs: number): void;
  /** Called after a cursor has been deleted for any reason. */
  cursorDeleted(cursor: CursorRef): void;
}

/** The cursors of all logs of a Raft group. */
export class Cursors implements TableSection {
  /** Called with a cursor that is deleted or gets a new epoch. */
  onEpochEnded: (cursor: CursorRef) => void = () => undefined;
  /** The cursors, in creation order. */
  #cursors = new Map<string, CursorState>();
  /** The logs in which each name has a cursor. */
  #logIdsByName = new Map<string, Set<LogId>>();
  /** Number of cursors per partition and creator, keyed by `quotaKey`. */
  #countsByCreator = new Map<string, number>();
  readonly #logs: Pick<Logs, "nextOffset">;
  readonly #getRestoredEpochMax: () => number;
  readonly #getCapacity: () => number;
  #holdings = new SubjectCounts();
  #observer: CursorObserver | undefined;

  /**
   * Creates an empty section. `logs` must reflect the same applied entry.
   * `getRestoredEpochMax` returns the highest epoch of a restored backup, and
   * `getCapacity` the maximum number of cursors.
   */
  constructor(
    logs: Pick<Logs, "nextOffset">,
    { getRestoredEpochMax = () => 0, getCapacity = () => CURSOR_COUNT_MAX }: {
      readonly getRestoredEpochMax?: () => number;
      readonly getCapacity?: () => number;
    } = {},
  ) {
    this.#getCapacity = getCapacity;
    this.#logs = logs;
    this.#getRestoredEpochMax = getRestoredEpochMax;
  }

  /** Sets the observer. `reset` does not notify it. */
  observe(observer: CursorObserver): void {
    this.#observer = observer;
  }

  /** The number of cursors by creator. */
  get holdings(): Holdings {
    return this.#holdings;
  }

  /** The number of cursors. */
  get size(): number {
    return this.#cursors.size;
  }

  /** Returns a cursor, or undefined if it does not exist. */
  get(cursor: CursorRef): CursorState | undefined {
    return this.#cursors.get(cursorKey(cursor));
  }

  /** Returns all cursors in creation order. */
  values(): Iterable<CursorState> {
    return this.#cursors.values();
  }

  /** Returns the logs that have a cursor with a name. */
  listLogs(name: string): LogId[] {
    return [...this.#logIdsByName.get(name) ?? []];
  }

  /** Deletes the cursors of several logs in one pass. */
  deleteByLogs(logIds: ReadonlySet<LogId>): void {
    for (const cursor of this.#cursors.values()) {
      if (logIds.has(cursor.logId)) this.#delete(cursor);
    }
  }

  /**
   * Executes a cursor command. The response is one `CommitResult` byte per
   * commit for "commit", the new epoch as a varint for "acquire", and empty
   * otherwise.
   */
  execute(bytes: Uint8Array, entry: CommittedEntry): CommandResult {
    let command: CursorCommand;
    try {
      command = decodeCursorCommand(bytes);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return { ok: false, reason: error.code, message: error.message };
    }
    if (command.kind === "commit") return this.#commitAll(command, entry);
    const cursor = this.get(command);
    if (command.kind === "put") return this.#put(command, cursor, entry);
    if (cursor === undefined) return notFoundResult(command);
    return this.#modify(command, cursor, entry);
  }

  /** Executes a command that modifies an existing cursor. */
  #modify(
    command: Exclude<CursorCommand, { kind: "commit" | "put" }>,
    cursor: CursorState,
    { index, appendTimeMs }: CommittedEntry,
  ): CommandResult {
    const epoch = this.#getRestoredEpochMax() + index;
    switch (command.kind) {
      case "reset": {
        const { offset, expectedOffset = cursor.offset } = command;
        if (expectedOffset !== cursor.offset) return movedResult(cursor);
        this.#set({ ...cursor, offset, epoch, holder: "", leaseMs: 0 });
        this.#observer?.cursorMoved(cursor, appendTimeMs);
        return SUCCESS;
      }
      case "delete":
        this.#delete(cursor);
        return SUCCESS;
      case "acquire": {
        if (command.expectedEpoch !== cursor.epoch) return fencedResult(cursor);
        const { holder, leaseMs } = command;
        this.#set({ ...cursor, epoch, holder, leaseMs });
        const response = new ByteWriter();
        response.varint(epoch);
        return { ok: true, response: response.finish() };
      }
      case "release":
        if (command.epoch !== cursor.epoch) return fencedResult(cursor);
        this.#set({ ...cursor, holder: "", leaseMs: 0 });
        return SUCCESS;
    }
  }

  /** Creates a cursor, or updates the retention hold of an existing one. */
  #put(
    command: Extract<CursorCommand, { kind: "put" }>,
    existing: CursorState | undefined,
    { appendTimeMs }: Pick<CommittedEntry, "appendTimeMs">,
  ): CommandResult {
    const { logId, name, offset, holdBytesMax, createdBy = "" } = command;
    if (existing !== undefined) {
      const newHoldBytesMax = holdBytesMax ?? existing.holdBytesMax;
      this.#set({ ...existing, holdBytesMax: newHoldBytesMax });
      return SUCCESS;
    }
    if (this.#logs.nextOffset(logId) === undefined) {
      const message = `Cannot create ${
        describeReader(name)
      }: its topic was deleted`;
      return { ok: false, reason: "not_found", message };
    }
    const capacity = this.#getCapacity();
    if (this.size >= capacity) {
      return {
        ok: false,
        reason: "too_large",
        message: `Cannot create ${
          describeReader(name)
        }: the limit of ${capacity} cursors has been reached`,
      };
    }
    if (
      (this.#countsByCreator.get(quotaKey(logId, createdBy)) ?? 0) >=
      CURSORS_PER_CREATOR_MAX
    ) {
      return {
        ok: false,
        reason: "too_large",
        message: `Cannot create ${
          describeReader(name)
        }: the limit of ${CURSORS_PER_CREATOR_MAX} cursors per partition and creator has been reached. ${TABLE_REMEDIES.cursors}`,
        details: { kind: TABLE_LIMIT_KIND, table: "cursors" },
      };
    }
    this.#add({
      logId,
      name,
      offset,
      epoch: 0,
      holder: "",
      leaseMs: 0,
      holdBytesMax: holdBytesMax ?? 0,
      createdMs: appendTimeMs,
      createdBy,
      committedMs: 0,
    });
    return SUCCESS;
  }

  #commitAll(
    { commits }: Extract<CursorCommand, { kind: "commit" }>,
    { appendTimeMs }: CommittedEntry,
  ): CommandResult {
    const response = new Uint8Array(commits.length);
    for (const [position, commit] of commits.entries()) {
      const result = this.commit(commit, appendTimeMs);
      response[position] = COMMIT_RESULTS.indexOf(result);
    }
    return { ok: true, response };
  }

  /** Returns the result that a commit would have, without applying it. */
  checkCommit(commit: CursorCommit): CommitResult {
    const cursor = this.get(commit);
    if (cursor === undefined) return "not_found";
    const hasCurrentEpoch = commit.epoch === cursor.epoch;
    const isUnleased = commit.epoch === 0 && cursor.holder === "";
    if (!hasCurrentEpoch && !isUnleased) return "fenced";
    return "done";
  }

  /**
   * Applies one commit. A commit at or below the current offset succeeds
   * without effect.
   */
  commit(commit: CursorCommit, committedMs: number): CommitResult {
    const result = this.checkCommit(commit);
    if (result !== "done") return result;
    const cursor = this.get(commit)!;
    const { offset } = commit;
    if (offset <= cursor.offset) return "done";
    this.#set({ ...cursor, offset, committedMs });
    this.#observer?.cursorMoved(cursor, committedMs);
    return "done";
  }

  /**
   * Moves the cursor of a consumer group to any offset, creating the cursor if
   * necessary. If the cursor is leased, a new epoch fences the holder.
   */
  commitForGroup(
    target: CursorRef & Pick<CursorState, "offset" | "createdBy" | "createdMs">,
    entry: CommittedEntry,
  ): CommandResult {
    if (this.get(target) === undefined) {
      const put = { kind: "put", ...target, holdBytesMax: undefined } as const;
      const created = this.#put(put, undefined, entry);
      if (!created.ok) return created;
    }
    const cursor = this.get(target);
    assert(cursor !== undefined, `Cursor ${target.name} was not created`);
    this.#set({
      ...cursor,
      offset: target.offset,
      createdMs: target.createdMs,
      epoch: cursor.holder === ""
        ? cursor.epoch
        : this.#getRestoredEpochMax() + entry.index,
      holder: "",
      leaseMs: 0,
      committedMs: entry.appendTimeMs,
    });
    return SUCCESS;
  }

  /** Sets fields of a cursor for an import or a lost command, creating it if necessary. */
  overwrite({ logId, name }: CursorRef, fields: Partial<CursorState>): void {
    const put = { kind: "put", logId, name, offset: 0 } as const;
    const { ok } = this.#put(put, this.get(put), { appendTimeMs: 0 });
    if (ok) this.#set({ ...this.get(put)!, ...fields });
  }

  /** Reports whether the limits allow the creation of all of these cursors. */
  hasRoomFor(
    added: readonly Pick<CursorState, "logId" | "createdBy">[],
  ): boolean {
    return this.size + added.length <= this.#getCapacity() &&
      Map.groupBy(added, ({ logId, createdBy }) => quotaKey(logId, createdBy))
        .entries().every(([key, { length }]) =>
          (this.#countsByCreator.get(key) ?? 0) + length <=
          CURSORS_PER_CREATOR_MAX
        );
  }

  /** Deletes the cursor of a consumer group, if it exists. */
  deleteForGroup(ref: CursorRef): void {
    const cursor = this.get(ref);
    if (cursor !== undefined) this.#delete(cursor);
  }

  /**
   * Assigns a cursor to a work queue, creating the cursor if necessary. The
   * cursor gets a new epoch, which fences any consumer that holds the old one.
   */
  assignToQueue(
    { logId, name, offset, createdBy }: CursorRef & {
      readonly offset: number;
      readonly createdBy: string;
    },
    entry: CommittedEntry,
  ): CursorState | Extract<CommandResult, { ok: false }> {
    const ref = { logId, name };
    if (this.get(ref) === undefined) {
      const putFields = { ...ref, offset, holdBytesMax: undefined, createdBy };
      const created = this.#put(
        { kind: "put", ...putFields },
        undefined,
        entry,
      );
      if (!created.ok) return created;
    }
    const cursor = this.get(ref);
    assert(cursor !== undefined, `Cursor ${name} was not created`);
    const epoch = this.#getRestoredEpochMax() + entry.index;
    const assigned = { ...cursor, epoch, holder: QUEUE_HOLDER, leaseMs: 0 };
    this.#set(assigned);
    return assigned;
  }

  /**
   * Advances a work queue's cursor to `offset`, below which all jobs are
   * finished.
   */
  advanceQueue(
    ref: CursorRef,
    { offset, advancedAtMs }: {
      readonly offset: number;
      readonly advancedAtMs: number;
    },
  ): void {
    const cursor = this.get(ref);
    if (cursor === undefined || offset <= cursor.offset) return;
    this.#set({ ...cursor, offset, committedMs: advancedAtMs });
  }

  /**
   * Prepares the section for a backup: keeps only the cursors of the selected
   * logs and releases their leases.
   */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    for (const cursor of this.#cursors.values()) {
      if (isKept(cursor.logId)) {
        this.#set({ ...cursor, holder: "", leaseMs: 0 });
      } else this.#delete(cursor);
    }
  }

  #add(cursor: CursorState): void {
    this.#holdings.add(cursor.createdBy, 1);
    const key = quotaKey(cursor.logId, cursor.createdBy);
    this.#countsByCreator.set(key, (this.#countsByCreator.get(key) ?? 0) + 1);
    const logIds = this.#logIdsByName.get(cursor.name) ?? new Set();
    this.#logIdsByName.set(cursor.name, logIds.add(cursor.logId));
    this.#set(cursor);
  }

  #delete(cursor: CursorState): void {
    this.#holdings.add(cursor.createdBy, -1);
    const key = quotaKey(cursor.logId, cursor.createdBy);
    const remaining = (this.#countsByCreator.get(key) ?? 0) - 1;
    if (remaining > 0) this.#countsByCreator.set(key, remaining);
    else this.#countsByCreator.delete(key);
    const logIds = this.#logIdsByName.get(cursor.name);
    logIds?.delete(cursor.logId);
    if (logIds?.size === 0) this.#logIdsByName.delete(cursor.name);
    this.#cursors.delete(cursorKey(cursor));
    this.onEpochEnded(cursor);
    this.#observer?.cursorDeleted(cursor);
  }

  #set(cursor: CursorState): void {
    const key = cursorKey(cursor);
    const previous = this.#cursors.get(key);
    if (previous && previous.epoch !== cursor.epoch) this.onEpochEnded(cursor);
    this.#cursors.set(key, cursor);
  }

  /**
   * Encodes the section:
   * ```
   * count | count x { log | name | offset | epoch | holder | lease in ms | hold |
   *                   created | committed } | count x { creator }
   * ```
   * Numbers are varints. The creators are omitted if none is known. The layout
   * is permanent.
   */
  *write(writer: ByteWriter): Steps {
    let hasCreators = false;
    writer.varint(this.size);
    for (const cursor of this.#cursors.values()) {
      writer.varint(cursor.logId);
      writer.text(cursor.name);
      writer.varint(cursor.offset);
      writer.varint(cursor.epoch);
      writer.text(cursor.holder);
      writer.varint(cursor.leaseMs);
      writer.varint(cursor.holdBytesMax);
      writer.varint(cursor.createdMs);
      writer.varint(cursor.committedMs);
      hasCreators ||= cursor.createdBy !== "";
      yield;
    }
    if (!hasCreators) return;
    for (const { createdBy } of this.#cursors.values()) {
      writer.text(createdBy);
      yield;
    }
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the cursors of a group");
    const decoded: CursorState[] = [];
    yield* readList(reader, { read: readCursor }, (row) => decoded.push(row));
    const hasCreators = !reader.isAtEnd;
    for (const cursor of decoded) {
      if (hasCreators) Object.assign(cursor, { createdBy: reader.text() });
      this.#add(cursor);
      yield;
    }
    reader.end();
  }

  adopt(source: Cursors): void {
    this.#cursors = source.#cursors;
    this.#logIdsByName = source.#logIdsByName;
    this.#countsByCreator = source.#countsByCreator;
    this.#holdings = source.#holdings;
  }
}

const SUCCESS: CommandResult = { ok: true, response: new Uint8Array(0) };

/**
 * Returns the map key of a cursor. It is unique because a log ID contains no
 * space.
 */
function cursorKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

function quotaKey(logId: LogId, createdBy: string): string {
  return `${logId} ${createdBy}`;
}

function readCursor(reader: ByteReader): CursorState {
  const logId = reader.varint() as LogId;
  const name = reader.text();
  const offset = reader.varint();
  const epoch = reader.varint();
  const holder = reader.text();
  const leaseMs = reader.varint();
  const holdBytesMax = reader.varint();
  const createdMs = reader.varint();
  const committedMs = reader.varint();
  return {
    epoch,
    holder,
    leaseMs,
    logId,
    name,
    offset,
    holdBytesMax,
    createdMs,
    createdBy: "",
    committedMs,
  };
}

function notFoundResult({ name }: CursorRef): CommandResult {
  const message = `There is no ${describeReader(name)}`;
  return { ok: false, reason: "not_found", message };
}

function movedResult({ name, offset }: CursorState): CommandResult {
  const message = `Cannot shift ${
    describeReader(name)
  }: a concurrent request moved it to offset ${offset}`;
  return { ok: false, reason: "conflict", message };
}

function fencedResult({ name, epoch, holder }: CursorState): CommandResult {
  const detail = holder === ""
    ? "It was reset or released"
    : `It is held by ${holder}`;
  return {
    ok: false,
    reason: "fenced",
    message: `${
      capitalize(describeReader(name))
    } is now at epoch ${epoch}. ${detail}`,
  };
}
