/**
 * Frees the old entries of ledgers on the leader. It reads the entries at the start of a
 * ledger, appends those that are still needed again, and then trims the ledger.
 *
 * Invariants:
 * 1. A trim follows the commit of the copies. After a crash or an election in
 *    between, the copies are the newest entries of their keys, and are not repeated.
 * 2. An entry is copied only if it is the newest of its key while that key is locked.
 * 3. Age selects the entries to examine, but only their expiry lets them go. A wrong
 *    age therefore costs time or space, and loses nothing.
 * 4. A running backup defers the trim, because it would miss the copies. If the delay
 *    ends first, the backup fails (backup_operations.ts).
 * 5. While disk space is short, the sweeper examines entries of any age. The copies then
 *    use the reserve, so it makes them only if the trim frees much more than they take.
 *    If they exceed the reserve, it proceeds in steps, and each trim refills the reserve.
 */
import { encodeShortText } from "../../../core/bytes/bytes.ts";
import { isRetentionPaused } from "../../../core/cluster/logs/retention_pause.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";
import { isProglogError } from "../../../core/errors.ts";
import { type LogId, offset } from "../../../core/ids.ts";
import { COMPACTION_DELAY_MAX_MS } from "../../../core/replica/health/backup_leases.ts";
import { HOUR_MS, MINUTE_MS, SECOND_MS } from "../../../core/timing/time.ts";
import { readWhenWarm } from "../cold_reads.ts";
import type { RaftGroup } from "../raft_group.ts";
import { waitForPublication } from "../records/publication.ts";
import { executeCommand } from "../replica.ts";
import { type LedgerEntry, ledgerMissingError, toCopy } from "./types.ts";

/** The age from which entries are swept. Those with the usual TTL of a day need no copy. */
const SWEEP_AGE_MS = 25 * HOUR_MS;
/** The pause between two passes over all ledgers. */
const PASS_INTERVAL_MS = 15 * SECOND_MS;
/** Maximum number of entries of one ledger in a pass, so that it cannot starve others. */
const PASS_ENTRIES_MAX = 100_000;
/** Maximum number and approximate size of the entries that one write copies. */
const BATCH_ENTRIES_MAX = 256;
const BATCH_BYTES_MAX = 1024 * 1024;
/** How many times the size of its copies a sweep must free while space is short. */
const GAIN_FACTOR_MIN = 2;
/** An upper bound on the size of an entry in a command, without its key and value. */
const ENTRY_OVERHEAD_BYTES = 16;
/** The pause after a search for space that found none, unless the ledger changes. */
const SEARCH_PAUSE_MS = 5 * MINUTE_MS;

/** The dependencies of a `LedgerSweeper`. */
export interface SweeperOptions {
  readonly raftGroup: RaftGroup;
  /** Reports whether an expired entry is still needed, like the ID of an open job. */
  readonly isInUse: (entry: LedgerEntry, term: AbortSignal) => Promise<boolean>;
  /**
   * Returns the part of an expired entry that must stay until the usual age, such as how
   * a job ended. By default, nothing stays.
   */
  readonly getRemainder?: (entry: LedgerEntry) => LedgerEntry | undefined;
  /** Receives unexpected errors. */
  readonly fail: (cause: unknown) => void;
}

/** A ledger that is being swept. */
interface SweptLedger {
  readonly ownerId: LogId;
  readonly id: LogId;
  /** The offset after its last old entry. */
  readonly oldEnd: number;
}

/** The periodic sweep of all ledgers. It runs until it is stopped. */
export class LedgerSweeper {
  readonly #options: SweeperOptions;
  readonly #raftGroup: RaftGroup;
  /** The monotonic time since which backups have been running. */
  #backupSinceMs: number | undefined;
  /** The last search for space in each ledger, if it found none. */
  readonly #failedSearches = new Map<LogId, { end: number; atMs: number }>();
  /** The offset up to which each ledger is being swept for space. */
  readonly #targetEnds = new Map<LogId, number>();
  #cancelTimer: (() => void) | undefined;

  constructor(options: SweeperOptions) {
    this.#options = options;
    this.#raftGroup = options.raftGroup;
    this.#schedule(PASS_INTERVAL_MS);
  }

  /** Cancels all further passes. The end of the term aborts a running one. */
  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #schedule(delayMs: number): void {
    this.#cancelTimer = this.#raftGroup.scheduler.after(delayMs, () => {
      this.#sweepAll().then((hasMore) => {
        if (this.#cancelTimer) this.#schedule(hasMore ? 0 : PASS_INTERVAL_MS);
      }, this.#options.fail);
    });
  }

  /** Makes one pass, and reports whether any ledger has more old entries. */
  async #sweepAll(): Promise<boolean> {
    const { replica, ledgers, leaderTerm, timeSlicer, warn } = this.#raftGroup;
    const term = leaderTerm.confirmed;
    const isReady = !replica.isSkippingCommands &&
      !replica.restored.isInProgress;
    if (term === undefined || !isReady) return false;
    let hasMore = false;
    let failure: { log: string; reason: string } | undefined;
    for (const ownerId of ledgers.listOwners()) {
      await timeSlicer.yieldIfDue();
      if (term.aborted) break;
      try {
        if (await this.#sweep(ownerId, term)) hasMore = true;
      } catch (error) {
        // The next pass, or the next leader, repeats the work.
        if (!isProglogError(error)) throw error;
        const log = replica.logs.name(ownerId);
        if (!term.aborted && log) failure ??= { log, reason: error.message };
      }
    }
    if (failure) warn?.("cannot free old keys and job results", failure);
    return hasMore;
  }

  /** Sweeps one ledger, and reports whether it has more old entries. */
  async #sweep(ownerId: LogId, term: AbortSignal): Promise<boolean> {
    const { replica, ledgers } = this.#raftGroup;
    const id = ledgers.findId(ownerId);
    if (id === undefined) return false;
    if (replica.logs.name(ownerId) === undefined) {
      // A restored backup may have held a ledger without its owner.
      const bytes = encodeLogCommand({ kind: "delete", id });
      await executeCommand(replica, { section: LOGS, bytes });
      return false;
    }
    const log = replica.logById(id);
    const lostEnd = replica.findLostEnd(id);
    if (lostEnd > log.lowestOffset) {
      // Lookups fail when they reach a lost range, so the entries before it move now.
      // The newest go first, because no lookup can tell their order.
      const range = { from: log.lowestOffset, end: lostEnd };
      await this.#copyAll(ledgers.scanBackward(ownerId, range, term), term);
      await log.trim(offset(lostEnd));
      return true;
    }
    if (this.#isDeferred(ownerId)) return false;
    const cutoffMs = replica.expiryClock.nowMs(SWEEP_AGE_MS) - SWEEP_AGE_MS;
    const oldEnd = await readWhenWarm(
      { signal: term },
      () => log.offsetAtTime(cutoffMs),
    );
    const from = log.lowestOffset;
    const isShortOfSpace = replica.atomicWriter.copyBytesMax < Infinity;
    if (!isShortOfSpace) {
      this.#failedSearches.clear();
      this.#targetEnds.clear();
    }
    const end = isShortOfSpace
      ? await this.#planStep({ ownerId, id, oldEnd }, term)
      : Math.min(oldEnd, from + PASS_ENTRIES_MAX);
    if (end <= from) return false;
    const entries = ledgers.scan(ownerId, { from, end }, term);
    await this.#copyAll(this.#selectNeeded(entries, oldEnd, term), term);
    if (term.aborted || this.#isDeferred(ownerId)) return false;
    await log.trim(offset(end));
    return isShortOfSpace || end < oldEnd;
  }

  /**
   * Returns the end of the next step of a sweep for space. Its copies fit into the
   * reserve. It is not after the start of the ledger if no step is possible or useful.
   */
  async #planStep(ledger: SweptLedger, term: AbortSignal): Promise<number> {
    const { replica, ledgers } = this.#raftGroup;
    const { ownerId, id, oldEnd } = ledger;
    const from = replica.logById(id).lowestOffset;
    let end = this.#targetEnds.get(id) ?? 0;
    const isUnderWay = end > from;
    if (!isUnderWay) end = await this.#searchForSpace(ledger, term);
    this.#targetEnds.set(id, end);
    if (end <= from) return 0;
    // The copies of earlier steps count against the limit until they are published.
    if (isUnderWay && replica.atomicWriter.publish(id, "reserve")) {
      await waitForPublication(this.#raftGroup, [id], { signal: term });
    }
    // The limit falls as the copies are written.
    let roomBytes = replica.atomicWriter.copyBytesMax / 2;
    for await (const entry of ledgers.scan(ownerId, { from, end }, term)) {
      roomBytes -= await this.#measureCopy(entry, oldEnd, term);
      if (roomBytes < 0) return entry.offset;
    }
    return end;
  }

  /** Returns the end of the sweep that gains the most space, or 0 if none gains any. */
  async #searchForSpace(
    { ownerId, id, oldEnd }: SweptLedger,
    term: AbortSignal,
  ): Promise<number> {
    const { replica, ledgers, clock } = this.#raftGroup;
    const end = replica.atomicWrites.getEndOffset(id) ?? 0;
    const search = { end, atMs: clock.monotonicMs() };
    const last = this.#failedSearches.get(id);
    if (last?.end === end && search.atMs - last.atMs < SEARCH_PAUSE_MS) {
      return 0;
    }
    const range = { from: 0, end: replica.logById(id).endOffset };
    let best = { end: 0, gainBytes: 0 };
    let [count, copiedBytes, freedBytes] = [0, 0, 0];
    for await (const entry of ledgers.scan(ownerId, range, term)) {
      const keptBytes = await this.#measureCopy(entry, oldEnd, term);
      copiedBytes += keptBytes;
      freedBytes += measureEntry(entry) - keptBytes;
      const gainBytes = freedBytes - GAIN_FACTOR_MIN * copiedBytes;
      if (gainBytes > best.gainBytes) {
        best = { end: entry.offset + 1, gainBytes };
      }
      count += 1;
      if (count >= PASS_ENTRIES_MAX && best.end > 0) break;
    }
    if (best.end === 0) this.#failedSearches.set(id, search);
    return best.end;
  }

  /** Returns the size of the copy that a sweep would make of an entry, or 0. */
  async #measureCopy(
    entry: LedgerEntry,
    oldEnd: number,
    term: AbortSignal,
  ): Promise<number> {
    const kept = await this.#findNeeded(entry, oldEnd, term);
    const isCopied = kept !== undefined && await this.#isNewest(entry, term);
    return isCopied ? measureEntry(kept) : 0;
  }

  /** Reports whether a pause of retention or a backup keeps a ledger from being trimmed. */
  #isDeferred(ownerId: LogId): boolean {
    const { replica, clock } = this.#raftGroup;
    const nowMs = clock.monotonicMs();
    this.#backupSinceMs = replica.mayHaveBackup
      ? this.#backupSinceMs ?? nowMs
      : undefined;
    return isRetentionPaused(replica.logs, ownerId) ||
      nowMs - (this.#backupSinceMs ?? -Infinity) < COMPACTION_DELAY_MAX_MS;
  }

  /** Yields what must be kept of some entries. */
  async *#selectNeeded(
    entries: AsyncIterable<LedgerEntry>,
    oldEnd: number,
    term: AbortSignal,
  ): AsyncIterable<LedgerEntry> {
    for await (const entry of entries) {
      const needed = await this.#findNeeded(entry, oldEnd, term);
      if (needed !== undefined) yield needed;
    }
  }

  /**
   * Returns an entry if it is unexpired or in use, or else its remainder unless it is
   * old, which means that it precedes `oldEnd`.
   */
  async #findNeeded(
    entry: LedgerEntry,
    oldEnd: number,
    term: AbortSignal,
  ): Promise<LedgerEntry | undefined> {
    const { isInUse, getRemainder } = this.#options;
    if (!entry.isExpired || await isInUse(entry, term)) return entry;
    return entry.offset < oldEnd ? undefined : getRemainder?.(entry);
  }

  /** Copies entries in batches. */
  async #copyAll(
    entries: AsyncIterable<LedgerEntry>,
    term: AbortSignal,
  ): Promise<void> {
    const batch = new Map<string, LedgerEntry>();
    let bytes = 0;
    for await (const entry of entries) {
      if (entry.offset < (batch.get(entry.key)?.offset ?? 0)) continue;
      batch.set(entry.key, entry);
      bytes += entry.stored.length;
      if (batch.size < BATCH_ENTRIES_MAX && bytes < BATCH_BYTES_MAX) continue;
      await this.#copy([...batch.values()], term);
      batch.clear();
      bytes = 0;
    }
    await this.#copy([...batch.values()], term);
  }

  /** Appends those entries again that are the newest of their keys. */
  #copy(entries: readonly LedgerEntry[], term: AbortSignal): Promise<void> {
    const { ledgers, timeSlicer } = this.#raftGroup;
    return ledgers.withLocks(entries, async () => {
      const newest: LedgerEntry[] = [];
      for (const entry of entries) {
        await timeSlicer.yieldIfDue();
        if (await this.#isNewest(entry, term)) newest.push(entry);
      }
      if (newest.length === 0) return;
      const result = await ledgers.write({}, newest.map(toCopy));
      if (result.kind !== "applied") throw ledgerMissingError();
    });
  }

  /** Reports whether no readable entry has replaced an entry. */
  async #isNewest(entry: LedgerEntry, term: AbortSignal): Promise<boolean> {
    try {
      const newest = await this.#raftGroup.ledgers.get(entry, term);
      return newest?.offset === entry.offset;
    } catch (error) {
      if (isProglogError(error) && error.details["kind"] === "key_lost") {
        return true;
      }
      throw error;
    }
  }
}

/** Returns the approximate size of an entry. */
function measureEntry({ key, stored }: LedgerEntry): number {
  return encodeShortText(key).length + stored.length + ENTRY_OVERHEAD_BYTES;
}
