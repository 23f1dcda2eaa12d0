/**
 * The IDs, epochs and memory of fetch sessions (KIP-227). A connection has at most one
 * session, which ends with it, so no client can use or evict the session of another.
 * Clients start a new session after a reconnection anyway.
 */
import { getFreeBytes } from "../../../core/node_budget.ts";
import { onAbort } from "../../../core/abort_listeners.ts";
import { SubjectCounts } from "../../../core/cluster/subject_counts.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import type { FETCH } from "../../protocol/kafka/messages/records.ts";
import type { RequestOf } from "../../protocol/kafka/schema.ts";
import type {
  PartitionRead,
  TopicKey,
} from "../../service/kafka/partitions/fetch_types.ts";
import {
  estimateTopicBytes,
  FetchSession,
} from "../../service/kafka/partitions/fetch_session.ts";
import type { FetchSessionStats } from "./request_stats.ts";
import type { KafkaCall, KafkaConnection, KafkaContext } from "./route.ts";
import type { TopicIds } from "./topic_ids.ts";

/** The fraction that one subject may use of the memory that other subjects leave. */
const SUBJECT_FRACTION = 3 / 4;
/** The epoch of a full fetch that requests a session. A lower one requests none. */
const INITIAL_EPOCH = 0;
/** The highest ID and epoch. Both continue at 1. */
const COUNTER_MAX = 2 ** 31 - 1;

type FetchRequest = RequestOf<typeof FETCH>;
type TopicName = { readonly name?: string; readonly topicId: Uint8Array };

/** A Fetch request with its call. */
export interface IncomingFetch {
  readonly call: KafkaCall;
  readonly request: FetchRequest;
  /** Set if the request names topics by ID. */
  readonly ids: TopicIds | undefined;
}

/** The session of a connection. */
export interface OpenSession {
  readonly id: number;
  readonly partitions: FetchSession;
}

interface Slot extends OpenSession {
  readonly subject: string;
  readonly ids: TopicIds | undefined;
  readonly stopWatchingConnection: () => void;
  nextEpoch: number;
  chargedBytes: number;
}

/** The session of a request, if it has one, or the error of the whole request. */
export type Admission =
  | { readonly ok: true; readonly session: OpenSession | undefined }
  | { readonly ok: false; readonly errorCode: number };

/** The sessions of a node. */
export class FetchSessions {
  readonly #slots = new WeakMap<KafkaConnection, Slot>();
  readonly #bytes = new SubjectCounts();
  readonly #stats: FetchSessionStats;
  readonly #budget: KafkaContext["nodeBudget"];
  #lastId = 0;

  constructor({ fetchSessionStats, nodeBudget }: KafkaContext) {
    this.#stats = fetchSessionStats;
    this.#budget = nodeBudget;
    nodeBudget.track("fetch_sessions", () => this.#bytes.total);
  }

  /** Creates, updates or closes the session of a request. */
  admit(fetch: IncomingFetch): Admission {
    const { call: { connection }, request } = fetch;
    const slot = this.#slots.get(connection);
    const isKnown = slot?.id === request.sessionId;
    if (request.sessionEpoch > INITIAL_EPOCH) {
      return isKnown
        ? this.#continue(slot, fetch)
        : { ok: false, errorCode: KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND };
    }
    const isInitial = request.sessionEpoch === INITIAL_EPOCH;
    if (isKnown || isInitial) this.#close(connection);
    return { ok: true, session: isInitial ? this.#create(fetch) : undefined };
  }

  /**
   * Returns the session ID for the empty response to a throttled request. A new session
   * is closed, because its first response must list all partitions.
   */
  throttle({ call: { connection }, request }: IncomingFetch): number {
    if (request.sessionEpoch < INITIAL_EPOCH) return 0;
    if (request.sessionEpoch === INITIAL_EPOCH) this.#close(connection);
    return this.#slots.get(connection)?.id ?? 0;
  }

  #create(fetch: IncomingFetch): Slot | undefined {
    const { call: { connection, peer, signal }, request, ids } = fetch;
    const subject = peer.subject ?? "";
    let bytes = 0;
    for (const topic of request.topics) {
      bytes += estimateTopicBytes(toKey(topic, ids), topic.partitions.length);
    }
    if (signal.aborted || !this.#admitGrowth(subject, bytes)) return undefined;
    this.#lastId = increment(this.#lastId);
    const slot: Slot = {
      id: this.#lastId,
      partitions: new FetchSession(),
      subject,
      ids,
      stopWatchingConnection: onAbort(signal, () => this.#close(connection)),
      nextEpoch: increment(INITIAL_EPOCH),
      chargedBytes: 0,
    };
    this.#slots.set(connection, slot);
    this.#stats.openCount += 1;
    addReads(slot.partitions, fetch);
    this.#charge(slot);
    return slot;
  }

  #continue(slot: Slot, fetch: IncomingFetch): Admission {
    const { call: { connection }, request, ids } = fetch;
    if (request.sessionEpoch !== slot.nextEpoch) {
      return { ok: false, errorCode: KAFKA_ERROR.INVALID_FETCH_SESSION_EPOCH };
    }
    if (ids !== slot.ids) {
      return { ok: false, errorCode: KAFKA_ERROR.FETCH_SESSION_TOPIC_ID_ERROR };
    }
    slot.nextEpoch = increment(slot.nextEpoch);
    const { partitions, subject, chargedBytes } = slot;
    addReads(partitions, fetch);
    for (const topic of request.forgottenTopics) {
      partitions.forget(toKey(topic, ids), topic.partitions);
    }
    if (partitions.sizeBytes === 0) {
      this.#close(connection);
      return { ok: true, session: undefined };
    }
    if (!this.#admitGrowth(subject, partitions.sizeBytes - chargedBytes)) {
      this.#close(connection);
      return { ok: false, errorCode: KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND };
    }
    this.#charge(slot);
    return { ok: true, session: slot };
  }

  /** Reports whether a subject may use `bytes` more, and counts a refusal. */
  #admitGrowth(subject: string, bytes: number): boolean {
    const fits = fitsSessionPool(this.#budget, this.#bytes.get(subject), bytes);
    if (!fits) this.#stats.refusedCount += 1;
    return fits;
  }

  #charge(slot: Slot): void {
    const { sizeBytes } = slot.partitions;
    this.#bytes.add(slot.subject, sizeBytes - slot.chargedBytes);
    slot.chargedBytes = sizeBytes;
  }

  #close(connection: KafkaConnection): void {
    const slot = this.#slots.get(connection);
    if (slot === undefined) return;
    this.#slots.delete(connection);
    this.#stats.openCount -= 1;
    slot.stopWatchingConnection();
    slot.partitions.close();
    this.#charge(slot);
  }
}

/** Reports whether a subject whose sessions use `ownBytes` may use `bytes` more. */
export function fitsSessionPool(
  budget: KafkaContext["nodeBudget"],
  ownBytes: number,
  bytes: number,
): boolean {
  if (bytes <= 0) return true;
  const availableBytes = getFreeBytes(budget, "fetch_sessions") + ownBytes;
  return ownBytes + bytes <= availableBytes * SUBJECT_FRACTION;
}

/** Returns the reads of one topic of a request. */
export function toReads(
  topic: FetchRequest["topics"][number],
  ids: TopicIds | undefined,
): PartitionRead[] {
  const topicKey = toKey(topic, ids);
  const topicId = ids && (typeof topicKey === "number" ? topicKey : 0);
  return topic.partitions.map((entry) => ({
    topic: topic.name,
    topicKey,
    topicId,
    partition: entry.partitionIndex,
    epoch: entry.currentLeaderEpoch,
    offset: entry.fetchOffset,
    bytesMax: entry.partitionMaxBytes,
  }));
}

/** Returns the topic ID in a key of a request that uses IDs. */
export function toTopicId(key: TopicKey, ids: TopicIds): Uint8Array {
  return typeof key === "number"
    ? ids.fromLogId(key)
    : Uint8Array.from(key, (char) => char.charCodeAt(0));
}

/** Returns the key of a topic of a request. */
export function toKey(topic: TopicName, ids: TopicIds | undefined): TopicKey {
  if (ids === undefined) return topic.name ?? "";
  return ids.toLogId(topic.topicId) || String.fromCharCode(...topic.topicId);
}

function addReads(
  session: FetchSession,
  { request, ids }: IncomingFetch,
): void {
  for (const topic of request.topics) {
    const reads = toReads(topic, ids);
    if (reads.length > 0) session.update(reads[0]!.topicKey, reads);
  }
}

/** Returns the next session ID or epoch. */
export function increment(counter: number): number {
  return counter % COUNTER_MAX + 1;
}
