/**
 * Rejects the requests for features that proglog lacks, and logs their clients. The
 * APIs are advertised, because a client would otherwise fail without sending a
 * request, and neither its user nor the operator would see the reason.
 */
import { ProglogError } from "../../../core/errors.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import * as messages from "../../protocol/kafka/messages/unsupported.ts";
import type {
  Api,
  RequestOf,
  ResponseOf,
} from "../../protocol/kafka/schema.ts";
import type { ErrorFields } from "./errors.ts";
import type { KafkaContext, Route } from "./route.ts";

/** The error code and the reason for each feature. Clients do not retry these codes. */
const ERRORS = {
  delegationTokens: [
    "DELEGATION_TOKEN_AUTH_DISABLED",
    "Delegation tokens are not supported: use a proglog token with SASL PLAIN",
  ],
  featureUpdates: [
    "INVALID_UPDATE_VERSION",
    "Cannot update Kafka features: their levels are fixed",
  ],
  markers: [
    "POLICY_VIOLATION",
    "Cannot end a transaction in single partitions: use `proglog cluster transactions abort`",
  ],
  membership: [
    "POLICY_VIOLATION",
    "Cannot add or remove nodes with a Kafka request: start an agent, or use `proglog cluster remove`",
  ],
  reassignment: [
    "POLICY_VIOLATION",
    "Cannot move replicas: every node stores every partition in one directory",
  ],
  shareGroups: [
    "UNSUPPORTED_VERSION",
    "There is no share coordinator: the state of a share group is kept in its queues",
  ],
  streamsGroups: [
    "UNSUPPORTED_VERSION",
    "The streams group protocol is not supported: set group.protocol=classic",
  ],
  telemetry: ["INVALID_REQUEST", "Client telemetry is not supported"],
} as const satisfies Record<
  string,
  readonly [keyof typeof KAFKA_ERROR, string]
>;

type Feature = keyof typeof ERRORS;

/** An API that always fails. */
interface Rejection<A extends Api = Api> {
  readonly api: A;
  readonly feature: Feature;
  /** Returns the response that carries the feature's error. */
  respond(request: RequestOf<A>, error: ErrorFields): unknown;
}

const REJECTIONS: readonly Rejection[] = [
  ...Object.entries(messages.APIS_BY_FEATURE).flatMap(([feature, apis]) =>
    apis.map((api): Rejection => ({
      api,
      feature: feature as Feature,
      respond: (_request, error) => error,
    }))
  ),
  reject(messages.WRITE_TXN_MARKERS, "markers", ({ markers }, error) => ({
    markers: markers.map(({ producerId, topics }) => ({
      producerId,
      topics: failPartitions(topics, error),
    })),
  })),
  reject(
    messages.ALTER_REPLICA_LOG_DIRS,
    "reassignment",
    ({ dirs }, error) => ({
      topics: dirs.flatMap(({ topics }) => failPartitions(topics, error)),
    }),
  ),
  reject(
    messages.ALTER_PARTITION_REASSIGNMENTS,
    "reassignment",
    (request, error) => ({
      ...request,
      topics: request.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex, replicas }) => ({
          partitionIndex,
          ...error,
          ...(replicas === null &&
            { errorCode: KAFKA_ERROR.NO_REASSIGNMENT_IN_PROGRESS }),
        })),
      })),
    }),
  ),
  reject(messages.STREAMS_GROUP_DESCRIBE, "streamsGroups", failGroups),
  ...messages.SHARE_STATE_APIS.map((api) =>
    reject(api, "shareGroups", ({ topics }, error) => ({
      topics: topics.map(({ topicId, partitions }) => ({
        topicId,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          ...error,
        })),
      })),
    }))
  ),
];

/** Returns the routes of the APIs that always fail. */
export function unsupportedRoutes(context: KafkaContext): readonly Route[] {
  return REJECTIONS.map(({ api, feature, respond }) => ({
    api,
    // Clients use telemetry by default if it is advertised.
    isUnlisted: feature === "telemetry",
    handle(call, request) {
      const [code, reason] = ERRORS[feature];
      call.reject(new ProglogError("invalid_argument", reason));
      context.warn(call, `rejected an unsupported ${api.name} request`, reason);
      return respond(request, {
        errorCode: KAFKA_ERROR[code],
        errorMessage: reason,
      });
    },
  }));
}

function reject<A extends Api>(
  api: A,
  feature: Feature,
  respond: (request: RequestOf<A>, error: ErrorFields) => ResponseOf<A>,
): Rejection<A> {
  return { api, feature, respond };
}

function failPartitions(
  topics: readonly {
    readonly name: string;
    readonly partitions: readonly number[];
  }[],
  { errorCode }: ErrorFields,
): object[] {
  return topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((partitionIndex) => ({
      partitionIndex,
      errorCode,
    })),
  }));
}

/** Reports that no group of the requested type exists, and why. */
function failGroups(
  { groupIds }: { readonly groupIds: readonly string[] },
  { errorMessage }: ErrorFields,
): object {
  const errorCode = KAFKA_ERROR.GROUP_ID_NOT_FOUND;
  return {
    groups: [...new Set(groupIds)].map((groupId) => ({
      groupId,
      errorCode,
      errorMessage,
    })),
  };
}
