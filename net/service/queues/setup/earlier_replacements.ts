/**
 * Cancels, in a new queue, the jobs that were replaced before the queue existed. The
 * ledger has an entry for each replaced job for as long as its record is in the log.
 */
import type { LogId } from "../../../../core/ids.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import { locateLog, parseReplacedKey } from "../outcomes/job_entries.ts";

/** Maximum number of ledger entries that the queues of all partitions of a topic read. */
const SCANNED_ENTRIES_MAX = 500_000;

/** The replaced jobs of one log, from the first offset of a new queue on. */
export class EarlierReplacements {
  readonly #raftGroup: RaftGroup;
  readonly #logId: LogId;
  readonly #startOffset: number;
  readonly #offsets = new Set<number>();
  /** The offset in the ledger at which the next scan starts. */
  #nextEntry = 0;

  constructor(raftGroup: RaftGroup, logId: LogId, startOffset: number) {
    this.#raftGroup = raftGroup;
    this.#logId = logId;
    this.#startOffset = startOffset;
  }

  /**
   * Reads the entries that were written since the last scan. Call it before the queue is
   * created, so that the cancellation follows the creation without a long wait.
   */
  async scan(signal: AbortSignal): Promise<void> {
    const { replica, ledgers } = this.#raftGroup;
    const endOffset = replica.atomicWrites.getEndOffset(this.#logId) ?? 0;
    if (this.#startOffset >= endOffset) return;
    const { ownerId, partition } = locateLog(replica, this.#logId);
    const ledgerId = ledgers.findId(ownerId);
    if (ledgerId === undefined) return;
    const { logIds } = replica.topics.findByLog(ownerId)!.topic;
    const end = replica.atomicWrites.getEndOffset(ledgerId)!;
    const from = Math.max(
      this.#nextEntry,
      replica.logs.startOffset(ledgerId)!,
      end - Math.ceil(SCANNED_ENTRIES_MAX / logIds.length),
    );
    for await (const { key } of ledgers.scan(ownerId, { from, end }, signal)) {
      const job = parseReplacedKey(key);
      if (job?.partition === partition && job.offset >= this.#startOffset) {
        this.#offsets.add(job.offset);
      }
    }
    this.#nextEntry = end;
  }

  /** Cancels the replaced jobs in the new queue. It continues if the caller leaves. */
  async cancel(queue: LeaderQueue): Promise<void> {
    const { leaderTerm } = this.#raftGroup;
    await this.scan(leaderTerm.confirmed ?? await leaderTerm.confirm());
    if (this.#offsets.size > 0) await queue.superseded.replace(this.#offsets);
  }
}
