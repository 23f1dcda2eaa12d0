/** Lists the Kafka APIs that an authenticated client may call. */
import { aclRoutes } from "./acls.ts";
import { clusterRoutes } from "./cluster.ts";
import { configRoutes } from "./configs.ts";
import { consumerHeartbeatRoutes } from "./consumer_heartbeat.ts";
import { logDirRoutes } from "./log_dirs.ts";
import { metadataRoutes } from "./metadata.ts";
import { topicPartitionRoutes } from "./topic_partitions.ts";
import { topicRoutes } from "./topics.ts";
import { membershipRoutes } from "./membership.ts";
import { fetchRoutes } from "./fetch.ts";
import { groupRoutes } from "./groups.ts";
import { offsetRoutes } from "./offsets.ts";
import { partitionOffsetRoutes } from "./partition_offsets.ts";
import { produceRoutes } from "./produce.ts";
import type { KafkaContext, Route } from "./route.ts";
import { transactionListingRoutes } from "./transaction_listing.ts";
import { transactionRoutes } from "./transactions.ts";
import { replicaRoutes } from "./replicas.ts";
import { shareOffsetRoutes } from "./share_offsets.ts";
import { shareRecordRoutes } from "./share_records.ts";
import { unsupportedRoutes } from "./unsupported.ts";
import { quotaRoutes } from "./quotas.ts";
import { scramCredentialRoutes } from "./scram_credentials.ts";

/** The functions that return the routes of each group of APIs. */
const ROUTE_GROUPS: readonly ((context: KafkaContext) => readonly Route[])[] = [
  clusterRoutes,
  metadataRoutes,
  topicPartitionRoutes,
  topicRoutes,
  configRoutes,
  logDirRoutes,
  aclRoutes,
  replicaRoutes,
  quotaRoutes,
  scramCredentialRoutes,
  unsupportedRoutes,
  produceRoutes,
  fetchRoutes,
  shareRecordRoutes,
  partitionOffsetRoutes,
  offsetRoutes,
  groupRoutes,
  membershipRoutes,
  consumerHeartbeatRoutes,
  shareOffsetRoutes,
  transactionRoutes,
  transactionListingRoutes,
];

/** Returns the routes of all APIs except those that set up a connection. */
export function kafkaRoutes(context: KafkaContext): readonly Route[] {
  return ROUTE_GROUPS.flatMap((createRoutes) => createRoutes(context));
}
