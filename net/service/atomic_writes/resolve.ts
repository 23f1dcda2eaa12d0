/**
 * Converts a transaction to the parts of an atomic write on the leader, with the checks
 * of the corresponding single requests. Every replica checks the conditions later.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import type {
  AtomicAppend,
  AtomicWrite,
} from "../../../core/cluster/atomic_writes/commands.ts";
import { checkConditionReadable } from "../../../core/cluster/logs/log_ends.ts";
import { getResultTtlMs } from "../../../core/cluster/queues/queue_limits.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  ATOMIC_WRITE_BYTES_MAX,
  ATOMIC_WRITE_PARTS_MAX,
} from "../../../core/limits.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type {
  TransactAppend,
  TransactCommit,
  TransactJob,
  TransactRequest,
} from "../../rpc/types.ts";
import { admitCommit } from "../cursors/cursor_changes.ts";
import { authorizeCursor } from "../cursors/cursor_access.ts";
import { openLog } from "../cursors/open_cursor.ts";
import { type Guard, parseLogName, parseName } from "../access/guard.ts";
import { getLogId } from "../logs/live_logs.ts";
import {
  findLog,
  isVisible,
  type LogAccess,
  wrongLogIdError,
} from "../logs/log_lookup.ts";
import type { NewEntry } from "../ledger/types.ts";
import {
  createIdEntry,
  createOutcomeEntry,
  type JobOrigin,
  toIdKey,
} from "../queues/outcomes/job_entries.ts";
import { findQueue } from "../queues/setup/open_queue.ts";
import type { RaftGroup } from "../raft_group.ts";
import { admitAppend } from "../records/admit_append.ts";
import { checkDelayedRecords } from "../records/delayed_records.ts";
import { toProposal, type ValidatedRecords } from "../records/produce.ts";
import { distribute, type Distribution } from "../topic_records/distribute.ts";
import { findTombstoneCopies } from "../topic_records/tombstones.ts";
import type { Call, Caller } from "../types.ts";
import {
  checkLimit,
  invalidTransactionError,
  jobLostError,
  mapParts,
} from "./errors.ts";
import type { JobSelection } from "./job_selection.ts";
import type { KeyEvaluation } from "./key_conditions.ts";
import { checkDueTimes, encodeJobs, hasContent } from "./new_jobs.ts";
import { findLiveTopic, noSuchTopicError } from "../logs/live_topics.ts";

/** The parts of an atomic write. */
export interface WriteParts
  extends Pick<AtomicWrite, "appends" | "commits" | "jobs"> {
  /** The ledger entries of job IDs and results. */
  readonly entries: readonly NewEntry[];
}

/** The records of an append to a topic, by partition. */
interface TopicBatches {
  readonly topic: Topic;
  readonly batches: Map<number, Uint8Array>;
  /** The position of each record in the batches. */
  readonly offsets: Distribution["offsets"];
  readonly placements: KeyEvaluation["placements"] | undefined;
}

/**
 * Returns the log or topic of an append, and the permission that it needs. For a
 * condition alone, "consume" is enough. Throws `invalid_argument`.
 */
export function getAppendAccess(
  guard: Guard,
  append: TransactAppend,
  caller: Caller,
): LogAccess {
  const name = parseLogName(append.topic || append.log);
  const isRead = !hasContent(append) && isVisible(guard, name, caller);
  return { name, action: isRead ? "consume" : "produce" };
}

/** Resolves the names of one authorized request, and validates its parts. */
export class Resolver {
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #request: TransactRequest;
  readonly #origins: JobSelection["origins"];
  /** The batches of the appends to topics, by position. */
  #topicBatches: (TopicBatches | undefined)[] = [];
  /** The results of the key conditions, by the position of their append. */
  #evaluations: ReadonlyMap<number, KeyEvaluation> = new Map();
  /** The logs, cursors and jobs that have been resolved. */
  readonly #targets = new Set<LogId | string>();
  readonly #entries: NewEntry[] = [];

  constructor(
    raftGroup: RaftGroup,
    call: Call,
    { request, origins }: JobSelection,
  ) {
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#request = request;
    this.#origins = origins;
  }

  /**
   * Assigns the records for topics to their partitions. It must precede `resolve`.
   *
   * A record whose key has a condition goes to the partitions that hold the key. Only
   * append times order records across partitions, so elsewhere it might not supersede
   * the record that the condition has checked.
   */
  async partition(
    evaluations: ReadonlyMap<number, KeyEvaluation>,
  ): Promise<void> {
    this.#evaluations = evaluations;
    this.#topicBatches = mapParts(
      this.#request,
      "appends",
      (append, position) => this.#distribute(append, evaluations.get(position)),
    );
    for (const topicBatches of this.#topicBatches) {
      if (topicBatches !== undefined) await this.#copyTombstones(topicBatches);
    }
  }

  /** Returns the parts of the write, or throws the error of the first invalid one. */
  resolve(): WriteParts {
    const request = this.#request;
    const commits = mapParts(
      request,
      "commits",
      (part) => this.#toCommit(part),
    );
    const jobs = mapParts(request, "jobs", (part) => this.#toJob(part));
    const appends = mapParts(
      request,
      "appends",
      (part, position) => this.#toAppends(part, position),
    ).flat();
    checkLimit("partitions", {
      count: appends.length,
      limit: ATOMIC_WRITE_PARTS_MAX,
    });
    this.#addIdEntries(appends);
    checkLimit("bytes of records", {
      count: countContentBytes({ appends, jobs: request.jobs }),
      limit: ATOMIC_WRITE_BYTES_MAX,
    });
    return { appends, commits, jobs, entries: this.#entries };
  }

  /** Adds an entry for the ID of each new job, which refers to its record in `appends`. */
  #addIdEntries(appends: readonly AtomicAppend[]): void {
    const indexes = new Map(appends.map(({ logId }, index) => [logId, index]));
    // The entries for one log and origin have the same value, which is encoded once.
    const models = new Map<
      LogId,
      { readonly origin: JobOrigin | undefined; readonly entry: NewEntry }
    >();
    for (
      const [position, { newJobs = [] }] of this.#request.appends.entries()
    ) {
      for (const [index, job] of newJobs.entries()) {
        const { topic, offsets } = this.#topicBatches[position]!;
        const { partition, offset } = offsets[index]!;
        const logId = topic.logIds[partition]!;
        const stamp = { append: indexes.get(logId)!, record: offset };
        const [{ id }, origin] = [job, this.#origins.get(job)];
        let model = models.get(logId);
        if (model === undefined || model.origin !== origin) {
          const entry = createIdEntry(this.#raftGroup.replica, {
            id,
            logId,
            stamp,
            origin,
          });
          model = { origin, entry };
          models.set(logId, model);
        }
        const { key } = toIdKey(model.entry.ownerId, id);
        this.#entries.push({ ...model.entry, key, stamp });
      }
    }
  }

  #distribute(
    append: TransactAppend,
    evaluation: KeyEvaluation | undefined,
  ): TopicBatches | undefined {
    if (append.topic === "" || !hasContent(append)) return undefined;
    const topic = findLiveTopic(this.#raftGroup, append.topic);
    if (topic === undefined) throw noSuchTopicError(append.topic);
    const nowMs = Math.floor(this.#raftGroup.clock.wallMs());
    const { newJobs: jobs = [] } = append;
    checkDueTimes(this.#raftGroup.replica, { topic, jobs, nowMs });
    const { records } = this.#admit(
      topic.logIds[0]!,
      jobs.length > 0 ? encodeJobs(jobs, nowMs) : append.records,
    );
    const placements = evaluation?.placements;
    const { batches, offsets } = distribute(records, {
      placements,
      partition: undefined,
      partitionCount: topic.logIds.length,
      keylessSeed: nowMs,
    });
    return { topic, batches: new Map(batches), offsets, placements };
  }

  /** Adds each tombstone to the other partitions that hold its key. */
  async #copyTombstones(
    { topic, batches, placements }: TopicBatches,
  ): Promise<void> {
    const copies = await findTombstoneCopies(this.#raftGroup, this.#call, {
      topic,
      batches,
      placedKeys: placements?.keys(),
    });
    if (copies.size === 0) return;
    // Partitions are published in any order, so a copy could be newer than the value.
    const erasedKeys = collectKeys(copies.values(), "tombstones");
    if (!erasedKeys.isDisjointFrom(collectKeys(batches.values(), "values"))) {
      throw invalidTransactionError(
        `it both deletes and sets a key that is outside its partition of topic "${topic.name}"`,
      );
    }
    for (const [partition, tombstones] of copies) {
      const batch = batches.get(partition);
      batches.set(
        partition,
        batch ? concatBytes([batch, tombstones]) : tombstones,
      );
    }
  }

  #toAppends(append: TransactAppend, position: number): AtomicAppend[] {
    const { peer } = this.#call;
    const access = getAppendAccess(this.#raftGroup.guard, append, peer);
    const namedId = getLogId(findLog(this.#raftGroup, access, peer));
    const partitioned = this.#topicBatches[position];
    const expectedId = partitioned?.topic.logIds[0] ??
      (append.expectLogId || namedId);
    if (namedId !== expectedId) throw wrongLogIdError(access.name, expectedId);
    const evaluation = this.#evaluations.get(position);
    if (evaluation !== undefined) this.#checkKeys(append, namedId, evaluation);
    const toAppend = (logId: LogId, encoded: Uint8Array): AtomicAppend => {
      if (evaluation === undefined) this.#claim(logId, "log");
      const { records, count } = this.#admit(logId, encoded);
      const expectedOffset = append.expectNextOffset;
      if (expectedOffset !== undefined) {
        this.#checkCondition(logId, expectedOffset);
      }
      return { position, logId, expectedOffset, count, records };
    };
    if (partitioned === undefined) return [toAppend(namedId, append.records)];
    return [...partitioned.batches].map(([partition, records]) =>
      toAppend(partitioned.topic.logIds[partition]!, records)
    );
  }

  /** Claims the logs that the key conditions of an append cover, and throws unless they hold. */
  #checkKeys(
    append: TransactAppend,
    namedId: LogId,
    { logIds, placements, failure }: KeyEvaluation,
  ): void {
    const { topic, partition } = this.#raftGroup.replica.topics.findByLog(
      namedId,
    )!;
    const logCount = partition === 0 ? topic.logIds.length : 1;
    if (logIds[0] !== namedId || logIds.length !== logCount) {
      throw new ProglogError(
        "unavailable",
        `Cannot check a key condition now: "${topic.name}" has just grown or been replaced`,
      );
    }
    for (const logId of logIds) this.#claim(logId, "log");
    if (failure !== undefined) throw failure;
    const isOutsideLog = placements.values().some((positions) =>
      positions.some((position) => position > 0)
    );
    if (isOutsideLog && append.topic === "" && append.records.length > 0) {
      throw invalidTransactionError(
        `the key of a condition is in another partition of "${topic.name}"; use "topic" instead of "log"`,
      );
    }
  }

  /** Throws `conflict` if an expected offset lies after withheld records. */
  #checkCondition(logId: LogId, expectedOffset: number): void {
    const { transactions, atomicWrites } = this.#raftGroup.replica;
    const error = checkConditionReadable({
      stableOffset: transactions.getFirstOpenOffset(logId),
      endOffset: atomicWrites.getEndOffset(logId)!,
    }, expectedOffset);
    if (error !== undefined) throw error;
  }

  /** Returns records as they are stored. Throws unless the log accepts them. */
  #admit(logId: LogId, encoded: Uint8Array): ValidatedRecords {
    if (encoded.length === 0) return { records: encoded, count: 0 };
    const { records, count } = toProposal(
      { log: "", records: encoded, producerId: 0n, sequence: 0 },
      this.#raftGroup.getRecordBytesMax(logId),
    );
    const error = admitAppend(this.#raftGroup.replica, { logId, records }) ??
      checkDelayedRecords(this.#raftGroup, logId, records);
    if (error !== undefined) throw error;
    return { records, count };
  }

  #toCommit(commit: TransactCommit): AtomicWrite["commits"][number] {
    const { cursor: name, epoch, from, nextOffset: offset } = commit;
    const openedLog = openLog(this.#raftGroup, commit.log, this.#call);
    const { logId } = admitCommit(this.#raftGroup, this.#call, {
      openedLog,
      name,
      offset,
    });
    this.#claim(`${logId} ${name}`, "cursor");
    return { logId, name, epoch, from, offset };
  }

  #toJob(job: TransactJob): AtomicWrite["jobs"][number] {
    const raftGroup = this.#raftGroup;
    const worker = parseName(job.worker, { kind: "worker" });
    const state = findQueue(
      raftGroup,
      openLog(raftGroup, job.log, this.#call),
      job.queue,
    );
    authorizeCursor(raftGroup, this.#call.peer, {
      cursor: state,
      access: "use",
    });
    if (!raftGroup.consumers.queues.open(state).mayComplete(worker, job)) {
      throw jobLostError(job.offset);
    }
    const { logId, name, epoch } = state;
    this.#claim(`${logId} ${name} ${job.offset}`, "job");
    if (job.result !== undefined) {
      const { replica, clock } = raftGroup;
      const ttlMs = getResultTtlMs(replica, state);
      const outcome = { result: job.result, finishedMs: clock.wallMs(), ttlMs };
      const queued = { queue: state, offset: job.offset };
      this.#entries.push(createOutcomeEntry(replica, queued, outcome));
    }
    return { logId, name, epoch, offset: job.offset };
  }

  #claim(target: LogId | string, kind: "log" | "cursor" | "job"): void {
    if (this.#targets.has(target)) {
      throw invalidTransactionError(`an earlier part has the same ${kind}`);
    }
    this.#targets.add(target);
  }
}

/** Returns the total size of the records, new jobs and results of a transaction. */
export function countContentBytes({ appends, jobs }: {
  readonly appends: readonly Pick<TransactAppend, "records" | "newJobs">[];
  readonly jobs: readonly TransactJob[];
}): number {
  let bytes = 0;
  for (const { records, newJobs = [] } of appends) {
    bytes += records.length;
    for (const job of newJobs) bytes += job.records.length;
  }
  for (const { result } of jobs) bytes += result?.length ?? 0;
  return bytes;
}

/** Returns the keys of the tombstones or of the other records, in base64. */
function collectKeys(
  batches: Iterable<Uint8Array>,
  kind: "tombstones" | "values",
): Set<string> {
  const keys = new Set<string>();
  for (const records of batches) {
    for (const cursor = new RecordCursor(records); cursor.next();) {
      if (cursor.isTombstone !== (kind === "tombstones")) continue;
      keys.add(records.subarray(cursor.keyStart, cursor.keyEnd).toBase64());
    }
  }
  return keys;
}
