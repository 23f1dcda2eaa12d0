/**
 * The transactions section of the replicated state. The records of a Kafka
 * transaction are appended at once, and one command decides its outcome. This
 * section tracks which offsets are open or aborted, and core/replica/reads/reader.ts hides
 * them. The leader checks permissions and timeouts before it proposes a command.
 *
 * A transactional ID has these states. From each, `init` leads to "empty" and a new
 * epoch, and aborts the open transaction, if any.
 *
 *                   +--end(commit)--------> committed --+
 *   empty --add--> open                                 |
 *                   +--end(abort), expire--> aborted ---+--add--> open
 *
 * Invariants:
 * 1. A log that has been part of a transaction has the label that allows gaps.
 * 2. The outcome of a record below the first open offset of its log never changes.
 * 3. A commit stores all pending offsets, except those of deleted logs, or it aborts.
 * 4. Only an open transaction has logs and pending offsets, and it ends exactly once.
 * 5. Only the current producer ID and epoch add to a transaction or commit it. An
 *    abort without the producer increments the epoch, so that the producer cannot
 *    commit the remainder. It must first abort too, or call `init`.
 *
 * The leader admits a batch before the entries ahead of it are applied, so a command
 * can overtake it. Every replica therefore decides again when it applies the batch:
 *
 *   index  entry                           aborted offsets  stable offset
 *   7      add, epoch 3                    none             100
 *   8      batch at 100 to 104, epoch 3    none             100
 *   9      init, which assigns epoch 4     100 to 104       105
 *   10     batch at 105 to 109, epoch 3    100 to 109       110
 *
 * Entry 10 is aborted in the step that appends it, which keeps invariant 2. Commands
 * come from clients and may follow lost entries, so a command that does not fit the
 * state gets an error. The assertions check only this file's own transitions.
 */
import { utf8Bytes } from "../../bytes/bytes.ts";
import { assert } from "../../assert.ts";
import type { ByteWriter } from "../../bytes/byte_codec.ts";
import type { LogId } from "../../ids.ts";
import {
  OPEN_TRANSACTION_COUNT_MAX,
  PENDING_OFFSET_BYTES_MAX,
  TRANSACTION_RANGE_COUNT_MAX,
  TRANSACTIONAL_ID_BYTES_MAX,
} from "../../limits.ts";
import type { ReadonlyLinkedSet } from "../../collections/linked_map.ts";
import type { Rules } from "../../migration/rules.ts";
import type { Steps } from "../../timing/steps.ts";
import { ALLOW_GAPS } from "../logs/compaction_settings.ts";
import type { GroupCommit } from "../groups/consumer_group_codec.ts";
import type { ConsumerGroups } from "../groups/consumer_groups.ts";
import {
  applyLogChange,
  checkLabelChange,
  countLabelChars,
} from "../logs/log_settings.ts";
import type { Logs } from "../logs/logs.ts";
import {
  producerKey,
  type ProducerTable,
} from "../producers/producer_table.ts";
import type {
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import {
  encodeTransactionResult,
  type TransactionCommand,
  type TransactionResult,
  tryDecodeTransactionCommand,
} from "./commands.ts";
import type { CompactIds } from "./compact_ids.ts";
import { IdleIdSection } from "./idle_id_section.ts";
import { IdTable, type MutableTransaction, NOT_OPEN } from "./id_table.ts";
import { LogRanges, type TransactionalLog } from "./log_ranges.ts";
import { PendingOffsets } from "./pending_offsets.ts";
import {
  readTransactions,
  type TransactionTables,
  writeTransactions,
} from "./state_codec.ts";
import {
  EPOCH_MAX,
  type ProducerEpoch,
  type Range,
  type Transaction,
  TRANSACTION_OUTCOMES,
  type TransactionOutcome,
} from "./types.ts";
import { TRANSACTIONS } from "../section_tags.ts";

/** Maximum number of IDs that one `evict` command handles. The value is permanent. */
const EVICTIONS_MAX = 10_000;

const DONE: TransactionResult = { status: "done" };

type CommandOf<Kind> = Extract<TransactionCommand, { kind: Kind }>;

/** The entry that opens a transaction. */
interface Opening {
  readonly index: number;
  readonly appendTimeMs: number;
}

/** The sections that the transactions depend on. */
export interface TransactionsParts {
  readonly logs: Logs;
  readonly rules: Rules;
  readonly producers: Pick<ProducerTable, "finish" | "finished">;
  readonly consumerGroups: Pick<ConsumerGroups, "checkCommits" | "commitAll">;
}

/** The Kafka transactions of a Raft group. */
export class Transactions implements TableSection {
  /** The section that stores the compacted IDs. */
  readonly idleSection: TableSection = new IdleIdSection(() => this.#ids);
  readonly #parts: TransactionsParts;
  #ids = new IdTable();
  #ranges = new LogRanges();
  #offsets = new PendingOffsets();
  #outcomeCounts = toOutcomeCounts([]);
  #isInUse = false;
  /** The logs whose stable offset has advanced since `takeAdvancedLogs`. */
  readonly #advancedLogs = new Set<LogId>();

  constructor(parts: TransactionsParts) {
    this.#parts = parts;
  }

  /** Whether a transactional ID was ever initialized, or an import has ended in a gap. */
  get isInUse(): boolean {
    return this.#isInUse;
  }

  /** The number of transactional IDs. */
  get size(): number {
    return this.recentCount + this.compacted.size;
  }

  /** The number of IDs that are not compacted. */
  get recentCount(): number {
    return this.#ids.byId.size;
  }

  /** The compacted IDs. */
  get compacted(): Pick<
    CompactIds,
    "size" | "holdings" | "get" | "values" | "hasIdleIds"
  > {
    return this.#ids.compacted;
  }

  /** The idle IDs that are not compacted, least recently used first. */
  get idle(): ReadonlyLinkedSet<Transaction> {
    return this.#ids.idle;
  }

  /** The IDs that are not compacted, in no particular order. */
  get recent(): IteratorObject<Transaction> {
    return this.#ids.byId.values();
  }

  /** The open transactions, oldest first. */
  get open(): ReadonlySet<Transaction> {
    return this.#ids.open;
  }

  /** The existing logs that have been part of a transaction. */
  get logs(): ReadonlyMap<LogId, TransactionalLog> {
    return this.#ranges.logs;
  }

  /** The open transaction whose records start first in the Raft log, if any. */
  get firstWriter(): Transaction | undefined {
    return this.#ranges.firstWriter;
  }

  /** The index of the first entry with records of an open transaction, or Infinity. */
  get firstOpenIndex(): number {
    return this.firstWriter?.firstIndex ?? Infinity;
  }

  /** The number of offset ranges of all open transactions. */
  get openRangeCount(): number {
    return this.#ranges.counts.open;
  }

  /** The number of aborted ranges that have not been forgotten. */
  get abortedRangeCount(): number {
    return this.#ranges.counts.aborted;
  }

  /** Whether there are so many ranges that the leader must reject transactional batches. */
  get isAtRangeLimit(): boolean {
    return this.openRangeCount + this.abortedRangeCount >=
      TRANSACTION_RANGE_COUNT_MAX;
  }

  /** The number of transactions that have ended in the cluster, by outcome. */
  get outcomeCounts(): Readonly<Record<TransactionOutcome, number>> {
    return this.#outcomeCounts;
  }

  /** Returns the state of a transactional ID, or undefined if it is unknown. */
  get(id: string): Transaction | undefined {
    const recent = this.#ids.byId.get(id);
    const stored = recent ? undefined : this.compacted.get(id);
    return stored ? { ...stored, ...NOT_OPEN } : recent;
  }

  /** Reports whether a producer's sequence may have been evicted between its transactions. */
  mayLackSequence(producerId: bigint): boolean {
    return this.#parts.producers.finished.mayHaveEvicted(producerId);
  }

  /**
   * Returns the transactional ID whose current or retired producer ID this is, if any.
   * A compacted ID is found only if `id` names it.
   */
  findByProducer(producerId: bigint, id?: string): Transaction | undefined {
    if (!this.#isInUse) return undefined;
    const recent = this.#ids.byProducer.get(producerId);
    if (recent !== undefined || id === undefined) return recent;
    const named = this.get(id);
    return [named?.producerId, named?.retiredProducerId].includes(producerId)
      ? named
      : undefined;
  }

  /** Reports whether a log has been part of a transaction. */
  hasLog(logId: LogId): boolean {
    return this.logs.has(logId);
  }

  /** Returns the offset of the first open record of a log, or Infinity. */
  getFirstOpenOffset(logId: LogId): number {
    return this.logs.get(logId)?.firstOpenOffset ?? Infinity;
  }

  /**
   * Returns the stable offset of a log: the offset of its first open record, or else
   * its end. It is never below the start of the log, and is 0 for a missing log.
   */
  getStableOffset(logId: LogId): number {
    const { logs } = this.#parts;
    const firstOpenOffset = this.getFirstOpenOffset(logId);
    return firstOpenOffset === Infinity
      ? logs.nextOffset(logId) ?? 0
      : Math.max(firstOpenOffset, logs.startOffset(logId) ?? 0);
  }

  /** Returns a copy of the aborted ranges of a log, in ascending order. */
  listAborted(logId: LogId): Range[] {
    return this.logs.get(logId)?.aborted.toArray() ?? [];
  }

  /** Returns the offset below which the aborted ranges of a log were forgotten, or 0. */
  getForgottenOffset(logId: LogId): number {
    return this.logs.get(logId)?.forgottenOffset ?? 0;
  }

  /**
   * Returns the first range at or after an offset that has no aborted records. Its
   * end is Infinity if none follow. The range may include open records.
   */
  findVisible(logId: LogId, from: number): Range {
    const aborted = this.logs.get(logId)?.aborted;
    const next = aborted?.findFrom(from);
    return next === undefined || next.from > from
      ? { from, end: next?.from ?? Infinity }
      : { from: next.end, end: aborted?.findFrom(next.end)?.from ?? Infinity };
  }

  /**
   * Reports whether an open transaction has an offset of a group in a log, or by
   * default in any log.
   */
  hasPendingOffset(groupId: string, logId?: LogId): boolean {
    return this.#offsets.has(groupId, logId);
  }

  /** Returns the group offsets that a transaction will commit. */
  listPendingOffsets(transaction: Transaction): GroupCommit[] {
    return this.#offsets.list(transaction);
  }

  /** Reports whether an `evict` command with this time would have an effect. */
  hasIdleIds(idleBeforeMs: number): boolean {
    const [oldest] = this.#ids.idle;
    return oldest !== undefined && oldest.updatedMs < idleBeforeMs;
  }

  /** Returns the logs whose stable offset a command has advanced since the last call. */
  takeAdvancedLogs(): LogId[] {
    const logIds = [...this.#advancedLogs];
    this.#advancedLogs.clear();
    return logIds;
  }

  /** Adds an entry's transactional batches to their transactions, and aborts a placeholder. */
  apply(entry: CommittedEntry): void {
    const { logId, baseOffset, skipCount = 0, marks } = entry;
    if (entry.imported?.isPlaceholder && this.#parts.logs.mayHaveGaps(logId)) {
      this.#isInUse = true;
      const gap = { from: baseOffset - skipCount, end: baseOffset + 1 };
      this.#ranges.addAborted(logId, [gap]);
    }
    if (!this.#isInUse || entry.isCarried) return;
    for (const mark of marks) {
      const transaction = this.#ids.byProducer.get(mark.producerId);
      if (transaction === undefined || mark.count === 0) continue;
      const from = baseOffset + mark.relativeOffset;
      const range = { from, end: from + mark.count };
      if (isSameEpoch(transaction, mark) && transaction.ranges.has(logId)) {
        this.#ranges.addOpen(transaction, entry, range);
      } else if (this.hasLog(logId)) {
        // The command that ended the transaction has overtaken this batch.
        this.#ranges.addAborted(logId, [range]);
      }
    }
  }

  /** Executes a command. The response is an encoded `TransactionResult`. */
  execute(bytes: Uint8Array, entry: CommittedEntry): CommandResult {
    const command = tryDecodeTransactionCommand({
      section: TRANSACTIONS,
      bytes,
    });
    if (command === undefined) {
      const message = "Cannot read a transaction command: it is malformed";
      return { ok: false, reason: "corrupt", message };
    }
    const result = this.#execute(command, entry);
    return { ok: true, response: encodeTransactionResult(result) };
  }

  #execute(
    command: TransactionCommand,
    entry: CommittedEntry,
  ): TransactionResult {
    switch (command.kind) {
      case "init":
        return this.#init(command, entry);
      case "add":
      case "offsets":
      case "end":
        return this.#executeForProducer(command, entry);
      case "expire":
        return this.#expire(command, entry);
      case "forget":
        for (const { logId, offset } of command.ends) {
          // A backup must be able to tell that a log ends with an aborted record.
          const lastOffset = (this.#parts.logs.nextOffset(logId) ?? 0) - 1;
          this.#ranges.forget(logId, Math.min(offset, lastOffset));
        }
        return DONE;
      case "evict":
        this.#evict(command, entry);
        return DONE;
      case "abort_all":
        this.abortOpen();
        this.#ids.compacted.fence();
        return DONE;
      case "compact":
        this.#ids.compact(command.ids, entry.appendTimeMs);
        return DONE;
      case "evict_compacted":
        this.#ids.compacted.evict({ ...command, nowMs: entry.appendTimeMs });
        return DONE;
    }
  }

  /** Executes a command that requires the current epoch of its producer. */
  #executeForProducer(
    command: CommandOf<"add" | "offsets" | "end">,
    entry: CommittedEntry,
  ): TransactionResult {
    this.#ids.load(command.id, entry.appendTimeMs);
    const transaction = this.#ids.byProducer.get(command.producerId);
    if (transaction?.id !== command.id) return { status: "unknown_producer" };
    const isAbort = command.kind === "end" && command.outcome === "aborted";
    if (isAbort && isExpiredEpoch(transaction, command)) {
      // The producer now knows that its transaction is over. The response cannot
      // carry a new epoch, so its own becomes valid again.
      transaction.epoch = command.epoch;
      transaction.previous = undefined;
      this.#ids.setState(transaction, "aborted", entry.appendTimeMs);
    }
    if (!isSameEpoch(transaction, command) || command.epoch > EPOCH_MAX) {
      return { status: "fenced" };
    }
    if (command.kind === "add") return this.#add(transaction, command, entry);
    if (transaction.state !== "open") {
      const isRetry = command.kind === "end" &&
        command.outcome === transaction.state;
      return isRetry ? DONE : { status: "invalid_state" };
    }
    return command.kind === "offsets"
      ? this.#addOffsets(transaction, command.commit)
      : this.#end(transaction, command, entry);
  }

  #init(
    command: CommandOf<"init">,
    { appendTimeMs }: CommittedEntry,
  ): TransactionResult {
    const { current, newProducerId } = command;
    const transaction = this.#ids.load(command.id, appendTimeMs);
    if (transaction === undefined) return this.#create(command, appendTimeMs);
    if (transaction.owner !== command.owner) return { status: "not_owner" };
    if (current !== undefined && !isSameEpoch(transaction, current)) {
      const { previous } = transaction;
      if (previous === undefined || !isSameEpoch(previous, current)) {
        return { status: "fenced" };
      }
      // The request is a retry, or the producer's transaction has expired.
      if (transaction.isExpired) {
        this.#ids.setState(transaction, "empty", appendTimeMs);
      }
      if (transaction.epoch <= EPOCH_MAX) return toInitResult(transaction);
    }
    const isExhausted = transaction.epoch >= EPOCH_MAX;
    if (isExhausted && this.#ids.byProducer.has(newProducerId)) {
      return { status: "producer_id_taken" };
    }
    if (transaction.state === "open") {
      this.#finish(transaction, "fenced", appendTimeMs);
    }
    if (isExhausted) this.#ids.replaceProducerId(transaction, newProducerId);
    else transaction.epoch += 1;
    transaction.previous = current;
    transaction.timeoutMs = command.timeoutMs;
    this.#ids.setState(transaction, "empty", appendTimeMs);
    return toInitResult(transaction);
  }

  #create(command: CommandOf<"init">, updatedMs: number): TransactionResult {
    const { id, owner, timeoutMs, newProducerId: producerId } = command;
    if (id === "" || utf8Bytes(id) > TRANSACTIONAL_ID_BYTES_MAX) {
      return { status: "invalid_id" };
    }
    if (this.#ids.byProducer.has(producerId)) {
      return { status: "producer_id_taken" };
    }
    this.#isInUse = true;
    if (this.#parts.rules.compactsTransactionalIds) {
      this.#ids.compacted.delete(id);
    } else {
      this.#ids.makeRoom(owner);
    }
    return toInitResult(this.#ids.add({
      id,
      owner,
      producerId,
      // Flink's recovery takes epoch 0 to mean that the ID was unused.
      epoch: 0,
      // A producer whose ID was evicted may retry this request.
      previous: command.current,
      timeoutMs,
      state: "empty",
      updatedMs,
    }));
  }

  #add(
    transaction: MutableTransaction,
    { logIds }: Pick<CommandOf<"add">, "logIds">,
    { index, appendTimeMs }: Opening,
  ): TransactionResult {
    const { logs } = this.#parts;
    const added = [...new Set(logIds).difference(transaction.ranges)];
    const isOpening = transaction.state !== "open";
    if (
      (isOpening && this.open.size >= OPEN_TRANSACTION_COUNT_MAX) ||
      this.#ranges.counts.members + added.length > TRANSACTION_RANGE_COUNT_MAX
    ) {
      return { status: "overloaded" };
    }
    const unlabeled = added.filter((id) => !logs.mayHaveGaps(id));
    const rejection = checkGapLabels(logs, unlabeled);
    if (rejection !== undefined) return rejection;
    for (const id of unlabeled) {
      logs.run({ kind: "alter", id, change: ALLOW_GAPS }, appendTimeMs);
    }
    if (isOpening) {
      transaction.openedIndex = index;
      transaction.openedMs = appendTimeMs;
      transaction.ranges = new Map();
      this.#ids.setState(transaction, "open", appendTimeMs);
    }
    assert(
      transaction.ranges !== NOT_OPEN.ranges,
      "An idle ID cannot have logs",
    );
    for (const logId of added) this.#ranges.addMember(transaction, logId);
    return DONE;
  }

  #addOffsets(
    transaction: Transaction,
    commit: GroupCommit,
  ): TransactionResult {
    if (this.#offsets.sizeBytes >= PENDING_OFFSET_BYTES_MAX) {
      return { status: "overloaded" };
    }
    const status = this.#parts.consumerGroups.checkCommits([commit]);
    if (status === "done") this.#offsets.add(transaction, commit);
    return { status };
  }

  #end(
    transaction: MutableTransaction,
    { outcome }: CommandOf<"end">,
    entry: CommittedEntry,
  ): TransactionResult {
    const { consumerGroups } = this.#parts;
    if (outcome === "committed") {
      const commits = this.#offsets.list(transaction);
      // Since the offsets were added, a table may have filled up or a name been taken.
      if (consumerGroups.checkCommits(commits) !== "done") {
        this.#abortAndFence(
          transaction,
          "offsets_rejected",
          entry.appendTimeMs,
        );
        return { status: "fenced" };
      }
      consumerGroups.commitAll(commits, entry);
    }
    this.#finish(transaction, outcome, entry.appendTimeMs);
    return DONE;
  }

  #expire(
    { id, openedIndex, cause }: CommandOf<"expire">,
    { appendTimeMs }: CommittedEntry,
  ): TransactionResult {
    const transaction = this.#ids.byId.get(id);
    if (transaction?.state !== "open") return { status: "invalid_state" };
    if (transaction.openedIndex !== openedIndex) {
      // The transaction that timed out has ended, and the producer has opened another.
      return { status: "invalid_state" };
    }
    this.#abortAndFence(transaction, cause, appendTimeMs);
    return DONE;
  }

  /** Aborts a transaction without its producer, which must then abort it too or call `init`. */
  #abortAndFence(
    transaction: MutableTransaction,
    outcome: TransactionOutcome,
    timeMs: number,
  ): void {
    const { producerId, epoch } = transaction;
    this.#finish(transaction, outcome, timeMs);
    transaction.previous = { producerId, epoch };
    transaction.epoch = epoch + 1;
    transaction.isExpired = this.#parts.rules.compactsTransactionalIds &&
      outcome !== "restore";
  }

  /** Ends an open transaction. */
  #finish(
    transaction: MutableTransaction,
    outcome: TransactionOutcome,
    timeMs: number,
  ): void {
    assert(transaction.state === "open", "Only an open transaction can end");
    const state = outcome === "committed" ? "committed" : "aborted";
    // The ranges are aborted before `release` advances the stable offsets over them.
    if (state === "aborted") {
      for (const [logId, ranges] of transaction.ranges) {
        this.#ranges.addAborted(logId, ranges);
      }
    }
    if (this.#parts.rules.finishesProducers) {
      for (const logId of transaction.ranges.keys()) {
        this.#parts.producers.finish(
          producerKey(logId, transaction.producerId),
        );
      }
    }
    for (const logId of this.#ranges.release(transaction)) {
      this.#advancedLogs.add(logId);
    }
    this.#offsets.deleteByTransaction(transaction);
    Object.assign(transaction, NOT_OPEN);
    this.#ids.setState(transaction, state, timeMs);
    this.#outcomeCounts[outcome] += 1;
  }

  /** Removes idle IDs, and starts the idle time of restored ones. */
  #evict(
    { idleBeforeMs }: CommandOf<"evict">,
    { appendTimeMs }: CommittedEntry,
  ): void {
    for (const transaction of this.#ids.idle.values().take(EVICTIONS_MAX)) {
      if (transaction.updatedMs >= idleBeforeMs) return;
      if (transaction.updatedMs > 0) this.#ids.delete(transaction);
      else this.#ids.setState(transaction, transaction.state, appendTimeMs);
    }
  }

  /**
   * Replaces or removes an ID in place of a lost command, and aborts its open
   * transaction. The recovery fence must follow, because the timeout is unknown.
   */
  overwrite(
    id: string,
    fields: Pick<Transaction, "owner" | "producerId" | "epoch"> | undefined,
  ): void {
    const existing = this.#ids.byId.get(id);
    if (existing?.state === "open") this.#finish(existing, "fenced", 0);
    if (existing !== undefined) this.#ids.delete(existing);
    this.#ids.compacted.delete(id);
    if (fields === undefined) return;
    const { owner, producerId, epoch } = fields;
    this.#isInUse = true;
    this.#ids.add({
      id,
      owner,
      producerId,
      epoch,
      timeoutMs: 0,
      state: "empty",
      updatedMs: 0,
    });
  }

  /** Opens a transaction and adds logs to it, in place of a lost command. */
  reopen(id: string, logIds: readonly LogId[], opening: Opening): void {
    const transaction = this.#ids.load(id, opening.appendTimeMs);
    if (transaction === undefined) return;
    this.#add(transaction, { logIds }, opening);
    if (transaction.state === "open") transaction.openedIndex = opening.index;
  }

  /** Removes the ranges of a deleted log. Its transactions stay open. */
  logDeleted(logId: LogId): void {
    this.#ranges.deleteLog(logId);
  }

  /**
   * Removes the pending offsets of a group in some logs, or by default in all logs,
   * so that a commit does not undo their deletion.
   */
  deletePendingOffsets(groupId: string, logIds?: readonly LogId[]): void {
    this.#offsets.deleteByGroup(groupId, logIds);
  }

  /** Aborts all open transactions for a backup or a restore, and fences their epochs. */
  abortOpen(): void {
    for (const transaction of this.#ids.open) {
      this.#abortAndFence(transaction, "restore", 0);
    }
  }

  /**
   * Prepares the section for a backup of the selected logs, or for its restore. It
   * aborts the open transactions and restarts the idle times. The forgotten offsets
   * are cleared, because a backup does not contain the records of forgotten ranges.
   */
  retainLogs(isKept: (logId: LogId) => boolean): void {
    this.abortOpen();
    for (const logId of this.logs.keys()) {
      if (!isKept(logId)) this.#ranges.deleteLog(logId);
    }
    this.#ranges.clearForgottenOffsets();
    for (const transaction of this.#ids.idle) {
      transaction.updatedMs = 0;
      transaction.isExpired = false;
    }
    this.#ids.compacted.restartIdleTimes();
  }

  /** Encodes the section, which is empty until it is first used. */
  *write(writer: ByteWriter): Steps {
    if (!this.#isInUse) return;
    const counts = Object.values(this.#outcomeCounts);
    yield* writeTransactions(writer, this.#tables, counts);
  }

  *read(bytes: Uint8Array): Steps {
    const counts = yield* readTransactions(bytes, this.#tables);
    this.#outcomeCounts = toOutcomeCounts(counts);
    this.#isInUse = true;
  }

  get #tables(): TransactionTables {
    return { ids: this.#ids, ranges: this.#ranges, offsets: this.#offsets };
  }

  adopt(source: Transactions): void {
    this.#ids = source.#ids;
    this.#ranges = source.#ranges;
    this.#offsets = source.#offsets;
    this.#outcomeCounts = source.#outcomeCounts;
    this.#isInUse = source.#isInUse;
  }
}

/** Reports whether two values have the same producer ID and epoch. */
export function isSameEpoch(a: ProducerEpoch, b: ProducerEpoch): boolean {
  return a.epoch === b.epoch && a.producerId === b.producerId;
}

/** Reports whether a producer's epoch becomes valid again if it aborts its transaction. */
export function isExpiredEpoch(
  { isExpired, previous }: Transaction,
  producer: ProducerEpoch,
): boolean {
  return isExpired === true && previous !== undefined &&
    isSameEpoch(previous, producer);
}

function toInitResult({ producerId, epoch }: Transaction): TransactionResult {
  return { status: "done", producer: { producerId, epoch } };
}

/** Returns a rejection unless all of the logs can get the label that allows gaps. */
function checkGapLabels(
  logs: Logs,
  logIds: readonly LogId[],
): TransactionResult | undefined {
  let { labelChars } = logs;
  for (const logId of logIds) {
    const before = logs.settings(logId);
    if (before === undefined) return { status: "log_deleted", logId };
    const after = applyLogChange(before, ALLOW_GAPS);
    if (checkLabelChange(logs, { id: logId, change: ALLOW_GAPS, labelChars })) {
      return { status: "label_limit", logId };
    }
    labelChars += countLabelChars(after) - countLabelChars(before);
  }
  return undefined;
}

/** Converts stored counts to a record in the order of `TRANSACTION_OUTCOMES`. */
function toOutcomeCounts(
  counts: readonly number[],
): Record<TransactionOutcome, number> {
  return Object.fromEntries(
    TRANSACTION_OUTCOMES.map((outcome, code) => [outcome, counts[code] ?? 0]),
  ) as Record<TransactionOutcome, number>;
}
