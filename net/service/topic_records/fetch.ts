/**
 * Serves one request for the records of a topic from the local replica: checks the
 * reader's position against the topic, merges the partitions, and waits for
 * appends if there is nothing to read.
 */
import { requireRestored } from "../logs/restore_gate.ts";
import type { BufferSource } from "../../../core/bytes/buffer_pool.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import type { Cold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import { CONSUME_BATCH_BYTES_MAX } from "../../../core/limits.ts";
import type { TopicFetchRequest, TopicFetchResponse } from "../../rpc/types.ts";
import { waitForPublication } from "../records/publication.ts";
import { consistencyBarrier, logNameBarrier } from "../barriers.ts";
import { possiblyHiddenLogError } from "../logs/log_lookup.ts";
import { waitForRead } from "../cold_reads.ts";
import type { Node } from "../node.ts";
import type { RaftGroup } from "../raft_group.ts";
import { leaderlessError } from "../records/fetch_stream.ts";
import { checkTopicName } from "../topics/topic_changes.ts";
import type { Call } from "../types.ts";
import { replacedTopicError } from "./errors.ts";
import { Merge } from "./merge.ts";
import {
  decodePosition,
  encodePosition,
  type TopicPosition,
} from "./position.ts";
import { checkPartitions, findStart } from "./start.ts";
import { findLiveTopic, noSuchTopicError } from "../logs/live_topics.ts";

const RECORDS_DEFAULT = 1_000;
const RECORDS_MAX = 10_000;
const WAIT_MAX_MS = 60_000;
/** How long before the deadline of its call a request stops waiting. */
const DEADLINE_MARGIN_MS = 200;
/**
 * The time after which a request stops reading, with and without records. Its
 * position keeps the progress.
 */
const READ_TIME_MAX_MS = { withRecords: 100, withoutRecords: 1_000 };

/** A request and its dependencies. */
export interface TopicFetchTask {
  readonly node: Node;
  readonly call: Call;
  readonly request: TopicFetchRequest;
  readonly buffers: BufferSource;
}

/** The part of a response that a merge determines. */
type Page = Pick<TopicFetchResponse, "records" | "isAtEnd" | "deletedCount">;

/** One request. After every wait, it checks its permission and its topic again. */
export class TopicFetch {
  readonly #task: TopicFetchTask;
  readonly #raftGroup: RaftGroup;
  /** The reader's position. Undefined until the start of a new reader is known. */
  #position: TopicPosition | undefined;
  #topicId: number | undefined;
  /** The number of withheld offsets before which a new reader will stop. */
  #withheldCount = 0;

  /** Throws `invalid_argument`, `permission_denied` or `unauthenticated`. */
  constructor(task: TopicFetchTask) {
    const { node, call, request } = task;
    checkTopicName(request.topic);
    node.guard.authorize(call.peer, request.topic, "consume");
    this.#task = task;
    this.#raftGroup = node.raftGroup;
    if (request.position) this.#position = decodePosition(request.position);
    this.#topicId = request.expectId;
  }

  /** Resolves to the response. Rejects with `not_found`, or like `Merge.step`. */
  async run(): Promise<TopicFetchResponse> {
    const { call, request } = this.#task;
    const { clock } = this.#raftGroup;
    const untilMs = Math.min(
      clock.monotonicMs() + Math.min(request.waitMs, WAIT_MAX_MS),
      (call.deadlineMs ?? Infinity) - DEADLINE_MARGIN_MS,
    );
    const opened = await this.#open();
    this.#topicId = opened.logIds[0];
    const start = this.#position ?? await this.#findStart(opened);
    const cluster = start.cluster || crc32(this.#task.node.clusterId);
    this.#position = { ...start, cluster };
    for (;;) {
      const topic = this.#requireTopic();
      const position = this.#position = followGrowth(this.#position, topic);
      if (request.isOffsetsOnly) {
        const page = { records: [], isAtEnd: false, deletedCount: 0 };
        return { ...toResponse(position, page), offsets: position.partitions };
      }
      const page = await this.#read(topic, position);
      const isIdle = page.isAtEnd && page.records.length === 0 &&
        page.deletedCount === 0 && !position.stopsAtEnd;
      if (!isIdle || call.isClosed || clock.monotonicMs() >= untilMs) {
        const withheldCount = this.#withheldCount;
        return {
          ...toResponse(position, page),
          ...(withheldCount > 0 && { withheldCount }),
        };
      }
      await this.#waitForAppend(topic, { position, untilMs });
    }
  }

  /**
   * Returns the topic at the requested consistency level. This node may lag behind
   * the one that the reader used before, so it fails only after a barrier.
   */
  async #open(): Promise<Topic> {
    const { call: { signal }, request: { topic: name, consistency } } =
      this.#task;
    const { replica, forwarder } = this.#raftGroup;
    let topic = this.#findTopic();
    if (topic instanceof ProglogError || this.#checkOffsets(topic)) {
      await logNameBarrier(this.#raftGroup, signal);
      topic = this.#findTopic();
      if (topic instanceof ProglogError) {
        throw replica.isSkippingCommands ? possiblyHiddenLogError(name) : topic;
      }
    }
    if (consistency !== "local") {
      const log = replica.logById(topic.logIds[0]!);
      await consistencyBarrier(log, consistency, { forwarder, signal });
      await waitForPublication(this.#raftGroup, this.#requireTopic().logIds, {
        signal,
      });
    }
    topic = this.#requireTopic();
    requireRestored(replica, topic.logIds[0]!);
    const error = this.#checkOffsets(topic);
    if (error !== undefined) throw error;
    return topic;
  }

  /** Returns the topic, or throws if the reader can no longer read it. */
  #requireTopic(): Topic {
    const { node, call, request } = this.#task;
    if (node.fencedError !== undefined) throw node.fencedError;
    node.guard.authorize(call.peer, request.topic, "consume");
    const topic = this.#findTopic();
    if (topic instanceof ProglogError) throw topic;
    return topic;
  }

  /** Returns the topic, or an error if it is not the one that the reader expects. */
  #findTopic(): Topic | ProglogError {
    const { node, request: { topic: name } } = this.#task;
    const position = this.#position;
    const topic = findLiveTopic(this.#raftGroup, name);
    if (position === undefined && this.#topicId === undefined) {
      return topic ?? noSuchTopicError(name);
    }
    const logIds = topic?.logIds ?? [];
    const isSame = (this.#topicId ?? logIds[0]) === logIds[0] &&
      (position === undefined ||
        position.topicId === logIds[0] &&
          position.lastLogId === logIds[position.partitionCount - 1] &&
          isSameCluster(position.cluster, crc32(node.clusterId)));
    if (topic !== undefined && isSame) return topic;
    return replacedTopicError("continue reading", name);
  }

  /** Returns an error if the reader needs a partition or an offset beyond the topic. */
  #checkOffsets(topic: Topic): ProglogError | undefined {
    const { request } = this.#task;
    const error = this.#position ? undefined : checkPartitions(topic, request);
    if (error !== undefined) return error;
    const offsets = this.#position?.partitions ?? request.offsets;
    for (const { partition, offset } of offsets) {
      const logId = topic.logIds[partition]!;
      const { endOffset } = this.#raftGroup.replica.logById(logId);
      if (offset > endOffset) {
        return new ProglogError(
          "offset_out_of_range",
          `Cannot read offset ${offset} of partition ${partition} of topic "${topic.name}": its next offset is ${endOffset}`,
          { details: { topic: topic.name, partition, offset } },
        );
      }
    }
    return this.#checkEnds(topic);
  }

  /** Returns an error if this node lacks records before the end of the reader. */
  #checkEnds({ name, logIds }: Topic): ProglogError | undefined {
    const { replica } = this.#raftGroup;
    const isLagging = this.#position?.stopsAtEnd &&
      this.#position.partitions.some(({ partition, endOffset }) =>
        endOffset > replica.logById(logIds[partition]!).stableOffset
      );
    if (!isLagging) return undefined;
    return new ProglogError(
      "unavailable",
      `Cannot read topic "${name}" to its end: this node is lagging`,
      { outcome: "not_done" },
    );
  }

  async #findStart(topic: Topic): Promise<TopicPosition> {
    const { node, call: { signal, deadlineMs }, request } = this.#task;
    const recheck = (): void => void this.#requireTopic();
    const context = {
      raftGroup: this.#raftGroup,
      topic,
      signal,
      deadlineMs,
      recheck,
    };
    const { partitions, withheldCount } = await findStart(context, request);
    this.#withheldCount = withheldCount;
    return {
      cluster: crc32(node.clusterId),
      topicId: topic.logIds[0]!,
      partitionCount: topic.logIds.length,
      lastLogId: topic.logIds.at(-1)!,
      isSelective: request.partitions.length > 0,
      stopsAtEnd: request.stopsAtEnd,
      partitions,
    };
  }

  /**
   * Reads the available records, and advances `position`. It waits for storage
   * only while it has no records, and holds no response memory meanwhile.
   */
  async #read(topic: Topic, position: TopicPosition): Promise<Page> {
    const { call, request, buffers } = this.#task;
    const { replica, clock, timeSlicer } = this.#raftGroup;
    const merge = new Merge({
      topic: topic.name,
      positions: position.partitions,
      getLog: (partition) => replica.logById(topic.logIds[partition]!),
      recordsMax: Math.min(
        request.limit || RECORDS_DEFAULT,
        call.recordsMax ?? RECORDS_MAX,
      ),
      skipsDeleted: request.skipsDeleted,
      timeSlicer,
      buffers,
      readAdmission: call.readAdmission,
    });
    const startMs = clock.monotonicMs();
    let isRepairAttempted = false;
    while (!merge.isAtEnd) {
      try {
        const cold = await this.#fill(merge, startMs);
        if (cold === undefined || merge.records.length > 0) break;
        await waitForRead(cold, call.signal, call.deadlineMs ?? Infinity);
      } catch (error) {
        if (!isProglogError(error)) throw error;
        // The records before the failure are valid. The next request reports it.
        if (merge.records.length > 0) break;
        if (isRepairAttempted || error.code !== "corrupt") throw error;
        isRepairAttempted = true;
        await replica.logById(topic.logIds[0]!).repairDamage();
      }
    }
    return merge;
  }

  /** Runs a merge under a reservation of memory. Returns the cold read that stops it. */
  async #fill(merge: Merge, startMs: number): Promise<Cold | undefined> {
    const { call } = this.#task;
    const reservation = await call.reserveResponse?.(CONSUME_BATCH_BYTES_MAX);
    const bytesMax = reservation?.bytes ?? CONSUME_BATCH_BYTES_MAX;
    try {
      for (;;) {
        this.#requireTopic();
        const step = merge.step(bytesMax);
        if (step.kind === "done") return undefined;
        if (step.kind === "cold" && !step.wait.isDeferred) {
          merge.prefetch(bytesMax);
        }
        const elapsedMs = this.#raftGroup.clock.monotonicMs() - startMs;
        const { withRecords, withoutRecords } = READ_TIME_MAX_MS;
        const limitMs = merge.records.length > 0 ? withRecords : withoutRecords;
        // A stalled archive must end in its error, not in empty responses.
        if (elapsedMs >= limitMs && merge.hasProgress) return undefined;
        if (step.kind === "cold") return step.wait;
        await waitForRead(step.wait, call.signal);
      }
    } finally {
      merge.dropChunks();
      reservation?.release();
    }
  }

  /**
   * Resolves when a partition may have new records, the topic may have changed, the
   * call ends, or at `untilMs`. Rejects if this node may be falling behind.
   */
  #waitForAppend(
    topic: Topic,
    { position, untilMs }: {
      readonly position: TopicPosition;
      readonly untilMs: number;
    },
  ): Promise<void> {
    const { replica, forwarder, clock, scheduler } = this.#raftGroup;
    const { accessWatcher, guard } = this.#raftGroup;
    const { signal, peer } = this.#task.call;
    const hasTopicChanged = (): boolean => {
      const logIds = replica.topics.find(topic.name)?.logIds;
      return logIds?.length !== topic.logIds.length ||
        logIds[0] !== topic.logIds[0];
    };
    const logIds: LogId[] = [];
    for (const { partition, offset } of position.partitions) {
      const logId = topic.logIds[partition]!;
      if (replica.logById(logId).stableOffset > offset) {
        return Promise.resolve();
      }
      logIds.push(logId);
    }
    if (hasTopicChanged()) return Promise.resolve();
    return new Promise((resolve, reject) => {
      const wake = (): void => {
        for (const stop of stops) stop();
        resolve();
      };
      const delayMs = Math.max(1, Math.ceil(untilMs - clock.monotonicMs()));
      const stops = [
        scheduler.after(delayMs, wake),
        replica.watchCommits(logIds, (change) => {
          if (change === "records" || hasTopicChanged()) wake();
        }),
        forwarder.onLeaderless(() => {
          reject(leaderlessError(replica, topic.name));
          wake();
        }),
        accessWatcher.watch(peer, {
          authorize: () => guard.authorize(peer, topic.name, "consume"),
          onDenied: (error) => {
            reject(error);
            wake();
          },
        }),
        () => signal.removeEventListener("abort", wake),
      ];
      signal.addEventListener("abort", wake);
    });
  }
}

/**
 * Reports whether two checksums may belong to one cluster. A node that is joining can
 * have the topic before it has the cluster's ID, and then reports 0.
 */
function isSameCluster(a: number, b: number): boolean {
  return a === b || a === 0 || b === 0;
}

/** Returns a position that covers the partitions which were added to a topic. */
function followGrowth(position: TopicPosition, topic: Topic): TopicPosition {
  const { logIds } = topic;
  if (position.partitionCount === logIds.length) return position;
  const partitions = [...position.partitions];
  const endOffset = position.stopsAtEnd ? 0 : Infinity;
  while (!position.isSelective && partitions.length < logIds.length) {
    const partition = partitions.length;
    partitions.push({ partition, offset: 0, endOffset, timeMs: 0 });
  }
  const lastLogId = logIds.at(-1)!;
  return { ...position, partitionCount: logIds.length, lastLogId, partitions };
}

function toResponse(
  position: TopicPosition,
  { records, isAtEnd, deletedCount }: Page,
): TopicFetchResponse {
  const { topicId: id, partitionCount } = position;
  const page = { records, isAtEnd, deletedCount, offsets: [] };
  return { ...page, id, partitionCount, position: encodePosition(position) };
}
