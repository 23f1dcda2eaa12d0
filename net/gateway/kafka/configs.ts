/**
 * Serves DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. The settings of
 * a broker come from the agent's options, and are read-only.
 */
import { isProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../protocol/kafka/messages/topics.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import {
  CONFIG_KEYS,
  configError,
  type ConfigKey,
} from "../../service/topics/config_keys.ts";
import { formatLimit } from "../../service/topics/config_mapping.ts";
import type { TopicInfo } from "../../service/topics/topic_changes.ts";
import {
  invalidRequest,
  reportAdminError,
  runDistinct,
} from "./admin_results.ts";
import type { ErrorFields } from "./errors.ts";
import {
  type ClusterView,
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

const RESOURCE = { topic: 2, broker: 4 } as const;
const SOURCE = { topic: 1, staticBroker: 4, default: 5 } as const;
/** The operations of IncrementalAlterConfigs. topics.proto uses the same numbers. */
const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const;
const TYPES: Readonly<Record<ConfigKey["type"], number>> = {
  boolean: 1,
  string: 2,
  int: 3,
  long: 5,
  double: 6,
  list: 7,
};

const LAG_MIN_KEY = "min.compaction.lag.ms";
const LAG_MAX_KEY = "max.compaction.lag.ms";

/** A setting as a response describes it. */
export interface ConfigDescription {
  readonly name: string;
  readonly value: string;
  readonly readOnly: boolean;
  readonly isDefault: boolean;
  readonly configSource: number;
  readonly configType: number;
  /** The values of the setting from all sources, in order of precedence. */
  readonly synonyms: readonly {
    readonly name: string;
    readonly value: string;
    readonly source: number;
  }[];
}

/** A setting in a request. */
interface ConfigEntry {
  readonly name: string;
  readonly value: string | null;
  readonly configOperation?: number;
}

/** The changes to one resource. */
interface Alteration {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly configs: readonly ConfigEntry[];
}

/** Returns the routes that describe and change settings. */
export function configRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(
      DESCRIBE_CONFIGS,
      (call, request) => describe(context, call, request),
    ),
    route(
      ALTER_CONFIGS,
      (call, request) => alter(context, call, { ...request, replace: true }),
    ),
    route(
      INCREMENTAL_ALTER_CONFIGS,
      (call, request) => alter(context, call, { ...request, replace: false }),
    ),
  ];
}

async function describe(
  context: KafkaContext,
  call: KafkaCall,
  { resources, includeSynonyms }: RequestOf<typeof DESCRIBE_CONFIGS>,
): Promise<ResponseOf<typeof DESCRIBE_CONFIGS>> {
  const view = await context.viewCluster(call.signal);
  // A repeated resource is described once, which bounds the size of the response.
  const distinct = [...Map.groupBy(resources, resourceKey).values()]
    .map(([first]) => first!);
  const names = distinct.filter((item) => item.resourceType === RESOURCE.topic)
    .map(({ resourceName }) => resourceName);
  const topics = (await context.service.topics.find(call, names)).values();
  const describeNextTopic = () => {
    const topic = topics.next().value!;
    if (!isProglogError(topic)) return describeTopicConfigs(context, topic);
    const overrides = { unavailable: KAFKA_ERROR.LEADER_NOT_AVAILABLE };
    return reportAdminError(call, topic, overrides);
  };
  const results = distinct.map(({ configurationKeys, ...resource }) => {
    const all = resource.resourceType === RESOURCE.topic
      ? describeNextTopic()
      : describeBroker(context, view, resource);
    if ("errorCode" in all) return { ...resource, ...all };
    const keys = new Set(configurationKeys);
    const configs = all.filter(({ name }) => keys.size === 0 || keys.has(name))
      .map((config) => includeSynonyms ? config : { ...config, synonyms: [] });
    return { ...resource, configs };
  });
  return { results };
}

/** Describes every setting of a topic, including those that have their default. */
export function describeTopicConfigs(
  context: KafkaContext,
  { configs }: TopicInfo,
): ConfigDescription[] {
  const { bytesMax, ageMaxMs } = context.service.topics.defaultRetention();
  const inherits = !configs["cleanup.policy"]?.includes("compact");
  const defaults: Readonly<Record<string, string>> = {
    "max.message.bytes": `${context.recordBytesMax}`,
    "retention.bytes": formatLimit(inherits ? bytesMax : Infinity),
    "retention.ms": formatLimit(inherits ? ageMaxMs : Infinity),
  };
  return [...CONFIG_KEYS].map(([name, { type, defaultValue }]) => {
    const value = configs[name];
    const synonyms = [
      ...(value === undefined ? [] : [{ name, value, source: SOURCE.topic }]),
      { name, value: defaults[name] ?? defaultValue, source: SOURCE.default },
    ];
    return {
      name,
      value: synonyms[0]!.value,
      readOnly: false,
      isDefault: value === undefined,
      configSource: synonyms[0]!.source,
      configType: TYPES[type],
      synonyms,
    };
  });
}

/** Describes a broker. The empty name selects the cluster's dynamic settings. */
function describeBroker(
  context: KafkaContext,
  { brokers, voterIds }: ClusterView,
  { resourceType, resourceName }: Omit<Alteration, "configs">,
): ConfigDescription[] | ErrorFields {
  if (resourceType !== RESOURCE.broker) return unsupportedType(resourceType);
  if (resourceName === "") return [];
  if (!brokers.some(({ id }) => `${id}` === resourceName)) {
    return invalidRequest(`There is no broker ${quoteName(resourceName)}`);
  }
  const { bytesMax, ageMaxMs } = context.service.topics.defaultRetention();
  const rows: [string, ConfigKey["type"], string | number | boolean][] = [
    ["auto.create.topics.enable", "boolean", context.createsTopics],
    ["broker.id", "int", resourceName],
    ["compression.type", "string", "producer"],
    ["default.replication.factor", "int", voterIds.length],
    ["delete.topic.enable", "boolean", true],
    ["log.cleanup.policy", "list", "delete"],
    ["log.message.timestamp.type", "string", "CreateTime"],
    ["log.retention.bytes", "long", formatLimit(bytesMax)],
    ["log.retention.ms", "long", formatLimit(ageMaxMs)],
    ["message.max.bytes", "int", context.recordBytesMax],
    ["min.insync.replicas", "int", Math.floor(voterIds.length / 2) + 1],
    ["node.id", "int", resourceName],
    ["num.partitions", "int", context.partitionsDefault],
    ["unclean.leader.election.enable", "boolean", false],
  ];
  return rows.map(([name, type, value]) => ({
    name,
    value: `${value}`,
    readOnly: true,
    isDefault: false,
    configSource: SOURCE.staticBroker,
    configType: TYPES[type],
    synonyms: [{ name, value: `${value}`, source: SOURCE.staticBroker }],
  }));
}

async function alter(
  { service }: KafkaContext,
  call: KafkaCall,
  { resources, validateOnly: dryRun, replace }: {
    readonly resources: readonly Alteration[];
    readonly validateOnly: boolean;
    readonly replace: boolean;
  },
): Promise<ResponseOf<typeof ALTER_CONFIGS>> {
  const run = async (resource: Alteration): Promise<Partial<ErrorFields>> => {
    // In AlterConfigs, a null value selects the default.
    const entries = resource.configs.map((entry) =>
      replace && entry.value === null
        ? { ...entry, configOperation: OPERATION.delete }
        : entry
    );
    const problem = checkAlterable(resource) ?? checkConfigEntries(entries);
    if (problem !== undefined) return problem;
    const changes = entries.map(({ name, value, configOperation }) => (
      { key: name, value: value ?? "", operation: configOperation ?? 0 }
    ));
    try {
      const request = { name: resource.resourceName, changes, replace };
      await changeWithLagCheck(
        { entries, dryRun },
        (options) => service.topics.configure(call, { ...request, ...options }),
      );
      return {};
    } catch (error) {
      const overrides = { invalid_argument: KAFKA_ERROR.INVALID_CONFIG };
      return reportAdminError(call, error, overrides);
    }
  };
  const identify = ({ resourceType, resourceName }: Alteration) => (
    { resourceType, resourceName }
  );
  const keyOf = resourceKey;
  return { results: await runDistinct(resources, { keyOf, identify, run }) };
}

/**
 * Creates or configures a topic, unless its minimum compaction lag would exceed the
 * maximum. The native API accepts that, so the check uses the result of a dry run.
 */
export async function changeWithLagCheck(
  { entries, dryRun }: {
    readonly entries: readonly ConfigEntry[];
    readonly dryRun: boolean;
  },
  change: (options: { readonly dryRun: boolean }) => Promise<TopicInfo>,
): Promise<TopicInfo> {
  if (
    entries.some(({ name }) => name === LAG_MIN_KEY || name === LAG_MAX_KEY)
  ) {
    const { configs } = await change({ dryRun: true });
    const { [LAG_MIN_KEY]: minMs = 0, [LAG_MAX_KEY]: maxMs = Infinity } =
      configs;
    if (Number(minMs) > Number(maxMs)) {
      throw configError(
        `Invalid configuration: ${LAG_MIN_KEY} (${minMs}) exceeds ${LAG_MAX_KEY} (${maxMs})`,
      );
    }
  }
  return await change({ dryRun });
}

function checkAlterable({ resourceType }: Alteration): ErrorFields | undefined {
  if (resourceType === RESOURCE.topic) return undefined;
  if (resourceType !== RESOURCE.broker) return unsupportedType(resourceType);
  return invalidRequest(
    "Cannot change the settings of a broker: restart the agent with other options",
  );
}

/** Checks a list of settings for repeated keys, null values and unknown operations. */
export function checkConfigEntries(
  entries: readonly ConfigEntry[],
): ErrorFields | undefined {
  const names = new Set<string>();
  for (const { name, value, configOperation = OPERATION.set } of entries) {
    if (names.has(name)) {
      return invalidRequest(`The request sets ${quoteName(name)} twice`);
    }
    names.add(name);
    if (configOperation < 0 || configOperation > OPERATION.subtract) {
      return invalidRequest(`Unknown operation ${configOperation}`);
    }
    if (value === null && configOperation !== OPERATION.delete) {
      return {
        errorCode: KAFKA_ERROR.INVALID_CONFIG,
        errorMessage: `Invalid value of ${quoteName(name)}: it is null`,
      };
    }
  }
  return undefined;
}

function resourceKey(resource: Omit<Alteration, "configs">): string {
  return `${resource.resourceType} ${resource.resourceName}`;
}

function unsupportedType(resourceType: number): ErrorFields {
  return invalidRequest(
    `Unsupported resource type ${resourceType}: only topics and brokers have settings`,
  );
}
