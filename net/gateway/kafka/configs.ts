/**
 * Serves ListConfigResources, DescribeConfigs, AlterConfigs and
 * IncrementalAlterConfigs. Only the settings of topics and groups can be changed.
 */
import { explainIgnoredConfig } from "../../../core/cluster/logs/ignored_configs.ts";
import { isProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  collectInSteps,
  filterInSteps,
  listDistinct,
} from "../../../core/timing/steps.ts";
import { mapLazily } from "../../protocol/kafka/elements.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import { LIST_CONFIG_RESOURCES } from "../../protocol/kafka/messages/admin.ts";
import {
  ALTER_CONFIGS,
  DESCRIBE_CONFIGS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../protocol/kafka/messages/topics.ts";
import type { LazyResponseOf, RequestOf } from "../../protocol/kafka/schema.ts";
import { GROUP_KEYS } from "../../service/kafka/consumer_groups/group_settings.ts";
import {
  CONFIG_KEYS,
  configError,
  type ConfigKey,
} from "../../service/topics/config_keys.ts";
import { formatLimit } from "../../service/topics/config_mapping.ts";
import type { TopicInfo } from "../../service/topics/topic_changes.ts";
import type { LookupResult } from "../../service/topics/topic_lookup.ts";
import {
  invalidRequest,
  mapItems,
  reportAdminError,
  runDistinct,
} from "./admin_results.ts";
import { checkDenial, CLUSTER } from "./authorization.ts";
import type { ErrorFields } from "./errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import {
  hasBrokerSynonym,
  readOnlyError,
  readStaticConfigs,
  RESOURCE,
  type Resource,
  type StaticConfig,
} from "./static_configs.ts";

const SOURCE = {
  topic: 1,
  staticBroker: 4,
  default: 5,
  logger: 6,
  group: 8,
} as const;
const GROUP_ERROR_CODES = {
  permission_denied: KAFKA_ERROR.GROUP_AUTHORIZATION_FAILED,
  invalid_argument: KAFKA_ERROR.INVALID_REQUEST,
} as const;
/** The source of the read-only settings of a resource type, unless they are defaults. */
const STATIC_SOURCES: Readonly<Record<number, number>> = {
  [RESOURCE.broker]: SOURCE.staticBroker,
  [RESOURCE.brokerLogger]: SOURCE.logger,
};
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
  /** The reason why the setting has no effect, if it has none. */
  readonly documentation?: string | undefined;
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
interface Alteration extends Resource {
  readonly configs: readonly ConfigEntry[];
}

/** Returns the routes that describe and change settings. */
export function configRoutes(context: KafkaContext): readonly Route[] {
  return [
    route(
      LIST_CONFIG_RESOURCES,
      (call, request) =>
        checkDenial(context, call, {
          ...CLUSTER,
          action: "describe-configs",
        }) ?? listResources(context, call, request),
    ),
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
  { resources, includeSynonyms, includeDocumentation }: RequestOf<
    typeof DESCRIBE_CONFIGS
  >,
): Promise<LazyResponseOf<typeof DESCRIBE_CONFIGS>> {
  const view = await context.viewCluster(call);
  // A repeated resource is described once, which bounds the size of the response.
  const { service } = context;
  const distinct = await service.runSteps(
    call,
    listDistinct(resources, resourceKey),
  );
  const isTopic = (item: Resource) => item.resourceType === RESOURCE.topic;
  const names = await service.runSteps(
    call,
    collectInSteps(
      distinct,
      (item) => isTopic(item) ? item.resourceName : undefined,
    ),
  );
  const topics = (await service.topics.findConfigs(call, names)).values();
  const describeTopic = (topic: LookupResult) => {
    if (!isProglogError(topic)) return describeTopicConfigs(context, topic);
    const overrides = { unavailable: KAFKA_ERROR.LEADER_NOT_AVAILABLE };
    return reportAdminError(call, topic, overrides);
  };
  let catchingUp: Promise<unknown> | undefined;
  const describeOther = async (resource: Resource) => {
    if (resource.resourceType === RESOURCE.group) {
      await (catchingUp ??= service.topics.catchUp());
      return await describeGroup(context, call, resource.resourceName);
    }
    const configs =
      checkDenial(context, call, { ...CLUSTER, action: "describe-configs" }) ??
        await readStaticConfigs(context, call, {
          ...resource,
          view,
        });
    return "errorCode" in configs
      ? configs
      : configs.map((config) => describeStaticConfig(resource, config));
  };
  const rest = await service.runSteps(
    call,
    filterInSteps(distinct, (item) => !isTopic(item)),
  );
  const others = (await mapItems(rest, describeOther)).values();
  const found = await service.runSteps(
    call,
    collectInSteps(
      distinct,
      (item) =>
        isTopic(item) ? { topic: topics.next().value! } : others.next().value!,
    ),
  );
  const results = mapLazily(
    distinct,
    ({ configurationKeys, ...resource }, index) => {
      const item = found[index]!;
      const all = "topic" in item ? describeTopic(item.topic) : item;
      if ("errorCode" in all) return { ...resource, ...all };
      const keys = new Set(configurationKeys);
      const configs = all.filter(({ name }) =>
        keys.size === 0 || keys.has(name)
      )
        .map((config) => ({
          ...config,
          synonyms: includeSynonyms ? config.synonyms : [],
          documentation: includeDocumentation
            ? config.documentation
            : undefined,
        }));
      return { ...resource, configs };
    },
  );
  return { results };
}

/** Describes every setting of a topic, including those that have their default. */
export function describeTopicConfigs(
  context: KafkaContext,
  { configs }: TopicInfo,
): ConfigDescription[] {
  const { bytesMax, ageMaxMs } = context.service.topics.defaultRetention();
  const inherits = (configs["cleanup.policy"] ?? "delete") === "delete";
  const defaults: Readonly<Record<string, string>> = {
    "max.message.bytes": `${context.recordBytesMax}`,
    "retention.bytes": formatLimit(inherits ? bytesMax : Infinity),
    "retention.ms": formatLimit(inherits ? ageMaxMs : Infinity),
  };
  return [...CONFIG_KEYS].map(([name, { type, defaultValue }]) => ({
    ...describeConfig(
      { name, type, value: configs[name], source: SOURCE.topic },
      { name, value: defaults[name] ?? defaultValue },
    ),
    documentation: explainIgnoredConfig(name, configs),
  }));
}

/** Describes every setting of a group, including those that have their default. */
async function describeGroup(
  { service }: KafkaContext,
  call: KafkaCall,
  groupId: string,
): Promise<ConfigDescription[] | ErrorFields> {
  if (groupId === "") return invalidRequest("The group ID is empty");
  try {
    const configs = await service.groupAdmin.findConfigs(call, groupId);
    return [...GROUP_KEYS].map(([name, { type, defaultValue }]) =>
      describeConfig({
        name,
        type,
        value: configs.get(name),
        source: SOURCE.group,
      }, {
        name: hasBrokerSynonym(name) ? `group.${name}` : name,
        value: defaultValue,
      })
    );
  } catch (error) {
    return reportAdminError(call, error, GROUP_ERROR_CODES);
  }
}

/** Describes a setting that can be changed. `value` is undefined unless it is set. */
function describeConfig(
  { name, type, value, source }: {
    readonly name: string;
    readonly type: ConfigKey["type"];
    readonly value: string | undefined;
    readonly source: number;
  },
  fallback: { readonly name: string; readonly value: string },
): ConfigDescription {
  const synonyms = [
    ...(value === undefined ? [] : [{ name, value, source }]),
    { ...fallback, source: SOURCE.default },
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
}

function describeStaticConfig(
  { resourceType }: Resource,
  [name, type, value]: StaticConfig,
): ConfigDescription {
  const source = STATIC_SOURCES[resourceType] ?? SOURCE.default;
  return {
    name,
    value: `${value}`,
    readOnly: true,
    isDefault: source === SOURCE.default,
    configSource: source,
    configType: TYPES[type],
    synonyms: [{ name, value: `${value}`, source }],
  };
}

/** Lists topics, brokers, and the groups that have settings of their own. */
async function listResources(
  context: KafkaContext,
  call: KafkaCall,
  { resourceTypes }: RequestOf<typeof LIST_CONFIG_RESOURCES>,
): Promise<LazyResponseOf<typeof LIST_CONFIG_RESOURCES>> {
  if (call.apiVersion === 0) return { resources: [] };
  const known = new Set<number>(Object.values(RESOURCE));
  const types = resourceTypes.length === 0 ? known : new Set(resourceTypes);
  if (!types.isSubsetOf(known)) {
    return { errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION };
  }
  const { brokers } = await context.viewCluster(call);
  const topics = types.has(RESOURCE.topic)
    ? await context.service.topics.list(call)
    : [];
  if (types.has(RESOURCE.group)) await context.service.topics.catchUp();
  const groups = types.has(RESOURCE.group)
    ? await context.service.groupAdmin.listConfigured(call)
    : [];
  const brokerResources = [RESOURCE.brokerLogger, RESOURCE.broker].filter((
    type,
  ) => types.has(type))
    .flatMap((resourceType) =>
      brokers.map(({ id }) => ({ resourceType, resourceName: `${id}` }))
    );
  const others = [
    ...groups.map((resourceName) => ({
      resourceType: RESOURCE.group,
      resourceName,
    })),
    ...brokerResources,
  ];
  const at = (index: number) =>
    others[index] ?? {
      resourceType: RESOURCE.topic,
      resourceName: topics[index - others.length]!.name,
    };
  return { resources: { length: others.length + topics.length, at } };
}

async function alter(
  { service, warn }: KafkaContext,
  call: KafkaCall,
  { resources, validateOnly: dryRun, replace }: {
    readonly resources: readonly Alteration[];
    readonly validateOnly: boolean;
    readonly replace: boolean;
  },
): Promise<LazyResponseOf<typeof ALTER_CONFIGS>> {
  const run = async (resource: Alteration): Promise<Partial<ErrorFields>> => {
    const isGroup = resource.resourceType === RESOURCE.group;
    if (resource.resourceType !== RESOURCE.topic && !isGroup) {
      const error = readOnlyError(resource);
      warn(call, "rejected a change of Kafka settings", error.errorMessage);
      return error;
    }
    // In AlterConfigs, a null value selects the default.
    const entries = resource.configs.map((entry) =>
      replace && entry.value === null
        ? { ...entry, configOperation: OPERATION.delete }
        : entry
    );
    const problem = checkConfigEntries(entries);
    if (problem !== undefined) return invalidRequest(problem.errorMessage);
    // Like Kafka, and unlike the native API, this accepts the deletion of an unknown key.
    const { applied = [], skipped = [] } = Object.groupBy(
      entries,
      ({ name, configOperation }) =>
        configOperation === OPERATION.delete &&
          !(isGroup ? GROUP_KEYS : CONFIG_KEYS).has(name)
          ? "skipped"
          : "applied",
    );
    const changes = applied.map(({ name, value, configOperation }) => (
      { key: name, value: value ?? "", operation: configOperation ?? 0 }
    ));
    try {
      const request = { name: resource.resourceName, changes, replace };
      if (isGroup) {
        await service.groupAdmin.configure(call, { ...request, dryRun });
        return {};
      }
      await changeWithLagCheck(
        { entries, dryRun },
        (options) => service.topics.configure(call, { ...request, ...options }),
      );
      if (skipped[0] && !dryRun) {
        warn(
          call,
          "ignored the deletion of a topic setting",
          `Unknown topic configuration ${quoteName(skipped[0].name)}`,
        );
      }
      return {};
    } catch (error) {
      const overrides = { invalid_argument: KAFKA_ERROR.INVALID_CONFIG };
      return reportAdminError(
        call,
        error,
        isGroup ? GROUP_ERROR_CODES : overrides,
      );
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

function resourceKey(resource: Resource): string {
  return `${resource.resourceType} ${resource.resourceName}`;
}
