/**
 * Lists the jobs of a queue on the leader. A listing visits the queue's log or its
 * dead-letter log first, and then its store. A job that is parked meanwhile can appear again.
 */
import { countStoredJobs } from "../../../../core/cluster/queues/store_state.ts";
import { JobState } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  type PageRange,
  type ScannedRecord,
  scanRecords,
} from "../../record_scan.ts";
import { locateLog, toOutcomeKey } from "../outcomes/job_entries.ts";
import {
  decodeJob,
  decodeValue,
  type StoreRecord,
} from "../store/job_store.ts";
import { DEAD_JOB, KEY_KINDS, STORE_PAGE_BASE } from "../store/store_format.ts";
import {
  addOutcome,
  describeFinishedJob,
  type InspectedJob,
} from "./inspected_job.ts";
import type { JobInspector } from "./job_inspector.ts";

/** Maximum number of bytes read for one page, even if the page is not full. */
const PAGE_READ_BYTES_MAX = 4 * 1024 * 1024;
/** The time after which a page ends. The lookup of an old record takes milliseconds. */
const PAGE_MAX_MS = 1_000;
/** Maximum number and size of the ledger entries that a listing of results visits. */
const RECENT_ENTRIES_MAX = 10_000;
const RECENT_BYTES_MAX = 32 * 1024 * 1024;

/** A visited record, and its job if that belongs in the listing. */
interface Visit {
  /** The range of a page that starts with this record. */
  readonly range: PageRange;
  readonly sizeBytes: number;
  readonly job: InspectedJob | undefined;
}

/** The listings of one queue for one caller. */
export class JobListing {
  readonly #raftGroup: RaftGroup;
  readonly #inspector: JobInspector;

  constructor(raftGroup: RaftGroup, inspector: JobInspector) {
    this.#raftGroup = raftGroup;
    this.#inspector = inspector;
  }

  /**
   * Returns one page of jobs, each passed through `summarize` so that its record can
   * be freed, and the range of the next page if there is one. A page of open jobs is in
   * the order of their offsets.
   */
  async listPage<Summary extends Pick<InspectedJob, "offset">>(
    { state, limit, range }: {
      readonly state: JobState;
      readonly limit: number;
      readonly range: PageRange | undefined;
    },
    summarize: (job: InspectedJob) => Summary,
  ): Promise<{ jobs: Summary[]; next: PageRange | undefined }> {
    const inspector = this.#inspector;
    const { queue } = inspector;
    if (
      state === JobState.DEAD && range === undefined && queue.dead.length > 0
    ) {
      await this.#raftGroup.consumers.queues.open(queue).waitForLetters();
    }
    if (state !== JobState.DEAD) {
      const { queues } = this.#raftGroup.consumers;
      await queues.waitForWorkers(queue, inspector.context.signal);
    }
    const jobs: Summary[] = [];
    let readBytes = 0;
    let next: PageRange | undefined;
    const { clock } = this.#raftGroup;
    const endMs = clock.monotonicMs() + PAGE_MAX_MS;
    for await (const visit of this.#visit(state, range)) {
      const isLate = readBytes > 0 && clock.monotonicMs() >= endMs;
      if (jobs.length === limit || readBytes >= PAGE_READ_BYTES_MAX || isLate) {
        next = visit.range;
        break;
      }
      readBytes += visit.sizeBytes;
      if (visit.job) {
        jobs.push(summarize(await inspector.addDetails(visit.job)));
      }
    }
    if (state !== JobState.DEAD) jobs.sort((a, b) => a.offset - b.offset);
    return { jobs, next };
  }

  /** Returns the done jobs whose outcomes are among the newest entries, newest first. */
  async listDone<Summary extends Pick<InspectedJob, "finishedMs">>(
    limit: number,
    summarize: (job: InspectedJob) => Summary,
  ): Promise<Summary[]> {
    const { replica, ledgers, timeSlicer } = this.#raftGroup;
    const inspector = this.#inspector;
    const { queue } = inspector;
    const { ownerId } = locateLog(replica, queue.logId);
    if (!ledgers.has(ownerId)) return [];
    const jobs: Summary[] = [];
    const seenOffsets = new Set<number>();
    let readBytes = 0;
    const { signal } = inspector.context;
    for await (
      const entry of ledgers.scanRecent(ownerId, RECENT_ENTRIES_MAX, signal)
    ) {
      readBytes += entry.value.length;
      if (jobs.length === limit || readBytes >= RECENT_BYTES_MAX) break;
      const offset = Number(entry.key.split(" ")[1]);
      const { key } = toOutcomeKey(replica, { queue, offset }, "outcome");
      // An older entry of a job has the result that an erasure has removed.
      if (entry.key !== key || seenOffsets.has(offset)) continue;
      seenOffsets.add(offset);
      if (entry.isExpired) continue;
      await timeSlicer.yieldIfDue();
      const scanned = await inspector.read(offset);
      readBytes += scanned?.sizeBytes ?? 0;
      const job = addOutcome(describeFinishedJob(offset, scanned), entry);
      jobs.push(summarize(await inspector.addDetails(job)));
    }
    inspector.context.recheck?.();
    // The sweeper appends old entries again.
    return jobs.sort((a, b) => b.finishedMs! - a.finishedMs!);
  }

  async *#visit(
    state: JobState,
    range: PageRange | undefined,
  ): AsyncGenerator<Visit> {
    if (range !== undefined && range.from >= STORE_PAGE_BASE) {
      return yield* this.#visitStore(state, range);
    }
    const isDead = state === JobState.DEAD;
    yield* isDead ? this.#visitLetters(range) : this.#visitActive(state, range);
    const { store, queue } = this.#inspector;
    const { dead, deadPosition } = queue.store.summary;
    const count = isDead ? dead : countStoredJobs(queue.store);
    if (count === 0 || state === JobState.RUNNING) return;
    const from = STORE_PAGE_BASE + (isDead ? deadPosition : 0);
    yield* this.#visitStore(state, {
      from,
      end: await store.waitForEnd(this.#raftGroup.scheduler),
    });
  }

  async *#visitActive(
    state: JobState,
    range: PageRange | undefined,
  ): AsyncGenerator<Visit> {
    const inspector = this.#inspector;
    const { from, end } = range ??
      { from: 0, end: inspector.openedLog.log.stableOffset };
    for await (const scanned of this.#scanCandidates(state, { from, end })) {
      const { offset, sizeBytes } = scanned;
      const job = inspector.isActive(offset)
        ? await inspector.describeActiveJob(scanned)
        : undefined;
      yield {
        range: { from: offset, end },
        sizeBytes,
        job: select(job, state),
      };
    }
  }

  /** Yields the records of the jobs that may be in `state`, except those in the store. */
  async *#scanCandidates(
    state: JobState,
    { from, end }: PageRange,
  ): AsyncGenerator<ScannedRecord> {
    const inspector = this.#inspector;
    const { openedLog: { log }, queue, context } = inspector;
    if (state !== JobState.RUNNING && state !== JobState.RETRYING) {
      return yield* scanRecords(
        log,
        { from, end, skip: queue.finished },
        context,
      );
    }
    const running = this.#raftGroup.consumers.queues.get(queue)
      ?.listRunningJobs();
    const offsets = Float64Array.from(
      state === JobState.RETRYING
        ? queue.failed.keys().filter((offset) =>
          !queue.store.returned.has(offset)
        )
        : (running ?? []).map(({ offset }) => offset),
    ).filter((offset) => offset >= from && offset < end).sort();
    for (const offset of offsets) {
      await context.timeSlicer.yieldIfDue();
      const scanned = await inspector.read(offset);
      if (scanned !== undefined) yield scanned;
    }
  }

  async *#visitLetters(range: PageRange | undefined): AsyncGenerator<Visit> {
    const deadLetterLog = this.#inspector.openDeadLetterLog();
    if (deadLetterLog === undefined) return;
    if (range === undefined) await deadLetterLog.waitForPublication();
    const { from, end } = range ??
      { from: 0, end: deadLetterLog.log.stableOffset };
    for await (const entry of deadLetterLog.scanUnresolved(from, end)) {
      const { offset, sizeBytes, letter } = entry;
      const job = letter?.queue === this.#inspector.queue.name
        ? await this.#inspector.describeAnyLetter(deadLetterLog, letter)
        : undefined;
      yield { range: { from: offset, end }, sizeBytes, job };
    }
  }

  async *#visitStore(
    state: JobState,
    { from, end }: PageRange,
  ): AsyncGenerator<Visit> {
    const { store, context } = this.#inspector;
    const positions = { from: from - STORE_PAGE_BASE, end };
    const listedKeys = new Set<string>();
    for await (const record of store.scan(positions, context)) {
      const job = listedKeys.has(record.key)
        ? undefined
        : await this.#findStoredJob(record, { state, end });
      if (job !== undefined) listedKeys.add(record.key);
      yield {
        range: { from: STORE_PAGE_BASE + record.position, end },
        sizeBytes: record.key.length + (record.value?.length ?? 0),
        job,
      };
    }
  }

  /**
   * Returns the job to list at a record of the store. A replaced record stands in for its
   * successor if that was written after the listing began, at `end` or later.
   */
  async #findStoredJob(
    record: StoreRecord,
    { state, end }: { readonly state: JobState; readonly end: number },
  ): Promise<InspectedJob | undefined> {
    const { store, context } = this.#inspector;
    const job = select(await this.#describe(record, state), state);
    if (job === undefined) return undefined;
    const newest = await store.findRecord(record.key, context.signal);
    if (newest?.position === record.position) return job;
    if (newest === undefined || newest.position < end) return undefined;
    return select(await this.#describe(newest, state), state);
  }

  /** Returns the job of a record of the store, as if the record were current. */
  async #describe(
    record: StoreRecord,
    state: JobState,
  ): Promise<InspectedJob | undefined> {
    const inspector = this.#inspector;
    const { key, value, appendTimeMs } = record;
    const kind = state === JobState.DEAD ? KEY_KINDS.deadJob : KEY_KINDS.job;
    if (value === undefined || !key.startsWith(kind)) return undefined;
    if (state === JobState.DEAD) {
      const dead = decodeValue(DEAD_JOB, value);
      const job = describeFinishedJob(
        dead.offset,
        await inspector.store.readDeadRecord(dead, inspector.context),
        dead,
      );
      return { ...job, appendTimeMs };
    }
    const job = decodeJob(record)!;
    const { offset } = job;
    if (job.record.length === 0) return undefined;
    if (!inspector.queue.store.returned.has(offset)) {
      return await inspector.describeStoredJob(job);
    }
    return inspector.isActive(offset)
      ? await inspector.findOpenJob(offset)
      : undefined;
  }
}

/** Returns a job if a listing of `state` includes it. */
function select(
  job: InspectedJob | undefined,
  state: JobState,
): InspectedJob | undefined {
  return state === JobState.UNSPECIFIED || job?.state === state
    ? job
    : undefined;
}
