/**
 * The requests with which a test loads an agent with full tables. They derive from
 * the lists of calls and messages, so a new call or Kafka API is included unless it is exempted.
 */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { apiMethods } from "../../../../net/gateway/grpc/methods.ts";
import {
  encodeRequest,
  type KafkaClient,
} from "../../../support/kafka_client.ts";
import type { AgedAgent } from "./aged_agent.ts";

/** A named request. It resolves to the size of its response, which it does not decode. */
export type TableRequest = readonly [name: string, send: () => Promise<number>];

/** The calls that are not sent. */
const EXEMPT_CALLS = [
  // These never end, stop the agent or change its role.
  /\/(ConsumeStream|Leave|Drain|TransferLeader|ForceElection)$/,
  // These seal the segment, whose removal would need a log that contains the state.
  /Storage\/(AcceptLoss|Erase)$/,
  // These search the cursors or the logs in one step, as core/timing/README.md states.
  /(Logs\/Delete|Admin\/Trim|Backups\/ReadState)$/,
];

const MESSAGES = await importFolder("net/protocol/kafka/messages/");
/** The Kafka APIs, except for those of a login. */
const KAFKA_APIS = MESSAGES.filter(({ key, name }) =>
  key !== undefined && !name.startsWith("Sasl")
);
/** The paths of the calls whose request has a page size. */
const PAGED_CALLS = new Set(
  (await importFolder("net/rpc/gen/proglog/v1/")).flatMap(({ methods = [] }) =>
    methods
  )
    .filter(({ input }) => "limit" in input.field)
    .map(({ parent, name }) => `/${parent.typeName}/${name}`),
);

/** Further requests of some calls. Every call also gets one that selects everything. */
const CALL_VARIANTS: Record<string, object[]> = {
  "Logs/List": [
    { order: 1 },
    { order: 2, mergePartitions: true },
    { contains: "none" },
  ],
  "Logs/Describe": [{ name: "topic-0" }],
  "Topics/Describe": [{ name: "topic-0", includePartitions: true }],
  "Groups/List": [{ filter: { topic: "none" } }],
  "Groups/Describe": [{ name: "group-0" }],
  "Consumers/ListCursors": [{ log: "topic-0" }],
};

/** Returns a scrape, a probe, and requests of every call with pages of `limit` entries. */
export function listHttpRequests(
  agent: AgedAgent,
  limit: number,
): TableRequest[] {
  const send = async (url: string, init: RequestInit, mustSucceed: boolean) => {
    const response = await fetch(url, init);
    const text = await response.text();
    assert.ok(response.ok || !mustSucceed, `${url}: ${text}`);
    return text.length;
  };
  const paths = [...apiMethods(agent.service).keys()].filter((path) =>
    !EXEMPT_CALLS.some((pattern) => pattern.test(path))
  );
  const calls = paths.flatMap((path) => {
    const name = path.split(".").at(-1)!;
    return [{}, ...CALL_VARIANTS[name] ?? []].map((fields, n): TableRequest => {
      const init = {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(
          PAGED_CALLS.has(path) ? { limit, ...fields } : fields,
        ),
      };
      const mustSucceed = n > 0 ||
        /\/(List(?!Jobs|CredentialUses)|GetStatus)/.test(name);
      return [
        `${name} ${JSON.stringify(fields)}`,
        () => send(agent.rpcUrl + path, init, mustSucceed),
      ];
    });
  });
  // The second scrape exports the lags that the first has surveyed.
  const pages = ["/readyz", "/metrics", "/metrics?again"].map((
    path,
  ): TableRequest => [path, () => send(agent.httpUrl + path, {}, true)]);
  return [...calls, ...pages];
}

/** Returns the default request of every Kafka API, and those that name a whole table. */
export function listKafkaRequests(
  agent: AgedAgent,
  client: KafkaClient,
): TableRequest[] {
  const variants = listKafkaVariants(agent);
  return KAFKA_APIS.flatMap((api) =>
    // Without `acks`, a Produce request has no response.
    [{ acks: 1 }, variants[api.name] ?? []].flat().map(
      (fields, n): TableRequest => {
        const version = fields.version ?? api.versionMax;
        const message = encodeRequest(api, { version }, fields as never);
        return [`Kafka ${api.name}${n > 0 ? " by name" : ""}`, async () => {
          client.sendMessage(message);
          return (await client.receiveMessage()).length;
        }];
      },
    )
  );
}

function listKafkaVariants({ counts }: AgedAgent): Record<string, object> {
  const createNames = (prefix: string, length: number) =>
    Array.from({ length }, (_, n) => `${prefix}-${n}`);
  const groupIds = createNames("group", counts.groups);
  const indexes = [...Array(counts.logs / counts.topics).keys()];
  const names = createNames("topic", counts.topics);
  const topics = names.map((name) => ({
    name,
    partitions: indexes,
    partitionIndexes: indexes,
  }));
  const ends = indexes.map((partitionIndex) => ({
    partitionIndex,
    timestamp: -1,
  }));
  return {
    Metadata: { topics, includeTopicAuthorizedOperations: true },
    DescribeTopicPartitions: { topics, responsePartitionLimit: 2_000 },
    DescribeLogDirs: { topics },
    DescribeProducers: { topics },
    DescribeConfigs: {
      resources: names.map((resourceName) => ({
        resourceType: 2,
        resourceName,
        configurationKeys: ["retention.ms"],
      })),
    },
    ListOffsets: { topics: names.map((name) => ({ name, partitions: ends })) },
    DescribeGroups: { groupIds },
    ConsumerGroupDescribe: { groupIds },
    ShareGroupDescribe: { groupIds },
    DescribeShareGroupOffsets: { groups: [{ groupId: "group-0", topics }] },
    OffsetFetch: [
      { groups: groupIds.map((groupId) => ({ groupId })) },
      { version: 7, groupId: "group-0", topics },
    ],
    DescribeTransactions: {
      transactionalIds: createNames("id", counts.transactionalIds),
    },
  };
}

/** Returns the exports of all modules in a folder of the source tree. */
async function importFolder(path: string) {
  const folder = new URL(`../../../../${path}`, import.meta.url);
  const modules = await Promise.all(
    readdirSync(folder).map((name) => import(folder + name)),
  );
  return modules.flatMap(Object.values);
}
