/**
 * Adds the jobs of one schedule that are due, or one job on request.
 *
 * Invariants:
 * 1. One write appends the jobs, registers their IDs and advances the progress, so an
 *    occurrence either has its job or is still due.
 * 2. The write is based on the newest entry of the schedule, which it has locked.
 * 3. An occurrence whose job ID is known adds no job. This matters once the clock has
 *    gone back.
 * 4. An occurrence adds a job only if the schedule's author may write to the topic at
 *    that moment. A refused one stays due, and later counts as missed.
 */
import type { AtomicAppend } from "../../../core/cluster/atomic_writes/commands.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import { encodeJobs } from "../atomic_writes/new_jobs.ts";
import type { WriteSpace } from "../ledger/ledgers.ts";
import type { NewEntry } from "../ledger/types.ts";
import {
  createIdEntry,
  findLiveJob,
  isJobOpen,
  toIdKey,
} from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";
import { admitAppend, type Append } from "../records/admit_append.ts";
import { toProposal } from "../records/produce.ts";
import { distribute } from "../topic_records/distribute.ts";
import {
  followClock,
  isClockBehind,
  parseOccurrences,
  selectDue,
} from "./occurrences.ts";
import { findRefusal } from "./schedule_authors.ts";
import {
  readSchedule,
  type ScheduleRef,
  type StoredSchedule,
  toJobId,
  toLedgerKey,
  toScheduleEntry,
} from "./schedule_entries.ts";
import { type IndexItem, toIndexKey } from "./schedule_index.ts";

/** Maximum number of jobs in one write, which keeps it below the size limit. */
const JOBS_PER_WRITE_MAX = 32;
/** Maximum number of occurrences that `findNextMs` looks up. */
const EARLY_RUNS_MAX = 200;

/** The state of a schedule after a run, and the occurrences that the run covers. */
interface Run extends StoredSchedule {
  readonly timesMs: readonly number[];
  readonly nextMs: number;
}

/** Runs a schedule, and updates its item. The item stays due if its times change meanwhile. */
export async function runSchedule(
  raftGroup: RaftGroup,
  item: IndexItem,
  term: AbortSignal,
): Promise<void> {
  const { ledgers, schedules, timeSlicer, clock } = raftGroup;
  // The keys to lock depend on the entry, so it is read before and after the lock.
  const seen = await readSchedule(ledgers, item, term);
  const nowMs = Math.floor(clock.wallMs());
  const plan = (schedule: StoredSchedule | undefined) =>
    schedule && timeSlicer.run(planRun(schedule, nowMs), term);
  const expected = await plan(seen);
  const lockedTimesMs = expected?.timesMs ?? [];
  const idKeys = lockedTimesMs.map((timeMs) =>
    toIdKey(item.ownerId, toJobId(item.id, timeMs))
  );
  await ledgers.withLocks([toLedgerKey(item), ...idKeys], async () => {
    const stored = await readSchedule(ledgers, item, term);
    const isUnchanged = stored?.offset === seen?.offset;
    const run = isUnchanged ? expected : await plan(stored);
    if (run === undefined) return void schedules.delete(toIndexKey(item));
    const refusal = await findRefusal(raftGroup, { ...item, ...run }, term);
    if (refusal !== undefined) throw refusal;
    if (run.timesMs.some((timeMs) => !lockedTimesMs.includes(timeMs))) return;
    if (run.progress !== (isUnchanged ? seen : stored)?.progress) {
      const timesMs = await selectNew(raftGroup, { ...item, ...run }, term);
      const lastMs = timesMs.at(-1) ?? run.progress.lastMs;
      const progress = { ...run.progress, lastMs };
      const jobs = toJobs(raftGroup, { ...item, ...run, timesMs });
      await writeEntries(raftGroup, jobs.appends, [
        ...jobs.entries,
        toScheduleEntry(item, { ...run, progress }),
      ]);
    }
    item.handledMs = run.progress.handledMs;
    item.nextMs = run.nextMs;
  });
}

/**
 * Adds one job of a schedule, and returns its ID. The job counts as the schedule's last
 * one, and no occurrence moves. Throws `not_found`, or `conflict` if the job would
 * overlap the last one although the schedule forbids that.
 */
export async function runScheduleNow(
  raftGroup: RaftGroup,
  ref: ScheduleRef,
  signal: AbortSignal,
): Promise<string> {
  const { ledgers, clock } = raftGroup;
  // The ID contains the time, so the run takes the first millisecond that is unused.
  for (let timeMs = Math.floor(clock.wallMs());; timeMs++) {
    const jobId = toJobId(ref.id, timeMs);
    const keys = [toLedgerKey(ref), toIdKey(ref.ownerId, jobId)];
    const isAdded = await ledgers.withLocks(
      keys,
      () => addExtraJob(raftGroup, { ...ref, timeMs }, signal),
    );
    if (isAdded) return jobId;
  }
}

/** Adds the job of `timeMs`. Returns false if an occurrence or another job has its ID. */
async function addExtraJob(
  raftGroup: RaftGroup,
  run: ScheduleRef & { readonly timeMs: number },
  signal: AbortSignal,
): Promise<boolean> {
  const { ownerId, id, timeMs } = run;
  const action = `Cannot run schedule ${quoteName(id)}`;
  const stored = await readSchedule(raftGroup.ledgers, run, signal);
  if (stored === undefined) {
    throw new ProglogError("not_found", `${action}: it does not exist`);
  }
  const { definition, progress } = stored;
  if (await overlapsLastJob(raftGroup, { ...run, ...stored }, signal)) {
    const lastId = quoteName(toJobId(id, progress.lastMs));
    throw new ProglogError(
      "conflict",
      `${action}: it allows no overlap, and its job ${lastId} has not finished`,
    );
  }
  const jobRef = { ownerId, id: toJobId(id, timeMs) };
  const isTaken = parseOccurrences(definition).after(timeMs - 1) === timeMs ||
    await findLiveJob(raftGroup, jobRef, signal) !== undefined;
  if (isTaken) return false;
  const jobs = toJobs(raftGroup, { ...run, definition, timesMs: [timeMs] });
  const schedule = { definition, progress: { ...progress, lastMs: timeMs } };
  await writeEntries(raftGroup, jobs.appends, [
    ...jobs.entries,
    toScheduleEntry(run, schedule),
  ]);
  return true;
}

/**
 * Returns the first occurrence that a schedule has not run, or 0 if there is none. A clock
 * that was ahead has run some early. If those are too many, it assumes that all have run.
 */
export async function findNextMs(
  raftGroup: RaftGroup,
  { ownerId, id, definition, progress }: ScheduleRef & StoredSchedule,
  signal: AbortSignal,
): Promise<number> {
  const { clock, timeSlicer } = raftGroup;
  const occurrences = parseOccurrences(definition);
  const { handledMs, rewoundFromMs } = followClock(progress, clock.wallMs());
  let nextMs = occurrences.after(handledMs);
  for (let count = 0; nextMs <= rewoundFromMs; count++) {
    if (count === EARLY_RUNS_MAX || !isClockBehind(rewoundFromMs, nextMs)) {
      nextMs = occurrences.after(rewoundFromMs);
      break;
    }
    const jobRef = { ownerId, id: toJobId(id, nextMs) };
    if (await findLiveJob(raftGroup, jobRef, signal) === undefined) break;
    nextMs = occurrences.after(nextMs);
    await timeSlicer.yieldIfDue();
  }
  return nextMs === Infinity ? 0 : nextMs;
}

/** Plans a run at `nowMs`. Its progress is that of `schedule` if there is nothing to store. */
function* planRun(schedule: StoredSchedule, nowMs: number): Steps<Run> {
  const { definition } = schedule;
  const occurrences = parseOccurrences(definition);
  let progress = followClock(schedule.progress, nowMs);
  let timesMs: number[] = [];
  if (occurrences.after(progress.handledMs) <= nowMs) {
    timesMs = yield* selectDue(occurrences, {
      ...definition,
      ...progress,
      nowMs,
    });
    if (definition.overlap === "skip") timesMs = timesMs.slice(-1);
    // The occurrences that do not fit into this write stay due.
    const [deferredMs = nowMs + 1] = timesMs.splice(JOBS_PER_WRITE_MAX);
    progress = { ...progress, handledMs: deferredMs - 1 };
  }
  const nextMs = occurrences.after(progress.handledMs);
  return { definition, progress, timesMs, nextMs };
}

/** Returns the occurrences of a run that neither have a job nor overlap the last job. */
async function selectNew(
  raftGroup: RaftGroup,
  run: ScheduleRef & Run,
  term: AbortSignal,
): Promise<number[]> {
  const { ownerId, id, timesMs } = run;
  if (await overlapsLastJob(raftGroup, run, term)) return [];
  const findJob = (timeMs: number) =>
    findLiveJob(raftGroup, { ownerId, id: toJobId(id, timeMs) }, term);
  const jobs = await Promise.all(timesMs.map(findJob));
  return timesMs.filter((_, index) => jobs[index] === undefined);
}

/** Reports whether a schedule allows no overlap, and its last job is open. */
async function overlapsLastJob(
  raftGroup: RaftGroup,
  { ownerId, id, definition, progress }: ScheduleRef & StoredSchedule,
  signal: AbortSignal,
): Promise<boolean> {
  if (definition.overlap === "allow") return false;
  const jobRef = { ownerId, id: toJobId(id, progress.lastMs) };
  const lastJob = await findLiveJob(raftGroup, jobRef, signal);
  return lastJob !== undefined &&
    await isJobOpen(raftGroup.replica, lastJob, signal);
}

/** Returns the append and the ID entries for some occurrences. Throws if the topic refuses them. */
export function toJobs(
  raftGroup: RaftGroup,
  { ownerId, id, definition, timesMs, mayRestore = false }:
    & ScheduleRef
    & Pick<Append, "mayRestore">
    & Pick<Run, "definition" | "timesMs">,
): { readonly appends: AtomicAppend[]; readonly entries: NewEntry[] } {
  if (timesMs.length === 0) return { appends: [], entries: [] };
  const { replica } = raftGroup;
  const jobs = timesMs.map((timeMs) => (
    { id: toJobId(id, timeMs), delayMs: 0, records: definition.record }
  ));
  const { records, count } = toProposal(
    { log: "", records: encodeJobs(jobs, 0), producerId: 0n, sequence: 0 },
    raftGroup.getRecordBytesMax(ownerId),
  );
  const error = admitAppend(replica, { logId: ownerId, records, mayRestore });
  if (error !== undefined) throw error;
  const { logIds } = replica.topics.findByLog(ownerId)!.topic;
  // The records have one key, so the partition of the first suits all.
  const { offsets: [first] } = distribute(records, {
    partition: undefined,
    partitionCount: logIds.length,
    keylessSeed: raftGroup.random.nextU32(),
  });
  const logId = logIds[first!.partition]!;
  return {
    appends: [{
      position: 0,
      logId,
      expectedOffset: undefined,
      count,
      records,
    }],
    entries: jobs.map(({ id }, record) =>
      createIdEntry(replica, { id, logId, stamp: { append: 0, record } })
    ),
  };
}

/** Applies a write to the ledger of a topic. Throws `not_found` if the topic was deleted. */
export async function writeEntries(
  { ledgers }: RaftGroup,
  appends: readonly AtomicAppend[],
  entries: readonly NewEntry[],
  space: WriteSpace = "free",
): Promise<void> {
  const { kind } = await ledgers.write({ appends, space }, entries);
  if (kind === "applied") return;
  const message = "Cannot store the schedule: its topic was deleted";
  throw new ProglogError("not_found", message, { outcome: "not_done" });
}
