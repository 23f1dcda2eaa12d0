/**
 * Counts the unresolved dead letters of each queue: those that were neither
 * retried nor discarded. The queues of a log share one dead-letter log, so the
 * leader has to read that log to count them. It caches the result.
 */
import { findDeadLetterLog } from "../../../../core/cluster/queues/dead_letter_log.ts";
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { isProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { QUEUE_COUNT_MAX } from "../../../../core/limits.ts";
import { isShortName } from "../../../../core/names.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { DeadLetterLog } from "./dead_letter_log.ts";

/**
 * Maximum number of bytes that one request reads from all dead-letter logs, in
 * addition to one record of each.
 */
const READ_BYTES_MAX = 4 * 1024 * 1024;
/** Maximum time that one request waits for dead letters in the archive. */
const ARCHIVE_WAIT_MS = 2_000;

/** The counts of one dead-letter log up to an offset. */
interface Tally {
  /**
   * A token that changes whenever a dead letter is resolved or deleted, which
   * invalidates the counts.
   */
  readonly version: string;
  readonly end: number;
  readonly counts: ReadonlyMap<string, number>;
  /** The queue of the last dead letter that was counted. */
  readonly lastQueue: string | undefined;
}

interface QueueName {
  readonly log: string;
  readonly name: string;
  readonly store: QueueState["store"];
}

/** A cache of the number of unresolved dead letters per queue. */
export class DeadLetterCounts {
  readonly #raftGroup: RaftGroup;
  readonly #tallies = new Map<LogId, Tally>();

  constructor(raftGroup: RaftGroup) {
    this.#raftGroup = raftGroup;
  }

  /**
   * Returns the queues with the name of their dead-letter log and their count.
   * Records beyond the read limit are attributed to the queue of the last dead
   * letter read, until later requests have read them. So are records that the
   * archive does not return in time. It is read only for a log with several queues.
   */
  async addCounts<Queue extends QueueName>(
    queues: readonly Queue[],
    signal: AbortSignal,
  ): Promise<(Queue & { deadLog: string; deadLetters: number })[]> {
    const { logs } = this.#raftGroup.replica;
    for (const id of this.#tallies.keys()) {
      if (logs.get(id) === undefined) this.#tallies.delete(id);
    }
    const budget = { bytes: READ_BYTES_MAX };
    const deadlineMs = this.#raftGroup.clock.monotonicMs() + ARCHIVE_WAIT_MS;
    const counted = [];
    for (const [log, logQueues] of Map.groupBy(queues, ({ log }) => log)) {
      const state = findDeadLetterLog(logs, log);
      const deadLetterLog = state &&
        new DeadLetterLog(this.#raftGroup, state, { signal, deadlineMs });
      const tally = deadLetterLog &&
        await this.#update(deadLetterLog, budget, {
          readsArchive: this.#hasSeveralQueues(log),
        });
      const unreadCount = deadLetterLog?.countUnresolvedFrom(tally?.end ?? 0) ??
        0;
      const unreadQueue =
        logQueues.find(({ name }) => name === tally?.lastQueue) ?? logQueues[0];
      for (const queue of logQueues) {
        const deadLetters = (tally?.counts.get(queue.name) ?? 0) +
          (queue === unreadQueue ? unreadCount : 0) + queue.store.summary.dead;
        counted.push({ ...queue, deadLog: state?.name ?? "", deadLetters });
      }
    }
    return counted;
  }

  #hasSeveralQueues(log: string): boolean {
    const { logs, queues } = this.#raftGroup.replica;
    const logId = logs.findId(log);
    return logId !== undefined && queues.listByLog(logId).length > 1;
  }

  /**
   * Counts the dead letters that were added since the cached tally, within the
   * read budget.
   */
  async #update(
    deadLetterLog: DeadLetterLog,
    budget: { bytes: number },
    { readsArchive }: { readonly readsArchive: boolean },
  ): Promise<Tally> {
    const from = deadLetterLog.firstUnresolvedOffset;
    const version = `${from} ${deadLetterLog.resolvedOffsets?.countAboveFloor}`;
    const cached = this.#tallies.get(deadLetterLog.id);
    const existing = cached?.version === version ? cached : undefined;
    const counts = new Map(existing?.counts);
    let end = existing?.end ?? from;
    let lastQueue = existing?.lastQueue;
    const isArchived = this.#raftGroup.replica.hasArchive &&
      Math.max(end, from) < deadLetterLog.log.packedOffset;
    if (isArchived && !readsArchive) return { version, end, counts, lastQueue };
    try {
      for await (const entry of deadLetterLog.scanUnresolved(end)) {
        end = entry.offset + 1;
        if (entry.letter !== undefined && isShortName(entry.letter.queue)) {
          lastQueue = entry.letter.queue;
          const count = counts.get(lastQueue) ?? 0;
          // Producers can forge dead letters, so the number of queue names must
          // be bounded.
          if (count > 0 || counts.size < QUEUE_COUNT_MAX) {
            counts.set(lastQueue, count + 1);
          }
        }
        budget.bytes -= entry.sizeBytes;
        if (budget.bytes <= 0) break;
      }
    } catch (error) {
      // An unreadable dead letter must not fail the listing. It is counted like
      // the records beyond the read limit.
      if (!isProglogError(error)) throw error;
    }
    const tally = { version, end, counts, lastQueue };
    this.#tallies.set(deadLetterLog.id, tally);
    return tally;
  }
}
