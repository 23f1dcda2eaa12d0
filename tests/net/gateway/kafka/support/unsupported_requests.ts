/** A request of each API that always fails, and the name of its error code. */
import * as messages from "../../../../../net/protocol/kafka/messages/unsupported.ts";
import type { Api } from "../../../../../net/protocol/kafka/schema.ts";

const { APIS_BY_FEATURE: APIS } = messages;
const topics = [{ name: "some-topic", partitions: [0] }];
/** The fields of all requests. Each API encodes those that it has. */
const FIELDS = {
  markers: [{ topics }],
  dirs: [{ topics }],
  topics: [{ name: "some-topic", partitions: [{ replicas: [1] }] }],
  groupIds: ["some-group"],
  groups: [{ groupId: "some-group" }],
};
const APIS_BY_STATUS: Record<string, readonly Api[]> = {
  DELEGATION_TOKEN_AUTH_DISABLED: APIS.delegationTokens,
  GROUP_ID_NOT_FOUND: [
    messages.STREAMS_GROUP_DESCRIBE,
  ],
  INVALID_REQUEST: APIS.telemetry,
  INVALID_UPDATE_VERSION: APIS.featureUpdates,
  POLICY_VIOLATION: [
    ...APIS.membership,
    messages.WRITE_TXN_MARKERS,
    messages.ALTER_REPLICA_LOG_DIRS,
    messages.ALTER_PARTITION_REASSIGNMENTS,
  ],
  UNSUPPORTED_VERSION: [
    ...APIS.streamsGroups,
    ...messages.SHARE_STATE_APIS,
  ],
};

export const UNSUPPORTED_REQUESTS = Object.entries(APIS_BY_STATUS).flatMap((
  [status, apis],
) => apis.map((api) => ({ api, fields: FIELDS, status })));
