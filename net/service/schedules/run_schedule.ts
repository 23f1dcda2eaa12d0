/**
 * Adds the jobs of one schedule that are due.
 *
 * Invariants:
 * 1. One write appends the jobs, registers their IDs and advances the progress, so an
 *    occurrence either has its job or is still due.
 * 2. The write is based on the newest entry of the schedule, which it has locked.
 * 3. An occurrence whose job ID is known adds no job. This matters once the clock has
 *    gone back.
 */
import type { AtomicAppend } from "../../../core/cluster/atomic_writes/commands.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { Steps } from "../../../core/timing/steps.ts";
import { encodeJobs } from "../atomic_writes/new_jobs.ts";
import type { NewEntry } from "../ledger/types.ts";
import {
  createIdEntry,
  findLiveJob,
  isJobOpen,
  toIdKey,
} from "../queues/outcomes/job_entries.ts";
import type { RaftGroup } from "../raft_group.ts";
import { admitAppend } from "../records/admit_append.ts";
import { toProposal } from "../records/produce.ts";
import { distribute } from "../topic_records/distribute.ts";
import { followClock, parseOccurrences, selectDue } from "./occurrences.ts";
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

/** The state of a schedule after a run, and the occurrences that the run covers. */
interface Run extends StoredSchedule {
  readonly timesMs: readonly number[];
  readonly nextMs: number;
}

/** Runs a schedule, and updates its item. The item stays due if the schedule changes meanwhile. */
export async function runSchedule(
  raftGroup: RaftGroup,
  item: IndexItem,
  term: AbortSignal,
): Promise<void> {
  const { ledgers, schedules, timeSlicer, clock } = raftGroup;
  // The keys to lock depend on the entry, so it is read before and after the lock.
  const seen = await readSchedule(ledgers, item, term);
  const run = seen &&
    await timeSlicer.run(planRun(seen, Math.floor(clock.wallMs())), term);
  const idKeys = (run?.timesMs ?? []).map((timeMs) =>
    toIdKey(item.ownerId, toJobId(item.id, timeMs))
  );
  await ledgers.withLocks([toLedgerKey(item), ...idKeys], async () => {
    const stored = await readSchedule(ledgers, item, term);
    if (stored?.offset !== seen?.offset) return;
    if (run === undefined) return void schedules.delete(toIndexKey(item));
    if (run.progress !== seen?.progress) {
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
  { ownerId, id, definition, progress, timesMs }: ScheduleRef & Run,
  term: AbortSignal,
): Promise<number[]> {
  const findJob = (timeMs: number) =>
    findLiveJob(raftGroup, { ownerId, id: toJobId(id, timeMs) }, term);
  const lastJob = definition.overlap === "skip" &&
    await findJob(progress.lastMs);
  if (lastJob && isJobOpen(raftGroup.replica, lastJob)) return [];
  const jobs = await Promise.all(timesMs.map(findJob));
  return timesMs.filter((_, index) => jobs[index] === undefined);
}

/** Returns the append and the ID entries for some occurrences. Throws if the topic refuses them. */
export function toJobs(
  raftGroup: RaftGroup,
  { ownerId, id, definition, timesMs }:
    & ScheduleRef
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
  const error = admitAppend(replica, { logId: ownerId, records });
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
): Promise<void> {
  const { kind } = await ledgers.write({ appends }, entries);
  if (kind === "applied") return;
  const message = "Cannot store the schedule: its topic was deleted";
  throw new ProglogError("not_found", message, { outcome: "not_done" });
}
