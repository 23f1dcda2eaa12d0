/**
 * Serves ShareFetch and ShareAcknowledge. Records are acquired and read while the
 * acknowledgements of the same request are being committed.
 */
import { ProglogError } from "../../../core/errors.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import { FETCH } from "../../protocol/kafka/messages/records.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../protocol/kafka/messages/share_records.ts";
import { setLeaderEpoch } from "../../protocol/kafka/records/encode_batch.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { GroupSettings } from "../../service/kafka/consumer_groups/group_settings.ts";
import { toFailure } from "../../service/kafka/partition_lookup.ts";
import type { TopicKey } from "../../service/kafka/partitions/fetch_types.ts";
import type { QuotaDelay } from "../../service/limits/subject_limits.ts";
import type { RangeResult } from "../../service/queues/workers/transient_workers.ts";
import type { Acknowledgement } from "../../service/share_groups/record_operations.ts";
import type {
  AcquireRequest,
  SessionPartition,
  ShareSession,
} from "../../service/share_groups/share_fetch.ts";
import { type ErrorFields, type ErrorTable, reportError } from "./errors.ts";
import {
  cacheTopicIds,
  createEncoder,
  limitBytes,
  NODE_ERROR_CODES,
  READ_ERROR_CODES,
  throttle,
  waitForQuota,
} from "./fetch.ts";
import { toKey, toTopicId } from "./fetch_sessions.ts";
import {
  type Broker,
  type KafkaCall,
  type KafkaConnection,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import {
  CLOSE_EPOCH,
  OPEN_EPOCH,
  SHARE_PARTITIONS_MAX,
  ShareSessions,
} from "./share_sessions.ts";
import type { TopicIds } from "./topic_ids.ts";

/** The outcomes of the acknowledge types gap, accept, release, reject and renew. */
const OUTCOMES = ["done", "done", "retry", "dead", "renewed"] as const;
/** Maximum length of a member ID, which is that of a UUID. */
const MEMBER_ID_LENGTH_MAX = 36;
/** The highest delivery count that the protocol can express. */
const DELIVERY_COUNT_MAX = 2 ** 15 - 1;

/** The codes for a group that the caller cannot use. */
const GROUP_CODES: ErrorTable = {
  permission_denied: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
};

/** The codes for acknowledgements. A queue is `fenced` if it was reset or deleted. */
const ACKNOWLEDGE_CODES: ErrorTable = {
  ...NODE_ERROR_CODES,
  conflict: KAFKA_ERROR.INVALID_RECORD_STATE,
  fenced: KAFKA_ERROR.INVALID_RECORD_STATE,
  outcome_unknown: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
};

type FetchRequest = RequestOf<typeof SHARE_FETCH>;
type AcknowledgeRequest = RequestOf<typeof SHARE_ACKNOWLEDGE>;
type Batches = AcknowledgeRequest["topics"][number]["partitions"][number][
  "acknowledgementBatches"
];
type Response = ResponseOf<typeof SHARE_FETCH>;
type TopicResponse = NonNullable<Response["responses"]>[number];
type PartitionResponse = NonNullable<TopicResponse["partitions"]>[number];

/** The state that the requests of all connections share. */
interface ShareServer {
  readonly context: KafkaContext;
  readonly sessions: ShareSessions;
  readonly getIds: () => TopicIds;
  /** The delays of the connections whose last fetch was throttled. */
  readonly delays: WeakMap<KafkaConnection, QuotaDelay>;
}

/** Returns the routes of ShareFetch and ShareAcknowledge. */
export function shareRecordRoutes(context: KafkaContext): readonly Route[] {
  const server: ShareServer = {
    context,
    sessions: new ShareSessions(context),
    getIds: cacheTopicIds(context),
    delays: new WeakMap(),
  };
  return [
    route(
      SHARE_FETCH,
      (call, request) => new ShareRequest(server, call).serve(request, request),
    ),
    route(
      SHARE_ACKNOWLEDGE,
      (call, request) => new ShareRequest(server, call).serve(request),
    ),
  ];
}

/** One request of either API, and the response that it builds. */
class ShareRequest {
  readonly #server: ShareServer;
  readonly #call: KafkaCall;
  readonly #ids: TopicIds;
  readonly #topics = new Map<TopicKey, Map<number, PartitionResponse>>();
  #throttleTimeMs = 0;

  constructor(server: ShareServer, call: KafkaCall) {
    this.#server = server;
    this.#call = call;
    this.#ids = server.getIds();
  }

  /** Serves the request. `fetch` is the same request if it is a ShareFetch. */
  async serve(
    request: AcknowledgeRequest,
    fetch?: FetchRequest,
  ): Promise<Response> {
    const { context, sessions } = this.#server;
    const { shareSessionEpoch: epoch, topics } = request;
    const [groupId, memberId] = [request.groupId ?? "", request.memberId ?? ""];
    let settings: GroupSettings;
    try {
      settings = context.service.shareRecords.authorize(this.#call, groupId);
    } catch (error) {
      return reportError(this.#call, error, GROUP_CODES);
    }
    const refusal = checkRequest(request, fetch);
    if (refusal !== undefined) return refusal;
    const added = fetch === undefined
      ? []
      : topics.flatMap((topic) =>
        topic.partitions.map((entry) => this.#name(topic, entry.partitionIndex))
      );
    const forgotten = (fetch?.forgottenTopicsData ?? []).flatMap((topic) =>
      topic.partitions.map((index) => this.#name(topic, index))
    );
    const update = { groupId, memberId, epoch, added, forgotten };
    const session = sessions.admit(this.#call, update);
    if ("errorCode" in session) return session;
    const { lockMs } = settings;
    const acknowledged = this.#acknowledge(session, request, settings);
    if (epoch === OPEN_EPOCH) added.forEach((name) => this.#set(name, {}));
    const acquires = fetch && epoch !== CLOSE_EPOCH && fetch.maxRecords > 0;
    await Promise.all([
      acknowledged,
      acquires && this.#acquire(fetch, { session, lockMs, acknowledged }),
    ]);
    if (epoch === CLOSE_EPOCH) await sessions.close(session);
    return this.#toResponse(lockMs);
  }

  #name(topic: { topicId: Uint8Array }, partition: number): SessionPartition {
    const topicKey = toKey(topic, this.#ids);
    const topicId = typeof topicKey === "number" ? topicKey : 0;
    const key = `${partition} ${topicKey}`;
    return { key, topic: "", topicKey, topicId, partition };
  }

  /** Commits the valid acknowledgements, and adds each partition's result to the response. */
  async #acknowledge(
    session: ShareSession,
    request: AcknowledgeRequest,
    settings: GroupSettings,
  ): Promise<void> {
    const setError = (name: SessionPartition, error?: ErrorFields): void =>
      this.#set(
        name,
        "maxRecords" in request
          ? {
            acknowledgeErrorCode: error?.errorCode,
            acknowledgeErrorMessage: error?.errorMessage,
          }
          : { ...error },
      );
    // As in Kafka, the last entry of a partition counts.
    const byKey = new Map<string, Acknowledgement>();
    for (const topic of request.topics) {
      for (const entry of topic.partitions) {
        const { partitionIndex, acknowledgementBatches: batches } = entry;
        if (batches.length === 0) continue;
        const name = this.#name(topic, partitionIndex);
        const results = toResults(batches, request, settings);
        if (Array.isArray(results)) byKey.set(name.key, { ...name, results });
        else setError(name, results);
      }
    }
    if (byKey.size === 0) return;
    const acknowledgements = [...byKey.values()];
    const { lockMs } = settings;
    const outcomes = await this.#server.context.service.shareRecords
      .acknowledge(this.#call, { session, acknowledgements, lockMs })
      .catch(toFailure);
    acknowledgements.forEach((name, index) => {
      const error = Array.isArray(outcomes) ? outcomes[index] : outcomes;
      setError(
        name,
        error ? this.#report(error, ACKNOWLEDGE_CODES) : undefined,
      );
    });
  }

  /** Acquires records within the caller's quota, and adds them to the response. */
  async #acquire(
    request: FetchRequest,
    task: Pick<AcquireRequest, "session" | "lockMs" | "acknowledged">,
  ): Promise<void> {
    const { context, delays } = this.#server;
    const call = this.#call;
    this.#throttleTimeMs = await waitForQuota(context, call, delays) ?? 0;
    if (this.#throttleTimeMs > 0) return;
    const deliveries = await context.service.shareRecords.acquire(call, {
      ...task,
      ...limitBytes(context, call, request.maxBytes),
      connection: call.connection,
      recordsMax: request.maxRecords,
      waitMaxMs: request.maxWaitMs,
      encoder: createEncoder(call, FETCH.versionMax),
    }).catch(toFailure);
    if (deliveries instanceof ProglogError) {
      return await this.#failFetch(task.session, deliveries);
    }
    for (const [name, delivery] of deliveries) {
      if (delivery instanceof ProglogError) {
        this.#set(name, this.#report(delivery, READ_ERROR_CODES));
        continue;
      }
      const { parts, epoch, ranges } = delivery;
      this.#set(name, {
        records: parts.map((batches) => setLeaderEpoch(batches, epoch)),
        acquiredRecords: ranges.map(({ fromOffset, endOffset, attempt }) => ({
          firstOffset: fromOffset,
          lastOffset: endOffset - 1,
          deliveryCount: Math.min(attempt, DELIVERY_COUNT_MAX),
        })),
      });
    }
  }

  /** Adds an error that concerns all partitions of the session to the response. */
  async #failFetch(session: ShareSession, error: ProglogError): Promise<void> {
    if (error.code === "overloaded") {
      const { context } = this.#server;
      this.#throttleTimeMs = await throttle(context, this.#call, error);
      return;
    }
    const fields = this.#report(error, NODE_ERROR_CODES);
    // The next request reports a denial of the group, which no partition can express.
    if (error.code === "permission_denied") return;
    for (const name of session.partitions.values()) this.#set(name, fields);
  }

  #report(error: ProglogError, codes: ErrorTable): ErrorFields {
    const fields = reportError(this.#call, error, codes);
    return error.details["kind"] === "unknown_topic_id"
      ? { ...fields, errorCode: KAFKA_ERROR.UNKNOWN_TOPIC_ID }
      : fields;
  }

  /** Adds a partition to the response, or fields to a partition. */
  #set(name: SessionPartition, fields: PartitionResponse): void {
    const { topicKey, partition: partitionIndex } = name;
    const topic = this.#topics.get(topicKey) ?? new Map();
    const known = topic.get(partitionIndex);
    topic.set(partitionIndex, { ...known, ...fields, partitionIndex });
    this.#topics.set(topicKey, topic);
  }

  /** Returns the response, in which a partition that this node does not lead names the leader. */
  #toResponse(acquisitionLockTimeoutMs: number): Response {
    const { context } = this.#server;
    // Java's share consumer keeps its cached leader if a hint has the same epoch, as
    // ours do. Without a hint, it discards the leader and requests metadata.
    const isJava = this.#call.connection.softwareName === "apache-kafka-java";
    let leader: Broker | undefined;
    const addHint = (key: TopicKey, partition: PartitionResponse) => {
      const codes = [partition.errorCode, partition.acknowledgeErrorCode];
      if (!codes.includes(KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER)) return partition;
      if (!isJava) leader ??= context.findRemoteLeader(this.#call);
      const currentLeader = leader && typeof key === "number"
        ? {
          leaderId: leader.id,
          leaderEpoch: context.service.topics.getEpoch({ id: key }),
        }
        : { leaderId: -1, leaderEpoch: -1 };
      return { ...partition, currentLeader };
    };
    const responses = Array.from(this.#topics, ([key, partitions]) => ({
      topicId: toTopicId(key, this.#ids),
      partitions: Array.from(partitions.values(), (one) => addHint(key, one)),
    }));
    return {
      throttleTimeMs: this.#throttleTimeMs,
      acquisitionLockTimeoutMs,
      responses,
      nodeEndpoints: leader && [{ ...leader, nodeId: leader.id }],
    };
  }
}

/** Returns the error of a request that is invalid as a whole. */
function checkRequest(
  request: AcknowledgeRequest,
  fetch: FetchRequest | undefined,
): ErrorFields | undefined {
  const { groupId, memberId, shareSessionEpoch, topics, isRenewAck } = request;
  if (groupId === null) return invalid("The request has no group ID");
  if (!memberId || memberId.length > MEMBER_ID_LENGTH_MAX) {
    return invalid(
      `The member ID must have 1 to ${MEMBER_ID_LENGTH_MAX} characters`,
    );
  }
  const count = [...topics, ...fetch?.forgottenTopicsData ?? []]
    .reduce((sum, { partitions }) => sum + Math.max(1, partitions.length), 0);
  if (count > SHARE_PARTITIONS_MAX) {
    return invalid(`The request has over ${SHARE_PARTITIONS_MAX} partitions`);
  }
  if (fetch === undefined) {
    return shareSessionEpoch !== OPEN_EPOCH ? undefined : {
      errorCode: KAFKA_ERROR.INVALID_SHARE_SESSION_EPOCH,
      errorMessage: "Only ShareFetch can open a share session",
    };
  }
  const { maxBytes, minBytes, maxRecords, maxWaitMs } = fetch;
  if (isRenewAck && (maxBytes || minBytes || maxRecords || maxWaitMs)) {
    return invalid(
      "With IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0",
    );
  }
  if (fetch.shareAcquireMode !== 0 && fetch.shareAcquireMode !== 1) {
    return invalid(`Unknown acquire mode ${fetch.shareAcquireMode}`);
  }
  if (shareSessionEpoch === OPEN_EPOCH && hasAcknowledgements(request)) {
    return invalid("A request that opens a share session cannot acknowledge");
  }
  return undefined;
}

function hasAcknowledgements({ topics }: AcknowledgeRequest): boolean {
  return topics.some(({ partitions }) =>
    partitions.some((entry) => entry.acknowledgementBatches.length > 0)
  );
}

/** Converts the acknowledgements of a partition to ranges, or returns their error. */
function toResults(
  batches: Batches,
  { isRenewAck }: AcknowledgeRequest,
  { allowsRenew }: GroupSettings,
): RangeResult[] | ErrorFields {
  const results: RangeResult[] = [];
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    const count = lastOffset - firstOffset + 1;
    if (count < 1 || firstOffset < (results.at(-1)?.endOffset ?? 0)) {
      return invalid("The acknowledged offsets must ascend without overlap");
    }
    if (types.length !== 1 && types.length !== count) {
      return invalid("A batch needs one acknowledge type, or one per offset");
    }
    let fromOffset = firstOffset;
    for (let index = 0; index < types.length; index++) {
      const type = types[index]!;
      if (type === types[index + 1]) continue;
      const outcome = OUTCOMES[type];
      if (outcome === undefined || (outcome === "renewed" && !isRenewAck)) {
        return invalid(`Acknowledge type ${type} is invalid in this request`);
      }
      if (outcome === "renewed" && !allowsRenew) {
        const errorMessage = "The group does not allow the renewal of locks";
        return { errorCode: KAFKA_ERROR.INVALID_RECORD_STATE, errorMessage };
      }
      const endOffset = firstOffset + (types.length === 1 ? count : index + 1);
      results.push({ fromOffset, endOffset, outcome });
      fromOffset = endOffset;
    }
  }
  return results;
}

function invalid(errorMessage: string): ErrorFields {
  return { errorCode: KAFKA_ERROR.INVALID_REQUEST, errorMessage };
}
