/** The operations that declare, delete, list and run the schedules of a topic. */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  SCHEDULE_ID_BYTES_MAX,
  SCHEDULE_RECORD_BYTES_MAX,
  SCHEDULES_PER_TOPIC_MAX,
} from "../../../core/limits.ts";
import {
  encodeRecords,
  fromTimeFields,
} from "../../../core/log/record/record.ts";
import { decodeRecord } from "../../../core/log/record/record_walk.ts";
import { isPlainName, quoteName } from "../../../core/names.ts";
import { DAY_MS, SECOND_MS } from "../../../core/timing/time.ts";
import {
  type ListSchedulesRequest,
  type ListSchedulesResponse,
  type PutScheduleRequest,
  type PutScheduleResponse,
  Queues,
  type RunScheduleRequest,
  type RunScheduleResponse,
  type Schedule,
  type ScheduleInfo,
} from "../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Fields, Plain } from "../../rpc/types.ts";
import { parseLogName } from "../access/guard.ts";
import { authorizeRead } from "../cursors/open_cursor.ts";
import type { NewEntry } from "../ledger/types.ts";
import { requireTopic } from "../logs/live_topics.ts";
import { toPreview } from "../queues/jobs/job_operations.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  always,
  type ApiOperation,
  type Dispatcher,
} from "../requests/dispatcher.ts";
import type { Call } from "../types.ts";
import { expandSteps, findDialectConflict } from "./cron_dialects.ts";
import { invalidCronError, parseOccurrences } from "./occurrences.ts";
import {
  findNextMs,
  runScheduleNow,
  toJobs,
  writeEntries,
} from "./run_schedule.ts";
import { requireRestoredOrRestorer } from "../logs/restore_gate.ts";
import {
  findRefusal,
  isSameUser,
  listAuthorKeys,
  readAuthor,
  toAuthorEntries,
} from "./schedule_authors.ts";
import {
  CATALOG_ID,
  type Definition,
  type Progress,
  readCatalog,
  readSchedule,
  scanSchedules,
  type ScheduleRef,
  type StoredSchedule,
  toCatalogEntry,
  toJobId,
  toLedgerKey,
  toScheduleEntry,
} from "./schedule_entries.ts";
import { markUnread, toIndexKey } from "./schedule_index.ts";

/** The policies for missed occurrences, by their value in `Schedule.Missed`. */
const MISSED_POLICIES = ["once", "once", "skip", "all"] as const;
const INTERVAL_MAX_MS = 3_660 * DAY_MS;
/** Maximum size of a cron expression, which its stored layout sets. */
const CRON_BYTES_MAX = 255;

const encoder = new TextEncoder();

/** The operations on schedules. They run on the leader. */
export interface ScheduleOperations {
  readonly put: ApiOperation<PutScheduleRequest, PutScheduleResponse>;
  readonly list: ApiOperation<ListSchedulesRequest, ListSchedulesResponse>;
  readonly run: ApiOperation<RunScheduleRequest, RunScheduleResponse>;
}

/** Returns the operations on schedules. */
export function scheduleOperations(dispatcher: Dispatcher): ScheduleOperations {
  const { node } = dispatcher;
  const authorizeWrite = (
    call: Call,
    { topic }: { readonly topic: string },
  ) => {
    const name = parseLogName(topic);
    node.guard.authorize(call.peer, name, "produce");
    return name;
  };
  return {
    put: dispatcher.onLeader({
      method: Queues.method.putSchedule,
      isRepeatable: "yes",
      isAudited: always,
      // The record is application data, and every server declares at every start.
      toAuditLines: ({ topic, id, delete: isDeletion }, response) =>
        response?.changed === false ? [] : [{ topic, id, delete: isDeletion }],
      authorize: authorizeWrite,
      execute: putSchedule,
    }),
    list: dispatcher.onLeader({
      method: Queues.method.listSchedules,
      isRepeatable: "yes",
      authorize: (call, { topic }: Plain<ListSchedulesRequest>) =>
        authorizeRead(node, topic, call),
      execute: listSchedules,
    }),
    run: dispatcher.onLeader({
      method: Queues.method.runSchedule,
      isAudited: always,
      authorize: authorizeWrite,
      execute: async (
        raftGroup,
        { signal },
        { topic, id }: Plain<RunScheduleRequest>,
      ) => {
        checkId(id);
        const ref = { ownerId: findOwner(raftGroup, topic), id };
        return { jobId: await runScheduleNow(raftGroup, ref, signal) };
      },
    }),
  };
}

async function putSchedule(
  raftGroup: RaftGroup,
  call: Call,
  request: Plain<PutScheduleRequest>,
): Promise<Fields<PutScheduleResponse>> {
  const { ledgers, schedules, clock } = raftGroup;
  checkId(request.id);
  await checkDialect(raftGroup, call, request);
  const definition = parseRequest(request, clock.wallMs());
  const ownerId = findOwner(raftGroup, request.topic);
  requireRestoredOrRestorer(raftGroup, call, ownerId);
  const ref = { ownerId, id: request.id };
  if (definition !== undefined) {
    // A record that the topic refuses is an error now, not at the first occurrence.
    toJobs(raftGroup, { ...ref, definition, timesMs: [0], mayRestore: true });
    await ledgers.create(ownerId);
  }
  const keys = [ref, { ownerId, id: CATALOG_ID }].map(toLedgerKey);
  return await ledgers.withLocks(
    [...keys, ...listAuthorKeys(ref)],
    async () => {
      const stored = await readSchedule(ledgers, ref, call.signal);
      const nowMs = Math.floor(clock.wallMs());
      const schedule = definition &&
        { definition, progress: carryProgress(stored, definition, nowMs) };
      const entry = toScheduleEntry(ref, schedule);
      const changed = !equalBytes(
        entry.value,
        toScheduleEntry(ref, stored).value,
      );
      const entries = await planAuthor(raftGroup, call, {
        ref,
        stored,
        definition,
      });
      if (changed) {
        entries.push(entry);
        if (stored === undefined || schedule === undefined) {
          const others = (await readCatalog(ledgers, ownerId, call.signal))
            .filter((id) => id !== ref.id);
          if (schedule !== undefined) checkRoom(request, others.length);
          entries.push(
            toCatalogEntry(ownerId, schedule ? [...others, ref.id] : others),
          );
        }
      }
      // A write that fails may still take effect, so the timer is notified first.
      if (entries.length > 0) markUnread(schedules, ref, nowMs);
      // A schedule that a full disk kept would add jobs as soon as there is space.
      const space = definition === undefined ? "reserve" : "free";
      if (entries.length > 0) await writeEntries(raftGroup, [], entries, space);
      return {
        changed,
        nextMs: schedule &&
          await findNextMs(raftGroup, { ...ref, ...schedule }, call.signal),
      };
    },
  );
}

/**
 * Returns the entries that make the caller the author of a schedule, unless it already is.
 * An identical declaration counts, so that another user can take a schedule over.
 */
async function planAuthor(
  raftGroup: RaftGroup,
  { peer, signal }: Call,
  { ref, stored, definition }: {
    readonly ref: ScheduleRef;
    readonly stored: StoredSchedule | undefined;
    readonly definition: Definition | undefined;
  },
): Promise<NewEntry[]> {
  const declared = definition ?? stored?.definition;
  if (declared === undefined) return [];
  const author = definition === undefined ? "" : peer.subject ?? "";
  const schedule = { ...ref, definition: declared, author };
  const isKnown =
    author === await readAuthor(raftGroup.ledgers, schedule, signal) &&
    await isSameUser(raftGroup, schedule, signal);
  return isKnown ? [] : await toAuthorEntries(raftGroup, schedule, signal);
}

function findOwner(raftGroup: RaftGroup, topic: string): LogId {
  return requireTopic(raftGroup, parseLogName(topic)).logIds[0]!;
}

/** Throws `invalid_argument` unless a schedule can have this ID. */
function checkId(id: string): void {
  const isValid = isPlainName(id) &&
    encoder.encode(id).length <= SCHEDULE_ID_BYTES_MAX;
  if (isValid) return;
  throw invalidScheduleError(
    id,
    `an ID has 1 to ${SCHEDULE_ID_BYTES_MAX} bytes of visible text`,
  );
}

function invalidScheduleError(id: string, reason: string): ProglogError {
  const message = `Invalid schedule ${quoteName(id)}: ${reason}`;
  return new ProglogError("invalid_argument", message);
}

/**
 * Rejects a cron expression on which the dialects disagree, unless the schedule already
 * has it: an application that declares its stored schedules at startup must be able to start.
 */
async function checkDialect(
  raftGroup: RaftGroup,
  { signal }: Call,
  { topic, id, schedule }: Plain<PutScheduleRequest>,
): Promise<void> {
  const cron = schedule?.cron ?? "";
  const conflict = findDialectConflict(cron);
  if (conflict === undefined) return;
  const ref = { ownerId: findOwner(raftGroup, topic), id };
  const stored = await readSchedule(raftGroup.ledgers, ref, signal);
  if (stored?.definition.cron !== cron) throw invalidCronError(cron, conflict);
}

/** Returns the schedule of a request, or undefined for a deletion. Throws `invalid_argument`. */
function parseRequest(
  { id, schedule, delete: isDeletion }: Plain<PutScheduleRequest>,
  nowMs: number,
): Definition | undefined {
  const check = (isValid: boolean, reason: string): void => {
    if (!isValid) throw invalidScheduleError(id, reason);
  };
  const isDeclaration = schedule !== undefined;
  check(isDeclaration !== isDeletion, "set either schedule or delete");
  if (schedule === undefined) return undefined;
  const { timestampMs = 0 } = schedule.record ?? {};
  check(Number.isSafeInteger(timestampMs), "its timestamp is out of range");
  const definition = toDefinition(schedule);
  const { cron, intervalMs, record } = definition;
  const isCron = cron !== "";
  check(isCron === (intervalMs === 0), "set either cron or an interval");
  check(isCron || !schedule.timeZone, "a time zone needs a cron expression");
  check(
    isCron || (intervalMs >= SECOND_MS && intervalMs <= INTERVAL_MAX_MS),
    `an interval must be from 1 s to 10 years, got ${intervalMs} ms`,
  );
  check(
    encoder.encode(cron).length <= CRON_BYTES_MAX,
    `a cron expression has at most ${CRON_BYTES_MAX} bytes`,
  );
  check(schedule.missed in MISSED_POLICIES, "the value of missed is unknown");
  check(
    record.length <= SCHEDULE_RECORD_BYTES_MAX,
    `its record has ${record.length} bytes, and the limit is ${SCHEDULE_RECORD_BYTES_MAX}`,
  );
  check(
    parseOccurrences(definition).after(nowMs) < Infinity,
    `the cron expression ${quoteName(cron)} never matches`,
  );
  return definition;
}

function toDefinition(schedule: Plain<Schedule>): Definition {
  const { timeZone, intervalMs, record } = schedule;
  const cron = expandSteps(schedule.cron);
  return {
    cron,
    intervalMs,
    timeZone: cron && (timeZone || "UTC"),
    missed: MISSED_POLICIES[schedule.missed] ?? "once",
    overlap: schedule.skipOverlap ? "skip" : "allow",
    record: encodeRecords([
      record
        ? { ...record, ...fromTimeFields(record) }
        : { value: new Uint8Array(0) },
    ]),
  };
}

/** Returns the progress of a declared schedule. Only new times make it start from now. */
function carryProgress(
  stored: StoredSchedule | undefined,
  { cron, timeZone, intervalMs }: Definition,
  nowMs: number,
): Progress {
  if (stored === undefined) {
    return { handledMs: nowMs, rewoundFromMs: 0, lastMs: 0 };
  }
  const { definition: old, progress } = stored;
  const hasSameTimes = old.cron === cron && old.timeZone === timeZone &&
    old.intervalMs === intervalMs;
  if (hasSameTimes) return progress;
  return { ...progress, handledMs: Math.max(progress.handledMs, nowMs) };
}

function checkRoom(
  { topic, id }: Plain<PutScheduleRequest>,
  count: number,
): void {
  if (count < SCHEDULES_PER_TOPIC_MAX) return;
  throw new ProglogError(
    "too_large",
    `Cannot add schedule ${
      quoteName(id)
    }: topic "${topic}" has ${count} schedules, which is the limit; delete one, or use another topic`,
  );
}

async function listSchedules(
  raftGroup: RaftGroup,
  { signal }: Call,
  { topic }: Plain<ListSchedulesRequest>,
): Promise<Fields<ListSchedulesResponse>> {
  const { ledgers, timeSlicer } = raftGroup;
  const ownerId = findOwner(raftGroup, topic);
  const schedules = [];
  for await (const schedule of scanSchedules(ledgers, ownerId, signal)) {
    const author = await readAuthor(ledgers, schedule, signal);
    const nextMs = await findNextMs(raftGroup, schedule, signal);
    const error = await explainFailure(raftGroup, schedule, signal);
    schedules.push({ ...describe(schedule), nextMs, author, error });
    await timeSlicer.yieldIfDue();
  }
  return { schedules };
}

/** Returns the reason why a schedule adds no jobs, if any. The timer's refusal may be outdated. */
async function explainFailure(
  raftGroup: RaftGroup,
  schedule: ScheduleRef & StoredSchedule,
  signal: AbortSignal,
): Promise<string | undefined> {
  const refusal = await findRefusal(raftGroup, schedule, signal);
  const failure = raftGroup.schedules.get(toIndexKey(schedule))?.failure;
  return refusal?.message ??
    (failure?.code === "permission_denied" ? undefined : failure?.message);
}

function describe(
  stored: ScheduleRef & StoredSchedule,
): Fields<ScheduleInfo> {
  const { id, definition, progress: { lastMs } } = stored;
  return {
    id,
    schedule: {
      ...definition,
      missed: MISSED_POLICIES.lastIndexOf(definition.missed),
      skipOverlap: definition.overlap === "skip",
      record: toPreview(decodeRecord(definition.record, 0)),
    },
    lastMs,
    lastJobId: lastMs === 0 ? "" : toJobId(id, lastMs),
  };
}
