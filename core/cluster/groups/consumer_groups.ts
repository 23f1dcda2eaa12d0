/**
 * The consumer groups section of the replicated state. It stores the owner and
 * the latest generation of each Kafka consumer group, and the parts of its commits
 * that do not fit in a cursor. The leader checks permissions and generations
 * before it proposes a command.
 *
 * Invariants:
 * 1. A group has an entry in `offsets` only for a log on which its cursor exists.
 * 2. No two groups have the same cursor name.
 * 3. A generation changes in one step, however many entries carry it.
 * 4. An import changes only an unused offset, and every other write makes it used.
 * 5. A share group has no offsets, never expires, and keeps its type until its deletion.
 * 6. A cursor that a member's commit creates has no creation time until a commit to the
 *    empty group, such as a reset, gives it one.
 */
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { concatBytes } from "../../bytes/bytes.ts";
import { type ErrorCode, isProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { GENERATION_BYTES_MAX } from "../../limits.ts";
import type { Rules } from "../../migration/rules.ts";
import { quoteName } from "../../names.ts";
import type { Steps } from "../../timing/steps.ts";
import { HOUR_MS } from "../../timing/time.ts";
import {
  type ConsumerGroupCommand,
  decodeGeneration,
  decodeGroupCommand,
  type GenerationPart,
  type GroupCommit,
  type GroupGeneration,
  readGroup,
  UPLOAD,
  writeGroup,
} from "./consumer_group_codec.ts";
import {
  generationGrowth,
  groupBytes,
  GroupQuota,
  offsetBytes,
  type Usage,
} from "./consumer_group_quota.ts";
import type {
  CommittedOffset,
  Generation,
  GroupIdentity,
  OffsetDetails,
  StoredGroup,
} from "./consumer_group_types.ts";
import type { CursorRef } from "../cursors/cursor_commands.ts";
import type { CursorObserver, Cursors } from "../cursors/cursors.ts";
import { applyGenerationChange, isShareGroup } from "./generation_changes.ts";
import type { Logs } from "../logs/logs.ts";
import type { Queues } from "../queues/queues.ts";
import type {
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import type { Holdings, TableCounts } from "../subject_counts.ts";
import { type ClockState, getLatestTimeMs } from "../trusted_time.ts";

/**
 * The possible results of committing one offset, indexed by their code in the
 * response. "cursor_taken" means that the cursor is a work queue or belongs to
 * another reader, and "group_taken" that another subject created the group first.
 */
export const OFFSET_RESULTS = [
  "done",
  "log_deleted",
  "cursor_taken",
  "group_taken",
  "limit_reached",
] as const;
/** The result of committing one offset. */
export type OffsetResult = typeof OFFSET_RESULTS[number];

/** The sections that the consumer groups depend on. */
export interface ConsumerGroupsParts {
  readonly logs: Pick<Logs, "get">;
  readonly cursors: Cursors;
  readonly queues: Pick<Queues, "get">;
  readonly rules: Rules;
  readonly storage: { readonly clock: ClockState | undefined };
  readonly transactions: {
    hasPendingOffset(groupId: string, logId?: LogId): boolean;
    deletePendingOffsets(groupId: string, logIds?: readonly LogId[]): void;
  };
}

interface MutableGroup extends GroupIdentity {
  generation: Generation | undefined;
  activeMs: number;
  readonly offsets: Map<LogId, OffsetDetails>;
}

/** The parts of a generation that have been applied so far. */
interface Upload {
  readonly checksum: number;
  readonly parts: Uint8Array[];
  sizeBytes: number;
}

/**
 * The largest backward step of the clock that the idle time of a group ignores. Such a step
 * is usually a correction, and is small next to the expiry. It is permanent.
 */
const IGNORED_STEP_MAX_MS = HOUR_MS;
const SUCCESS: CommandResult = { ok: true, response: new Uint8Array(0) };
const NO_DETAILS: OffsetDetails = { negativeOffset: 0, metadata: "" };

/** The consumer groups of a Raft group. */
export class ConsumerGroups implements TableSection, CursorObserver {
  readonly #parts: ConsumerGroupsParts;
  /** The groups by ID, in creation order. */
  #groups = new Map<string, MutableGroup>();
  #groupsByCursorName = new Map<string, MutableGroup>();
  readonly #quota: GroupQuota;
  #upload: Upload | undefined;

  /**
   * Creates an empty section that observes `parts.cursors`. `getCapacity` returns
   * the maximum number of groups.
   */
  constructor(parts: ConsumerGroupsParts, getCapacity: () => number) {
    this.#quota = new GroupQuota(getCapacity);
    this.#parts = parts;
    parts.cursors.observe(this);
  }

  /** The number of groups by owner. */
  get holdings(): Holdings {
    return this.#quota.holdings;
  }

  /** The number of groups. */
  get size(): number {
    return this.#groups.size;
  }

  /** Returns a group, or undefined if it does not exist. */
  get(groupId: string): StoredGroup | undefined {
    return this.#groups.get(groupId);
  }

  /** Returns the group whose cursors have this name, if there is one. */
  findByCursorName(name: string): StoredGroup | undefined {
    return this.#groupsByCursorName.get(name);
  }

  /** Returns all groups in creation order. */
  values(): Iterable<StoredGroup> {
    return this.#groups.values();
  }

  /** Returns the offset that a group has committed in a log, if any. */
  getOffset(groupId: string, logId: LogId): CommittedOffset | undefined {
    const group = this.#groups.get(groupId);
    const details = group?.offsets.get(logId);
    if (group === undefined || details === undefined) return undefined;
    const cursor = this.#parts.cursors.get({ logId, name: group.cursorName });
    if (cursor === undefined) return undefined;
    const { negativeOffset, metadata } = details;
    return { logId, offset: negativeOffset || cursor.offset, metadata };
  }

  /**
   * Returns the offset at which a group resumes in a log: its commit, or else the
   * position of a native cursor that its first commit would adopt.
   */
  getResumeOffset(
    identity: GroupIdentity,
    logId: LogId,
  ): CommittedOffset | undefined {
    const committed = this.getOffset(identity.id, logId);
    if (committed || !this.#mayUseCursor(identity, logId)) return committed;
    const cursor = this.#parts.cursors.get({
      logId,
      name: identity.cursorName,
    });
    return cursor && { logId, offset: cursor.offset, metadata: "" };
  }

  /**
   * Returns the logs in which a group has no offset, but resumes at a native cursor that
   * its first commit would adopt.
   */
  listAdoptableLogs(identity: GroupIdentity): LogId[] {
    const offsets = this.#groups.get(identity.id)?.offsets;
    return this.#parts.cursors.listLogs(identity.cursorName).filter((logId) =>
      !offsets?.has(logId) && this.#mayUseCursor(identity, logId)
    );
  }

  /**
   * Reports whether a group has had no members and no commits since a time, and
   * no native reader or open transaction uses its cursors. A share group is never idle.
   */
  isIdle(group: StoredGroup, sinceMs: number): boolean {
    if (isShareGroup(group)) return false;
    if (group.activeMs >= sinceMs || hasMembers(group)) return false;
    if (this.#parts.transactions.hasPendingOffset(group.id)) return false;
    return !group.offsets.keys().some((logId) =>
      this.#parts.cursors.get({ logId, name: group.cursorName })?.holder
    );
  }

  /** Reports whether a group would resume at one of its offsets: retention has not passed it. */
  hasPosition({ offsets, cursorName: name }: StoredGroup): boolean {
    const { logs, cursors } = this.#parts;
    return offsets.entries().some(([logId, { negativeOffset }]) =>
      negativeOffset === 0 &&
      (cursors.get({ logId, name })?.offset ?? -1) >=
        (logs.get(logId)?.startOffset ?? Infinity)
    );
  }

  /** Returns the size of all groups, in total and by owner. */
  countBytes(): TableCounts {
    return this.#quota.countBytes();
  }

  /**
   * Reports whether anything but an import has joined a group or moved its cursors.
   * An import leaves no commit time, and a native reset or lease leaves an epoch.
   */
  isUsed(groupId: string): boolean {
    if (this.#parts.transactions.hasPendingOffset(groupId)) return true;
    const group = this.#groups.get(groupId);
    if (group === undefined) return false;
    return group.generation !== undefined ||
      group.offsets.keys().some((logId) =>
        this.#isCursorUsed({ logId, name: group.cursorName })
      );
  }

  /** Reports whether anything but an import has moved an offset, or is about to. */
  isOffsetUsed({ id, cursorName: name }: GroupIdentity, logId: LogId): boolean {
    return this.#isCursorUsed({ logId, name }) ||
      this.#parts.transactions.hasPendingOffset(id, logId);
  }

  /**
   * Reports whether a member chose where an offset starts, as `auto.offset.reset` does, and
   * nothing has reset it since (invariant 6).
   */
  isSelfStarted({ cursorName: name }: GroupIdentity, logId: LogId): boolean {
    const cursor = this.#parts.cursors.get({ logId, name });
    return cursor?.createdMs === 0 && cursor.committedMs !== 0 &&
      cursor.epoch === 0;
  }

  #isCursorUsed(ref: CursorRef): boolean {
    const { committedMs = 0, epoch = 0 } = this.#parts.cursors.get(ref) ?? {};
    return committedMs !== 0 || epoch !== 0;
  }

  /**
   * Executes a command. The response is one `OffsetResult` byte per offset for
   * "commit" and "import", and empty otherwise.
   */
  execute(bytes: Uint8Array, entry: CommittedEntry): CommandResult {
    try {
      return this.#execute(decodeGroupCommand(bytes), entry);
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
      return reject(error.code, error.message);
    }
  }

  #execute(
    command: ConsumerGroupCommand,
    entry: CommittedEntry,
  ): CommandResult {
    switch (command.kind) {
      case "commit":
        return this.commitAll(command.commits, entry);
      case "import":
        return this.#importAll(command.commits, entry);
      case "part":
        return this.#addPart(command);
      case "save":
        return this.#completeUpload(command, entry);
      case "delete_offsets":
        this.#deleteOffsets(this.#groups.get(command.groupId), command.logIds);
        this.#parts.transactions.deletePendingOffsets(
          command.groupId,
          command.logIds,
        );
        return SUCCESS;
      case "delete":
        return this.#deleteIfEmpty(command.groupId);
      case "expire":
        for (const name of command.cursorNames) {
          this.#expire(name, command.idleBeforeMs, entry);
        }
        return SUCCESS;
    }
  }

  /**
   * Returns "done" if `commitAll` would store every offset whose log exists, and
   * otherwise the reason why it might not. Each group must be listed once.
   */
  checkCommits(
    commits: readonly GroupCommit[],
  ): Exclude<OffsetResult, "log_deleted"> {
    if (commits.length === 0) return "done";
    const { logs, cursors } = this.#parts;
    const names = new Set(commits.map(({ group }) => group.cursorName));
    if (names.size < commits.length) return "group_taken";
    const growth: (Usage & { owner: string })[] = [];
    const newCursors: { logId: LogId; createdBy: string }[] = [];
    for (const { group, offsets } of commits) {
      if (this.#isTaken(group)) return "group_taken";
      const { owner, cursorName: name } = group;
      const existing = this.#groups.get(group.id);
      let bytes = existing ? 0 : groupBytes(group);
      for (const offset of offsets) {
        const { logId } = offset;
        if (logs.get(logId) === undefined) continue;
        if (!this.#mayUseCursor(group, logId)) return "cursor_taken";
        const storedBytes = offsetBytes(existing?.offsets.get(logId));
        bytes += Math.max(0, offsetBytes(offset) - storedBytes);
        if (cursors.get({ logId, name }) !== undefined) continue;
        newCursors.push({ logId, createdBy: owner });
      }
      growth.push({ owner, groups: existing ? 0 : 1, bytes });
    }
    const fits = this.#quota.fitsAll(growth) && cursors.hasRoomFor(newCursors);
    return fits ? "done" : "limit_reached";
  }

  /** Reports whether another subject owns a group, or a share group or another ID has its cursor name. */
  #isTaken({ id, cursorName, owner }: GroupIdentity): boolean {
    const existing = this.#groupsByCursorName.get(cursorName);
    if (existing !== this.#groups.get(id) || isShareGroup(existing)) {
      return true;
    }
    return existing !== undefined && existing.owner !== owner;
  }

  /** Stores offsets, as the command "commit" does. */
  commitAll(
    commits: readonly GroupCommit[],
    entry: CommittedEntry,
  ): CommandResult {
    const codes = commits.flatMap(({ group, offsets }) =>
      offsets.map((offset) =>
        OFFSET_RESULTS.indexOf(this.#commit(group, offset, entry, "commit"))
      )
    );
    return { ok: true, response: Uint8Array.from(codes) };
  }

  /** Stores the offsets that are unused. The others have the result "group_taken". */
  #importAll(
    commits: readonly GroupCommit[],
    entry: CommittedEntry,
  ): CommandResult {
    const codes = commits.flatMap(({ group, offsets }) => {
      const isClosed = !this.#parts.rules.importsByOffset &&
        this.isUsed(group.id);
      return offsets.map((offset) => {
        const cursor = { logId: offset.logId, name: group.cursorName };
        const result = isClosed || this.isOffsetUsed(group, offset.logId)
          ? "group_taken"
          : this.#commit(group, offset, entry, "import");
        if (result === "done") {
          this.#parts.cursors.overwrite(cursor, { committedMs: 0 });
        }
        return OFFSET_RESULTS.indexOf(result);
      });
    });
    return { ok: true, response: Uint8Array.from(codes) };
  }

  /** Stores one offset, and creates the group if necessary. */
  #commit(
    identity: GroupIdentity,
    { logId, offset, metadata }: CommittedOffset,
    entry: CommittedEntry,
    origin: "commit" | "import",
  ): OffsetResult {
    const { id, cursorName: name, owner } = identity;
    if (this.#isTaken(identity)) return "group_taken";
    const existing = this.#groups.get(id);
    const log = this.#parts.logs.get(logId);
    if (log === undefined) return "log_deleted";
    if (!this.#mayUseCursor(identity, logId)) return "cursor_taken";
    const details = { negativeOffset: Math.min(offset, 0), metadata };
    const bytes = offsetBytes(details) + (existing ? 0 : groupBytes(identity)) -
      offsetBytes(existing?.offsets.get(logId));
    const growth = { groups: existing ? 0 : 1, bytes };
    if (this.#quota.check(owner, growth) !== undefined) return "limit_reached";
    const position = offset < 0 ? log.startOffset : offset;
    const isByMember = origin === "commit" && existing !== undefined &&
      hasMembers(existing);
    const createdMs = this.#getCreatedMs(
      { logId, name },
      { isByMember, entry },
    );
    const cursor = {
      logId,
      name,
      offset: position,
      createdBy: owner,
      createdMs,
    };
    if (!this.#parts.cursors.commitForGroup(cursor, entry).ok) {
      return "limit_reached";
    }
    const group = existing ?? this.#create(identity);
    this.#setDetails(group, logId, details);
    this.#markActive(group, entry.appendTimeMs);
    return "done";
  }

  /** Returns the creation time that a cursor has after a commit (invariant 6). */
  #getCreatedMs(
    ref: CursorRef,
    { isByMember, entry }: {
      readonly isByMember: boolean;
      readonly entry: CommittedEntry;
    },
  ): number {
    const { cursors, rules } = this.#parts;
    const createdMs = cursors.get(ref)?.createdMs;
    if (!rules.importsByOffset) return createdMs ?? entry.appendTimeMs;
    return isByMember ? createdMs ?? 0 : createdMs || entry.appendTimeMs;
  }

  /**
   * Reports whether a group may move its cursor on a log. It adopts an existing
   * cursor only if that is not in use and no other subject created it.
   */
  #mayUseCursor(
    { id, cursorName: name, owner }: GroupIdentity,
    logId: LogId,
  ): boolean {
    const cursor = this.#parts.cursors.get({ logId, name });
    if (cursor === undefined) return true;
    if (this.#parts.queues.get(cursor) !== undefined) return false;
    if (this.#groups.get(id)?.offsets.has(logId)) return true;
    return cursor.holder === "" && ["", owner].includes(cursor.createdBy);
  }

  /** Stores a part of a generation. Position 0 discards any earlier parts. */
  #addPart({ checksum, position, bytes }: GenerationPart): CommandResult {
    if (position + bytes.length > GENERATION_BYTES_MAX) {
      return reject("too_large", "Cannot store a generation: it is too large");
    }
    if (position === 0) this.#upload = { checksum, parts: [], sizeBytes: 0 };
    const upload = this.#upload;
    if (upload?.checksum !== checksum || upload.sizeBytes !== position) {
      return reject(
        "unavailable",
        "Cannot store a generation: one of its entries was not committed",
      );
    }
    upload.parts.push(bytes);
    upload.sizeBytes += bytes.length;
    return SUCCESS;
  }

  #completeUpload(part: GenerationPart, entry: CommittedEntry): CommandResult {
    const result = this.#addPart(part);
    if (!result.ok) return result;
    const bytes = concatBytes(this.#upload?.parts ?? []);
    this.#upload = undefined;
    return this.#save(decodeGeneration(bytes), entry);
  }

  /** Replaces or patches the generation of a group. An existing group keeps its owner. */
  #save(
    { group: identity, ...change }: GroupGeneration,
    { appendTimeMs }: CommittedEntry,
  ): CommandResult {
    const action = `Cannot store consumer group ${quoteName(identity.id)}`;
    const existing = this.#groups.get(identity.id);
    if (!existing && this.#groupsByCursorName.has(identity.cursorName)) {
      return reject(
        "conflict",
        `${action}: the offsets of another group are stored under the same name`,
      );
    }
    if (existing && isShareGroup(existing) !== isShareGroup(change)) {
      return reject("conflict", `${action}: its ID has another type of group`);
    }
    const generation = applyGenerationChange(existing?.generation, change);
    const bytes = generationGrowth(existing?.generation, generation) +
      (existing ? 0 : groupBytes(identity));
    const growth = { groups: existing ? 0 : 1, bytes };
    const problem = this.#quota.check((existing ?? identity).owner, growth);
    if (problem) return reject("too_large", `${action}: ${problem}`);
    const group = existing ?? this.#create(identity);
    this.#setGeneration(group, generation);
    this.#markActive(group, appendTimeMs);
    return SUCCESS;
  }

  #deleteIfEmpty(groupId: string): CommandResult {
    const group = this.#groups.get(groupId);
    if (group !== undefined && hasMembers(group)) {
      return reject(
        "conflict",
        `Cannot delete consumer group ${quoteName(groupId)}: it has members`,
      );
    }
    if (group !== undefined) this.#delete(group);
    this.#parts.transactions.deletePendingOffsets(groupId);
    return SUCCESS;
  }

  /** Deletes a group if it is idle, or starts the idle time of a restored one. */
  #expire(
    cursorName: string,
    idleBeforeMs: number,
    { appendTimeMs }: CommittedEntry,
  ): void {
    const group = this.#groupsByCursorName.get(cursorName);
    if (group === undefined) return;
    if (group.activeMs === 0) this.#markActive(group, appendTimeMs);
    else if (this.isIdle(group, idleBeforeMs)) this.#delete(group);
  }

  /** Discards the details of an offset that a native client has replaced. */
  cursorMoved({ logId, name }: CursorRef, timeMs: number): void {
    const group = this.#groupsByCursorName.get(name);
    if (!group?.offsets.has(logId)) return;
    this.#setDetails(group, logId, NO_DETAILS);
    this.#markActive(group, timeMs);
  }

  /**
   * Restarts the idle time of a group. If the leader's clock has stepped far back, the
   * step is added, or its correction would make the group expire that much earlier.
   */
  #markActive(group: MutableGroup, appendTimeMs: number): void {
    const { rules, storage: { clock } } = this.#parts;
    const behindMs = clock && rules.compensatesGroupClock
      ? getLatestTimeMs(clock) - clock.wallMs
      : 0;
    group.activeMs = appendTimeMs +
      (behindMs > IGNORED_STEP_MAX_MS ? behindMs : 0);
  }

  /** Removes the offset whose cursor was deleted, alone or with its log. */
  cursorDeleted({ logId, name }: CursorRef): void {
    const group = this.#groupsByCursorName.get(name);
    if (group !== undefined) this.#setDetails(group, logId, undefined);
  }

  /**
   * Prepares the section for a backup: removes the members, and the groups that
   * read none of the selected logs. Call it before `Cursors.retainLogs`.
   */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    for (const group of this.#groups.values()) {
      const { offsets } = group;
      if (offsets.size > 0 && !offsets.keys().some(isKept)) this.#delete(group);
    }
    this.prepareRestore();
  }

  /**
   * Removes all members and restarts the idle times, so that the groups of an old
   * backup do not expire as soon as they are restored.
   */
  prepareRestore(): void {
    this.#upload = undefined;
    for (const group of this.#groups.values()) {
      group.activeMs = 0;
      if (group.generation === undefined || isShareGroup(group)) continue;
      const empty = { protocolName: "", leaderId: "", members: [] };
      this.#setGeneration(group, { ...group.generation, ...empty });
    }
  }

  #create({ id, cursorName, owner }: GroupIdentity): MutableGroup {
    const group: MutableGroup = {
      id,
      cursorName,
      owner,
      generation: undefined,
      activeMs: 0,
      offsets: new Map(),
    };
    this.#groups.set(id, group);
    this.#groupsByCursorName.set(cursorName, group);
    this.#quota.add(owner, { groups: 1, bytes: groupBytes(group) });
    return group;
  }

  #delete(group: MutableGroup): void {
    this.#deleteOffsets(group, [...group.offsets.keys()]);
    this.#setGeneration(group, undefined);
    this.#groups.delete(group.id);
    this.#groupsByCursorName.delete(group.cursorName);
    this.#quota.add(group.owner, { groups: -1, bytes: -groupBytes(group) });
  }

  /** Deletes offsets and their cursors. A cursor that became a queue is kept. */
  #deleteOffsets(
    group: MutableGroup | undefined,
    logIds: readonly LogId[],
  ): void {
    const { cursors, queues } = this.#parts;
    for (const logId of logIds) {
      if (!group?.offsets.has(logId)) continue;
      this.#setDetails(group, logId, undefined);
      const cursor = { logId, name: group.cursorName };
      if (queues.get(cursor) === undefined) cursors.deleteForGroup(cursor);
    }
  }

  #setGeneration(
    group: MutableGroup,
    generation: Generation | undefined,
  ): void {
    const bytes = generationGrowth(group.generation, generation);
    this.#quota.add(group.owner, { groups: 0, bytes });
    group.generation = generation;
  }

  #setDetails(
    { owner, offsets }: MutableGroup,
    logId: LogId,
    details: OffsetDetails | undefined,
  ): void {
    const bytes = offsetBytes(details) - offsetBytes(offsets.get(logId));
    this.#quota.add(owner, { groups: 0, bytes });
    if (details === undefined) offsets.delete(logId);
    else offsets.set(logId, details);
  }

  /** Encodes the section, which is empty while it is unused. */
  *write(writer: ByteWriter): Steps {
    const upload = this.#upload;
    if (this.size === 0 && upload === undefined) return;
    writer.varint(this.size);
    for (const group of this.#groups.values()) {
      yield* writeGroup(writer, group);
      yield;
    }
    UPLOAD.write(
      writer,
      upload && { checksum: upload.checksum, bytes: concatBytes(upload.parts) },
    );
  }

  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the consumer groups");
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const stored = yield* readGroup(reader);
      const group = this.#create(stored);
      group.activeMs = stored.activeMs;
      this.#setGeneration(group, stored.generation);
      for (const [logId, details] of stored.offsets) {
        this.#setDetails(group, logId, details);
        yield;
      }
      yield;
    }
    const upload = UPLOAD.read(reader);
    if (upload !== undefined) this.#addPart({ ...upload, position: 0 });
  }

  adopt(source: ConsumerGroups): void {
    this.#groups = source.#groups;
    this.#groupsByCursorName = source.#groupsByCursorName;
    this.#upload = source.#upload;
    this.#quota.adopt(source.#quota);
  }
}

/** Reports whether the stored generation of a group has members. */
export function hasMembers({ generation }: StoredGroup): boolean {
  return generation !== undefined && generation.members.length > 0;
}

function reject(reason: ErrorCode, message: string): CommandResult {
  return { ok: false, reason, message };
}
