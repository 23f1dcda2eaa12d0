/**
 * Describes the settings of every resource except topics and groups. They come from the agent's
 * options or are constants, so Kafka clients cannot change them.
 */
import { formatEndpoint } from "../../../core/address.ts";
import {
  INITIAL_DELAY_MS,
  MEMBERS_MAX,
  SESSION_TIMEOUT_MAX_MS,
  SESSION_TIMEOUT_MIN_MS,
} from "../../../core/kafka/limits.ts";
import type { KafkaListener } from "../../../core/membership/kafka_tags.ts";
import { quoteName } from "../../../core/names.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import { GROUP_KEYS } from "../../service/kafka/consumer_groups/group_settings.ts";
import type { ConfigKey } from "../../service/topics/config_keys.ts";
import { formatLimit } from "../../service/topics/config_mapping.ts";
import { CLUSTER_ERROR_CODES, invalidRequest } from "./admin_results.ts";
import { type ErrorFields, reportError } from "./errors.ts";
import type { Broker, ClusterView, KafkaCall, KafkaContext } from "./route.ts";

/** The types of the resources that have settings. */
export const RESOURCE = {
  topic: 2,
  broker: 4,
  brokerLogger: 8,
  clientMetrics: 16,
  group: 32,
} as const;

/** A resource that has settings. */
export interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

/** A read-only setting. */
export type StaticConfig = readonly [
  name: string,
  type: ConfigKey["type"],
  value: string | number | boolean,
];

const READ_ONLY_REASONS: Readonly<Record<number, string>> = {
  [RESOURCE.broker]:
    "Cannot change the settings of a broker: restart the agent with other options",
  [RESOURCE.brokerLogger]:
    "Cannot change the loggers of a broker: use `proglog cluster log-level`",
  [RESOURCE.clientMetrics]:
    "Cannot subscribe to client metrics: client telemetry is not supported",
};

/** Returns the error for a change to a resource that is neither a topic nor a group. */
export function readOnlyError({ resourceType }: Resource): ErrorFields {
  const reason = READ_ONLY_REASONS[resourceType];
  return reason ? invalidRequest(reason) : unknownTypeError(resourceType);
}

/** Returns the settings of a resource that is neither a topic nor a group. */
export async function readStaticConfigs(
  context: KafkaContext,
  call: KafkaCall,
  { view, resourceType, resourceName }: Resource & {
    readonly view: ClusterView;
  },
): Promise<readonly StaticConfig[] | ErrorFields> {
  if (!(resourceType in READ_ONLY_REASONS)) {
    return unknownTypeError(resourceType);
  }
  if (resourceName === "") {
    // For brokers, the empty name selects the cluster's dynamic settings.
    return resourceType === RESOURCE.broker
      ? []
      : invalidRequest("The name of the resource is empty");
  }
  if (resourceType === RESOURCE.clientMetrics) return [];
  const broker = view.brokers.find(({ id }) => `${id}` === resourceName);
  if (broker === undefined) {
    return invalidRequest(`There is no broker ${quoteName(resourceName)}`);
  }
  if (resourceType === RESOURCE.broker) {
    return readBroker(context, { ...view, broker }, call.connection.listener);
  }
  try {
    // An empty level leaves the level unchanged.
    const { level = "" } = await context.service.admin.setLogLevel(call, {
      level: "",
    });
    return [["root", "string", level.toUpperCase()]];
  } catch (error) {
    return reportError(call, error, CLUSTER_ERROR_CODES);
  }
}

/** Reports whether the default of a group setting is the broker setting "group.NAME". */
export function hasBrokerSynonym(name: string): boolean {
  return !name.startsWith("proglog.") && GROUP_KEYS.get(name)?.type === "int";
}

function readBroker(
  context: KafkaContext,
  { voterIds, broker }: ClusterView & { readonly broker: Broker },
  { name, protocol }: KafkaListener,
): StaticConfig[] {
  const { bytesMax, ageMaxMs } = context.service.topics.defaultRetention();
  const limits = context.service.transactions.getTimeLimits();
  const listener = `${name.toUpperCase()}://${formatEndpoint(broker)}`;
  return [
    ["advertised.listeners", "list", listener],
    ["auto.create.topics.enable", "boolean", context.createsTopics],
    ["broker.id", "int", broker.id],
    ...broker.rack ? [["broker.rack", "string", broker.rack] as const] : [],
    ["compression.type", "string", "producer"],
    ["default.replication.factor", "int", voterIds.length],
    ["delete.topic.enable", "boolean", true],
    ...[...GROUP_KEYS].filter(([name]) => hasBrokerSynonym(name)).map((
      [name, { type, defaultValue }],
    ) => [`group.${name}`, type, defaultValue] as const),
    ["group.initial.rebalance.delay.ms", "int", INITIAL_DELAY_MS],
    ["group.max.session.timeout.ms", "int", SESSION_TIMEOUT_MAX_MS],
    ["group.max.size", "int", MEMBERS_MAX],
    ["group.min.session.timeout.ms", "int", SESSION_TIMEOUT_MIN_MS],
    [
      "listener.security.protocol.map",
      "string",
      `${name}:${protocol}`.toUpperCase(),
    ],
    ["log.cleanup.policy", "list", "delete"],
    ["log.message.timestamp.type", "string", "CreateTime"],
    ["log.retention.bytes", "long", formatLimit(bytesMax)],
    ["log.retention.ms", "long", formatLimit(ageMaxMs)],
    ["message.max.bytes", "int", context.recordBytesMax],
    ["min.insync.replicas", "int", Math.floor(voterIds.length / 2) + 1],
    ["node.id", "int", broker.id],
    ["num.partitions", "int", context.partitionsDefault],
    [
      "offsets.retention.minutes",
      "int",
      toInt32((limits.groupExpiryMs ?? Infinity) / MINUTE_MS),
    ],
    [
      "transaction.max.timeout.ms",
      "int",
      toInt32(limits.transactionTimeoutMaxMs),
    ],
    [
      "transactional.id.expiration.ms",
      "int",
      toInt32(limits.transactionalIdExpiryMs),
    ],
    ["unclean.leader.election.enable", "boolean", false],
  ];
}

/** Rounds a duration up, and limits it to the highest value that clients can parse. */
function toInt32(duration: number): number {
  return Math.min(Math.ceil(duration), 2 ** 31 - 1);
}

function unknownTypeError(resourceType: number): ErrorFields {
  return invalidRequest(`Unknown resource type ${resourceType}`);
}
