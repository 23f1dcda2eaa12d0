/**
 * Erases the results and errors of jobs on the leader, as a part of TopicRecords.Trim.
 * It scans the topic's ledger, which also finds the entries of queues that were reset or
 * deleted, and replaces each selected entry with a redacted one. The ledger is compacted,
 * so the next erasure of the cluster removes the replaced entries from the disks.
 */
import { findDeadLetterLog } from "../../../../core/cluster/queues/dead_letter_log.ts";
import {
  type Plan,
  RESULTS_REMAIN_REMARK,
} from "../../../../core/cluster/retention/plan.ts";
import type { Topic } from "../../../../core/cluster/topics/topics.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { quoteName } from "../../../../core/names.ts";
import type {
  TrimTopicRequest,
  TrimTopicResponse,
} from "../../../rpc/gen/proglog/v1/topic_records_pb.ts";
import type { Fields, Plain } from "../../../rpc/types.ts";
import {
  type LedgerEntry,
  ledgerMissingError,
  toCopy,
} from "../../ledger/types.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { waitForPublication } from "../../records/publication.ts";
import type { Call } from "../../types.ts";
import { isJobOpen, toIdKey } from "../outcomes/job_entries.ts";
import { findEntryJob, type JobPosition, redactEntry } from "./redaction.ts";

/** Maximum number and approximate size of the entries that one request examines. */
const PAGE_ENTRIES_MAX = 10_000;
const PAGE_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum number of entries in one write. */
const BATCH_ENTRIES_MAX = 256;
/** Maximum number of dead-letter logs that a plan names. */
const NAMED_LOGS_MAX = 16;
/** The part of a full disk's reserve for copies that must remain for the sweeper. */
const SWEEPER_FRACTION = 3 / 4;

/** The fields of a trim that concern results. */
type ErasureRequest = Pick<
  Plain<TrimTopicRequest>,
  | "eraseResults"
  | "eraseResultOf"
  | "erasurePage"
  | "dryRun"
  | "beforeTimeMs"
  | "beforeLatest"
>;

/** Adds a remark to the plan of a trim if the results of a log's jobs may outlive it. */
export function addResultsRemark(
  { replica: { logs, topics } }: RaftGroup,
  plan: Plan,
  logId: LogId,
): Plan {
  const ownerId = topics.findByLog(logId)?.topic.logIds[0];
  if (ownerId === undefined || !logs.ledgers.has(ownerId)) return plan;
  return { ...plan, remarks: [...plan.remarks, RESULTS_REMAIN_REMARK] };
}

/** The erasure that one trim of a topic requests, which may be none. */
export class ResultErasure {
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #topic: Topic;
  readonly #request: ErasureRequest;
  readonly #ownerId: LogId;
  /** The job that `eraseResultOf` names. */
  #job: JobPosition | undefined;

  private constructor(
    raftGroup: RaftGroup,
    call: Call,
    { topic, request }: { topic: Topic; request: ErasureRequest },
  ) {
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#topic = topic;
    this.#request = request;
    this.#ownerId = topic.logIds[0]!;
  }

  /** Checks a request. Throws `not_found` for an unknown job, and `conflict` for an open one. */
  static async prepare(
    raftGroup: RaftGroup,
    call: Call,
    target: { topic: Topic; request: ErasureRequest },
  ): Promise<ResultErasure> {
    const erasure = new ResultErasure(raftGroup, call, target);
    const id = target.request.eraseResultOf;
    if (id) erasure.#job = await erasure.#findEndedJob(id);
    return erasure;
  }

  /** Adds to the plan of the trim what happens to results. */
  describe(plan: Plan): Plan {
    const { eraseResults, eraseResultOf, beforeTimeMs, beforeLatest } =
      this.#request;
    if (!eraseResults && !eraseResultOf) {
      return addResultsRemark(this.#raftGroup, plan, this.#ownerId);
    }
    const remark = eraseResults
      ? "this erases the results and errors of all deleted jobs; their IDs and states remain"
      : "its ID, its state and its record remain";
    const jobs = eraseResults
      ? "the deleted jobs"
      : `job ${quoteName(eraseResultOf)}`;
    const change = beforeLatest || beforeTimeMs > 0
      ? plan.change
      : `erase the results and errors of ${jobs} in topic ${this.#topic.name}`;
    const remarks = [...plan.remarks, remark, ...this.#describeLetters()];
    return { ...plan, change, remarks };
  }

  /** Returns a remark that names the dead-letter logs with records, if there are any. */
  #describeLetters(): string[] {
    const { logs } = this.#raftGroup.replica;
    const names = this.#topic.logIds.flatMap((logId) => {
      const log = findDeadLetterLog(logs, logs.name(logId) ?? "");
      return log && log.startOffset < log.nextOffset ? log.name : [];
    });
    if (names.length === 0) return [];
    const restCount = names.length - NAMED_LOGS_MAX;
    const listed = names.slice(0, NAMED_LOGS_MAX).join(", ") +
      (restCount > 0 ? ` and ${restCount} more` : "");
    return [`dead jobs keep their data and errors until you trim ${listed}`];
  }

  /** Erases one page of the ledger, unless it is a dry run, and returns the fields of the response. */
  async run(): Promise<Fields<TrimTopicResponse>> {
    const { eraseResults, eraseResultOf, erasurePage, dryRun } = this.#request;
    if (!eraseResults && !eraseResultOf) return {};
    const { replica, ledgers } = this.#raftGroup;
    const id = ledgers.findId(this.#ownerId);
    if (id === undefined || dryRun) return { erasesResults: true };
    const from = Math.max(erasurePage, replica.logs.startOffset(id)!);
    const end = replica.atomicWrites.getEndOffset(id)!;
    const next = await this.#erasePage({ from, end });
    // Compaction removes an entry only once its replacement is in the ledger.
    if (replica.atomicWriter.copyBytesMax === Infinity) {
      await waitForPublication(this.#raftGroup, [id], this.#call);
    }
    // The sweeper may have moved entries from the page to the end of the ledger.
    const isSwept = (replica.logs.startOffset(id) ?? 0) > from;
    const nextErasurePage = next < end || isSwept ? next : 0;
    return { erasesResults: true, nextErasurePage };
  }

  /** Redacts the selected entries at the start of a range, and returns the next offset. */
  async #erasePage(range: { from: number; end: number }): Promise<number> {
    const { ledgers } = this.#raftGroup;
    const entries = ledgers.scan(this.#ownerId, range, this.#call.signal);
    const keys = new Set<string>();
    let [next, count, sizeBytes] = [range.end, 0, 0];
    for await (const entry of entries) {
      if (count === PAGE_ENTRIES_MAX || sizeBytes >= PAGE_BYTES_MAX) {
        next = entry.offset;
        break;
      }
      count += 1;
      sizeBytes += entry.stored.length;
      if (await this.#redactIfSelected(entry)) keys.add(entry.key);
      if (keys.size < BATCH_ENTRIES_MAX) continue;
      await this.#replace([...keys]);
      keys.clear();
    }
    await this.#replace([...keys]);
    return next;
  }

  /** Replaces the newest entries of some keys, which may differ from the scanned ones. */
  #replace(names: readonly string[]): Promise<void> {
    const { ledgers, timeSlicer } = this.#raftGroup;
    const keys = names.map((key) => ({ ownerId: this.#ownerId, key }));
    return ledgers.withLocks(keys, async () => {
      const copies = [];
      for (const key of keys) {
        await timeSlicer.yieldIfDue();
        const newest = await ledgers.get(key, this.#call.signal);
        const redacted = newest && await this.#redactIfSelected(newest);
        if (redacted !== undefined) copies.push(toCopy(redacted));
      }
      if (copies.length === 0) return;
      this.#checkReserve();
      const result = await ledgers.write({}, copies);
      if (result.kind !== "applied") throw ledgerMissingError();
    });
  }

  /** Throws `disk_full` before the erasure takes the space that the sweeper needs to free any. */
  #checkReserve(): void {
    const { atomicWriter, atomicWrites } = this.#raftGroup.replica;
    const bytesMax = (1 - SWEEPER_FRACTION) * atomicWriter.copyBytesMax;
    if (atomicWrites.unpublishedBytes <= bytesMax) return;
    throw new ProglogError(
      "disk_full",
      "Cannot erase more results now: the disk is full. The leader frees the space of the erased ones within a minute; then repeat the request",
    );
  }

  /** Returns an entry without its result and errors, if it has any and its job is selected. */
  async #redactIfSelected(
    entry: LedgerEntry,
  ): Promise<LedgerEntry | undefined> {
    const job = findEntryJob(entry);
    if (job === undefined) return undefined;
    const { partition, offset } = job;
    if (partition === this.#job?.partition && offset === this.#job.offset) {
      return redactEntry(entry);
    }
    const logId = this.#topic.logIds[partition];
    if (!this.#request.eraseResults || logId === undefined) return undefined;
    const startOffset = this.#raftGroup.replica.logs.startOffset(logId) ?? 0;
    const redacted = offset < startOffset ? redactEntry(entry) : undefined;
    return redacted && !await this.#isOpen(logId, offset)
      ? redacted
      : undefined;
  }

  /** Reports whether a queue has yet to finish a job. */
  async #isOpen(logId: LogId, offset: number): Promise<boolean> {
    const { replica } = this.#raftGroup;
    // Without a queue, no job counts as finished, and none can get a result.
    return replica.queues.listByLog(logId).length > 0 &&
      await isJobOpen(replica, { logId, offset }, this.#call.signal);
  }

  /** Returns the job with an ID, even an expired one, or else the job at "PARTITION:OFFSET". */
  async #findEndedJob(id: string): Promise<JobPosition> {
    const { replica, ledgers } = this.#raftGroup;
    const key = toIdKey(this.#ownerId, id);
    const entry = await ledgers.get(key, this.#call.signal);
    const job = entry ? findEntryJob(entry) : parsePosition(id);
    const logId = job && this.#topic.logIds[job.partition];
    const exists = job !== undefined && logId !== undefined &&
      job.offset < (replica.atomicWrites.getEndOffset(logId) ?? 0);
    if (!exists) {
      throw new ProglogError(
        "not_found",
        `There is no job ${quoteName(id)} in topic "${this.#topic.name}"`,
        { details: { kind: "unknown_job" } },
      );
    }
    if (await this.#isOpen(logId, job.offset)) {
      throw new ProglogError(
        "conflict",
        `Cannot erase the result of job ${
          quoteName(id)
        }: it is still open. Cancel it, or wait until it ends`,
      );
    }
    return job;
  }
}

/** Parses the name of a job that has no ID. */
function parsePosition(text: string): JobPosition | undefined {
  const match = /^(\d+):(\d+)$/.exec(text);
  if (match === null) return undefined;
  return { partition: Number(match[1]), offset: Number(match[2]) };
}
