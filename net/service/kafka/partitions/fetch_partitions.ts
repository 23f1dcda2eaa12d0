/** Reads several partitions, and waits for records if necessary. */
import type { BufferSource } from "../../../../core/bytes/buffer_pool.ts";
import { isCold } from "../../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import { offsetAfter } from "../../../../core/log/record/batch_offsets.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  findOrigin,
  isOtherEpoch,
  replacedTopicError,
} from "../../topics/topic_epochs.ts";
import type { Call } from "../../types.ts";
import { FetchSession } from "./fetch_session.ts";
import type { Fetched, FetchResult, PartitionRead } from "./fetch_types.ts";
import { FetchWaiter } from "./fetch_waiter.ts";
import {
  catchUp,
  confirmState,
  type Outcome,
  outOfRangeError,
  type Partition,
  PartitionLookup,
} from "../partition_lookup.ts";
import {
  type FetchHistory,
  getFetchKind,
  hasRecords,
  type PartitionCursor,
  probeRecords,
  ReadPass,
  type RecordEncoder,
} from "./read_pass.ts";
import {
  deferErrorsToLeader,
  hasCurrentEpoch,
  type ReadReplicas,
} from "./read_replicas.ts";
import type { SharedChunks } from "./shared_chunks.ts";
import { chargePartition } from "./transcode_cost.ts";

/** Maximum size of the records in a response, unless the first one is larger. */
export const FETCH_BYTES_MAX = 8 * 1024 * 1024;
/** Maximum time that a fetch waits for records. */
export const FETCH_WAIT_MAX_MS = 300_000;
/**
 * The time that a fetch waits for storage if it would otherwise be empty, even
 * if the caller asked for less.
 */
export const LOAD_WAIT_MS = 500;
/** The interval at which a fetch that waits on a follower checks the node's health. */
const FOLLOWER_CHECK_INTERVAL_MS = 1_000;
/** How long and how often a fetch delays other partitions for a cold one. */
const WARM_UP = { waitMs: 100, intervalMs: 1_000 };

/** A request to read partitions. Its sizes refer to the encoded records. */
export interface FetchPartitionsRequest {
  /** The connection. Its fetches take turns among the partitions. */
  readonly connection: object;
  readonly reads: readonly PartitionRead[] | FetchSession;
  /** The size below which the fetch waits, for up to `waitMaxMs`. */
  readonly bytesMin: number;
  readonly bytesMax: number;
  /** The size up to which the first batch may exceed the other limits. */
  readonly firstBatchBytesMax: number;
  readonly waitMaxMs: number;
  readonly encoder: RecordEncoder;
  /** Whether to return the records of open transactions. Aborted ones are never returned. */
  readonly includesOpen?: boolean;
  /** Called if an open transaction blocks a read, with the time until the fetch times out. */
  readonly onWithheld?: (logId: LogId, remainingMs: number) => void;
  /** Called if a limit has kept records out of the response. */
  readonly onLimited?: () => void;
  /** The replicas that may serve the consumer. Undefined if only the leader does. */
  readonly replicas?: ReadReplicas | undefined;
}

/** A fetch and its dependencies. */
export interface FetchTask<Request = FetchPartitionsRequest> {
  readonly raftGroup: RaftGroup;
  readonly call: Call;
  readonly request: Request;
  readonly history: FetchHistory;
  readonly waiter: FetchWaiter;
  readonly buffers: BufferSource;
}

/** The partitions of a request in the current state. */
interface Opened {
  /** One element per read. */
  readonly outcomes: readonly Outcome<PartitionCursor>[];
  /** The elements of `outcomes` that are not errors. */
  readonly cursors: readonly PartitionCursor[];
  /** Whether a partition or an offset was not found. */
  readonly hasMissed: boolean;
}

/** One fetch. After every wait, it authorizes and looks up its partitions again. */
export class PartitionFetch {
  readonly #task: FetchTask;
  readonly #sharedChunks: SharedChunks;
  readonly #session: FetchSession | undefined;
  readonly #startMs: number;
  readonly #deadlineMs: number;
  /** The reads of the current step, with the names of their topics. */
  #reads: readonly PartitionRead[] = [];
  #isStateConfirmed = false;
  /** Whether the current step serves the fetch as a follower. */
  #isFollower = false;
  /** Whether the redirects have been chosen, which happens before any wait for records. */
  #isRouted = false;
  /** The size of the records in the response, once it is complete. */
  #responseBytes = 0;

  constructor(task: FetchTask, sharedChunks: SharedChunks) {
    const { reads } = task.request;
    this.#task = task;
    this.#sharedChunks = sharedChunks;
    this.#session = reads instanceof FetchSession ? reads : undefined;
    this.#startMs = this.#nowMs;
    this.#deadlineMs = this.#startMs +
      Math.min(task.request.waitMaxMs, FETCH_WAIT_MAX_MS);
  }

  /** Runs the fetch. Rejects with `not_leader` or `cancelled`. */
  async run(): Promise<FetchResult> {
    const { raftGroup, call, request } = this.#task;
    const bytesMax = Math.max(
      request.firstBatchBytesMax,
      Math.min(request.bytesMax, FETCH_BYTES_MAX),
    );
    for (;;) {
      if (call.isClosed) {
        throw new ProglogError("cancelled", "The fetch was cancelled");
      }
      const isFollower = this.#mayServeAsFollower;
      if (isFollower !== this.#isFollower) this.#isStateConfirmed = false;
      this.#isFollower = isFollower;
      if (!isFollower && raftGroup.leaderTerm.confirmed === undefined) {
        await raftGroup.leaderTerm.confirm();
      }
      const reserved = call.reserveResponse?.(bytesMax);
      const reservation = reserved instanceof Promise
        ? await reserved
        : reserved;
      let step: Outcome<Fetched>[] | Promise<void>;
      try {
        step = this.#step(reservation?.bytes ?? bytesMax);
      } finally {
        reservation?.release(this.#responseBytes);
      }
      if (Array.isArray(step)) return this.#complete(step);
      await step;
    }
  }

  #complete(step: readonly Outcome<Fetched>[]): FetchResult {
    const { raftGroup, history, request: { replicas } } = this.#task;
    this.#reads.forEach((read, index) =>
      this.#recordOutcome(read, step[index]!)
    );
    const outcomes = this.#isFollower
      ? deferErrorsToLeader(step, replicas!.reason)
      : step;
    return this.#session?.complete(raftGroup, outcomes, history.starvedLogId) ??
      { reads: this.#reads, outcomes };
  }

  /** Remembers the read of a missing partition until the client gets another result. */
  #recordOutcome(read: PartitionRead, outcome: Outcome<Fetched>): void {
    const { raftGroup, history: { topicNames, staleOffsets } } = this.#task;
    if (outcome instanceof ProglogError) topicNames.forget(read);
    if (this.#isFollower) return;
    if (!isProglogError(outcome, "not_found")) return staleOffsets.forget(read);
    // The successor of a topic that is requested by ID may already exist.
    const nextLogId = read.topicId === undefined
      ? raftGroup.replica.logs.nextId
      : read.topicId + 1 as LogId;
    staleOffsets.remember(read, nextLogId);
  }

  /** Returns the response, or a promise for the time of the next step. */
  #step(grantedBytes: number): Outcome<Fetched>[] | Promise<void> {
    const { raftGroup, request } = this.#task;
    const bytesMax = Math.max(0, Math.min(request.bytesMax, grantedBytes));
    const firstBatchBytesMax = Math.min(
      request.firstBatchBytesMax,
      grantedBytes,
    );
    this.#reads = this.#listReads(0);
    const opened = this.#open(this.#reads, bytesMax);
    return this.#confirmMisses(opened) ?? this.#warmUp(opened) ??
      raftGroup.timeSlicer.deferIfDue(getFetchKind(opened.cursors))?.cold ??
      this.#attempt(opened, { bytesMax, firstBatchBytesMax });
  }

  get #mayServeAsFollower(): boolean {
    const { raftGroup, request: { replicas } } = this.#task;
    return replicas !== undefined && !raftGroup.replica.isLeader &&
      replicas.mayServeAsFollower();
  }

  /** Whether this node can no longer serve the fetch in the role of the current step. */
  get #hasLostRole(): boolean {
    return this.#isFollower
      ? !this.#mayServeAsFollower
      : this.#task.raftGroup.leaderTerm.confirmed === undefined;
  }

  get #nowMs(): number {
    return this.#task.raftGroup.clock.monotonicMs();
  }

  /** Returns the reads to examine from an index on, with the names of their topics. */
  #listReads(fromIndex: number): readonly PartitionRead[] {
    const { raftGroup, call, request: { reads }, history } = this.#task;
    const all = reads instanceof FetchSession
      ? reads.listActive(raftGroup, call)
      : reads;
    const listed = fromIndex === 0 ? all : all.slice(fromIndex);
    for (const read of listed) {
      history.topicNames.resolve(read, raftGroup.replica);
    }
    return listed;
  }

  #open(reads: readonly PartitionRead[], responseBytesMax: number): Opened {
    const { raftGroup, call, request, history } = this.#task;
    const lookup = new PartitionLookup(raftGroup, call, "consume");
    const cursors: PartitionCursor[] = [];
    let rangeError: ProglogError | undefined;
    let epochError: ProglogError | undefined;
    const outcomes = reads.map((read) => {
      const partition = lookup.find(read);
      if (partition instanceof ProglogError) return partition;
      if (isOtherEpoch(partition, read.epoch)) {
        return epochError ??= replacedTopicError("fenced");
      }
      if (this.#isFollower && !hasCurrentEpoch(read, partition)) {
        return epochError ??= new ProglogError(
          "fenced",
          "The request has no leader epoch",
        );
      }
      const { offset } = read;
      const { log } = partition;
      if (offset < log.lowestOffset || offset > log.endOffset) {
        return rangeError ??= outOfRangeError(log, offset);
      }
      if (history.staleOffsets.isStale(read, partition.logId)) {
        // The offset is still valid if the topic was restored.
        const origin = findOrigin(raftGroup.replica, partition.logId);
        if (!origin?.isSuccessor || offset > origin.endOffset) {
          return rangeError ??= staleOffsetError(read);
        }
      }
      const cursor = createCursor(partition, read, request, responseBytesMax);
      cursors.push(cursor);
      return cursor;
    });
    const hasMissed = lookup.hasMissed || rangeError !== undefined;
    return { outcomes, cursors, hasMissed };
  }

  /** Passes a barrier before a miss is reported, since it makes consumers reset. */
  #confirmMisses({ hasMissed }: Opened): Promise<void> | undefined {
    if (!hasMissed || this.#isStateConfirmed) return undefined;
    this.#isStateConfirmed = true;
    const { raftGroup, call } = this.#task;
    return this.#isFollower
      ? catchUp(raftGroup, call)
      : confirmState(raftGroup, call);
  }

  /**
   * Occasionally waits for a partition that stays cold. Its data could otherwise
   * leave the cache between any two fetches that other partitions fill.
   */
  #warmUp({ cursors }: Opened): Promise<void> | undefined {
    const { history } = this.#task;
    if (history.coldSinceMs === undefined) return undefined;
    const nowMs = this.#nowMs;
    const dueMs = nowMs - WARM_UP.intervalMs;
    if (history.warmedAtMs > dueMs) return undefined;
    const cursor = cursors.find(({ partition }) =>
      (history.coldSinceMs?.get(partition.logId) ?? nowMs) <= dueMs
    );
    if (cursor === undefined || !hasRecords(cursor)) return undefined;
    history.warmedAtMs = nowMs;
    history.starvedLogId = cursor.partition.logId;
    const read = probeRecords(cursor, cursor.bytesMax);
    if (!isCold(read)) return undefined;
    const untilMs = nowMs + WARM_UP.waitMs;
    return this.#wait({ loads: [read.cold], untilMs });
  }

  /** Redirects the partitions that followers should serve, and returns the others. */
  #route({ outcomes, cursors }: Opened): readonly PartitionCursor[] {
    const { request: { replicas }, history: { redirects } } = this.#task;
    if (replicas === undefined || this.#isRouted) return cursors;
    this.#isRouted = true;
    if (this.#isFollower) return cursors;
    outcomes.forEach((cursor, index) => {
      if (cursor instanceof ProglogError) return;
      if (!hasCurrentEpoch(this.#reads[index]!, cursor.partition)) return;
      const { logId } = cursor.partition;
      const followerId = replicas.chooseFollower(logId);
      if (followerId === undefined) return;
      if (redirects.tryAdd(logId, replicas.reason, this.#startMs)) {
        cursor.followerId = followerId;
      }
    });
    return cursors.filter(({ followerId }) => followerId === undefined);
  }

  /** Reports the partitions whose unread records are all withheld. */
  #reportWithheld(cursors: readonly PartitionCursor[]): void {
    for (const cursor of cursors) {
      const { log, logId } = cursor.partition;
      if (cursor.offset >= log.endOffset || hasRecords(cursor)) continue;
      const remainingMs = Math.max(0, this.#deadlineMs - this.#nowMs);
      this.#task.request.onWithheld?.(logId, remainingMs);
    }
  }

  /** Reads the partitions. Waits instead of responding if there is too little. */
  #attempt(
    opened: Opened,
    { bytesMax, firstBatchBytesMax }: Pick<
      FetchPartitionsRequest,
      "bytesMax" | "firstBatchBytesMax"
    >,
  ): Outcome<Fetched>[] | Promise<void> {
    const { outcomes } = opened;
    const cursors = this.#route(opened);
    this.#reportWithheld(cursors);
    const { raftGroup, buffers, history, request } = this.#task;
    const { encoder, bytesMin } = request;
    const pass = new ReadPass({
      raftGroup,
      buffers,
      admission: this.#task.call.readAdmission,
      history,
      sharedChunks: this.#sharedChunks,
      encoder,
      bytesMax,
      firstBatchBytesMax,
    }, cursors.length);
    pass.run(cursors);
    const { bytes, loads } = pass;
    const awaitsStorage = bytes === 0 && loads.length > 0;
    const untilMs = awaitsStorage
      ? Math.max(this.#deadlineMs, this.#startMs + LOAD_WAIT_MS)
      : this.#deadlineMs;
    const isEmpty = cursors.length === 0 && !this.#session?.hasIdlePartitions;
    const isComplete = cursors.length < outcomes.length ||
      isEmpty || pass.isLimited ||
      (bytes >= bytesMin && !awaitsStorage) || this.#nowMs >= untilMs ||
      cursors.some(({ error }) => error !== undefined);
    if (isComplete) {
      this.#responseBytes = bytes;
      pass.finish(cursors);
      if (pass.isLimited) request.onLimited?.();
      return outcomes.map(toFetched);
    }
    if (bytes > 0) { for (const { parts } of cursors) parts.length = 0; }
    return bytes === 0 || loads.length > 0
      ? this.#wait({ cursors, loads, untilMs })
      : this.#accumulate([...cursors], {
        missingBytes: Math.max(1, Math.min(bytesMin, bytesMax) - bytes),
        bytesMax,
      });
  }

  /**
   * Waits until about `missingBytes` more have been appended. It measures only
   * the new records, so that the cost is linear in their number.
   */
  async #accumulate(
    cursors: PartitionCursor[],
    { missingBytes, bytesMax }: { missingBytes: number; bytesMax: number },
  ): Promise<void> {
    const { raftGroup: { replica, timeSlicer }, call } = this.#task;
    const { nameChangeCount } = replica.logs;
    const untilMs = this.#deadlineMs;
    while (missingBytes > 0 && this.#nowMs < untilMs) {
      if (!cursors.some(hasRecords)) {
        await this.#wait({ cursors, loads: [], untilMs });
      }
      if (call.isClosed || this.#hasLostRole) return;
      if (replica.logs.nameChangeCount !== nameChangeCount) return;
      const activated = this.#open(this.#listReads(cursors.length), bytesMax);
      for (const outcome of activated.outcomes) {
        if (outcome instanceof ProglogError) return;
        cursors.push(outcome);
      }
      for (const cursor of cursors) {
        if (missingBytes <= 0 || !hasRecords(cursor)) continue;
        const batch = probeRecords(cursor, missingBytes);
        if (batch instanceof ProglogError || isCold(batch)) return;
        const bytes = batch.buffer.length - batch.recordsStart;
        chargePartition(timeSlicer, bytes);
        missingBytes -= bytes;
        cursor.offset = offsetAfter(batch);
      }
    }
  }

  /**
   * Resolves when one of the partitions grows, a log is deleted, a load ends, the
   * leadership or the call ends, or at `untilMs`. On a follower, it may resolve earlier.
   */
  #wait({ cursors, loads, untilMs }: {
    /** If set, the wait also covers the idle partitions of the session. */
    readonly cursors?: readonly PartitionCursor[];
    readonly loads: readonly Promise<void>[];
    readonly untilMs: number;
  }): Promise<void> {
    const { raftGroup, call, waiter: shared } = this.#task;
    if (this.#hasLostRole || call.isClosed) return Promise.resolve();
    const waiter = shared.isWaiting ? new FetchWaiter(raftGroup) : shared;
    if (this.#session) this.#session.onActivated = cursors && waiter.wake;
    return waiter.wait({
      logIds: cursors?.map(({ partition }) => partition.logId) ?? [],
      signal: call.signal,
      term: raftGroup.leaderTerm.confirmed,
      loads,
      delayMs: Math.min(
        Math.max(1, Math.ceil(untilMs - this.#nowMs)),
        this.#isFollower ? FOLLOWER_CHECK_INTERVAL_MS : Infinity,
      ),
    });
  }
}

/** Returns the cursor of a partition that has not been read yet. */
export function createCursor(
  partition: Partition,
  { offset, bytesMax }: Pick<PartitionRead, "offset" | "bytesMax">,
  request: Pick<
    FetchPartitionsRequest,
    "bytesMax" | "firstBatchBytesMax" | "encoder" | "includesOpen"
  >,
  responseBytesMax: number,
): PartitionCursor {
  const { settings } = partition;
  return {
    partition,
    offset,
    bytesMax,
    request,
    includesOpen: request.includesOpen ?? false,
    // A batch that exceeds a limit is decoded, so that it can be split.
    keepsBatch: (batch, limit = Math.min(bytesMax, responseBytesMax)) =>
      batch.length <= limit && settings.keepsCompression &&
      request.encoder.canSendCompressed(batch, settings),
    parts: [],
    error: undefined,
  };
}

function toFetched(outcome: Outcome<PartitionCursor>): Outcome<Fetched> {
  if (outcome instanceof ProglogError) return outcome;
  const { error, parts, followerId, partition: { log, logId, epoch } } =
    outcome;
  return error ??
    {
      logId,
      parts,
      epoch,
      followerId,
      lowestOffset: log.lowestOffset,
      stableOffset: log.stableOffset,
      endOffset: log.endOffset,
    };
}

function staleOffsetError({ topic, offset }: PartitionRead): ProglogError {
  return new ProglogError(
    "offset_out_of_range",
    `Cannot read offset ${offset}: it was requested before topic "${topic}" had this partition`,
  );
}
