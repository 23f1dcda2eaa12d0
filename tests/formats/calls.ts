/** The requests and commands that an archive expects to have a result, and their check. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import { KAFKA_ERROR } from "../../net/protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../net/protocol/kafka/messages/consumer_groups.ts";
import { OFFSET_COMMIT } from "../../net/protocol/kafka/messages/offsets.ts";
import {
  INIT_PRODUCER_ID,
  LIST_OFFSETS,
} from "../../net/protocol/kafka/messages/records.ts";
import {
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
} from "../../net/protocol/kafka/messages/transactions.ts";
import {
  type AgentProcess,
  until,
  type Workspace,
} from "../e2e/support/process.ts";
import { listVisibleTopics, type Login, logIn } from "./access.ts";
import type { Archive } from "./archive.ts";
import { pickExpected } from "./contents.ts";
import { HttpApi } from "./http_api.ts";
import type { KafkaApi, KafkaBatch, TopicPartition } from "./kafka_api.ts";
import { consumeShared } from "./share_groups.ts";

/** The Kafka requests, by the names that `expected.json` uses. Producer IDs are decimal. */
const KAFKA_REQUESTS = {
  Produce: (kafka: KafkaApi, batch: KafkaBatch) => kafka.produce(batch),
  Fetch: (kafka: KafkaApi, source: TopicPartition) => kafka.fetchAll(source),
  OffsetFetch: (kafka: KafkaApi, { groupId }) => kafka.fetchOffsets(groupId),
  OffsetCommit: ({ connection }: KafkaApi, request) =>
    connection.request(OFFSET_COMMIT, 5, request),
  ListOffsets: ({ connection }: KafkaApi, request) =>
    connection.request(LIST_OFFSETS, 4, request),
  FetchCodecs: (kafka: KafkaApi, { offsets, ...source }) =>
    kafka.fetchCodecs(source, offsets),
  ConsumerGroupHeartbeat: sendHeartbeat,
  ShareFetch: consumeShared,
  AddPartitionsToTxn: ({ connection }: KafkaApi, request) =>
    connection.request(ADD_PARTITIONS_TO_TXN, 1, {
      ...request,
      producerId: BigInt(request.producerId),
    }),
  EndTxn: ({ connection }: KafkaApi, request) =>
    connection.request(END_TXN, 1, {
      ...request,
      producerId: BigInt(request.producerId),
    }),
  InitProducerId: async ({ connection }: KafkaApi, request) => {
    const response = await connection.request(INIT_PRODUCER_ID, 1, request);
    return { ...response, producerId: `${response.producerId}` };
  },
};

/** The successors of the commands that the archives have stored by a removed name. */
const SUCCESSORS: Readonly<Record<string, string>> = {
  "context show": "config context show",
  "logs release": "topics release",
  "storage claim": "repair claim",
  "storage fork": "repair fork",
  "storage pack": "cluster pack",
  "storage verify": "backup verify",
};

/** The verbs of the commands that need `--yes`, which the archives have stored without it. */
const CONFIRMED_VERBS = ["claim", "fork", "release", "delete"];

/**
 * A command. It calls the agent unless it is offline. In its words, @WORK@ is the
 * archive's directory, and @SOURCE@ the Kafka port of the case's `kafkaSource`.
 */
interface Command {
  readonly command: string[];
  /** The config directory in the archive. Defaults to that of the workspace. */
  readonly config?: string;
  readonly isOffline?: boolean;
  /** Whether it reads paths that are relative to the archive's directory. */
  readonly needsDirectory?: boolean;
  /** Whether its response is the SHA-256 of its output. */
  readonly isHashed?: boolean;
}

/** A request, a Kafka login or a command, with its expected result. */
export type ExpectedCall =
  & (
    | {
      readonly method: string;
      readonly request: object;
      readonly token?: string;
    }
    | { readonly jobs: { readonly log: string; readonly queue: string } }
    | { readonly stream: string; readonly request: RequestInit }
    | { readonly kafka: keyof typeof KAFKA_REQUESTS; readonly request: object }
    | { readonly login: Login }
    | { readonly plaintext: "Metadata" }
    | Command
  )
  & {
    /** The caller of a request. Defaults to root. */
    readonly subject?: string;
    /** The response. An absent field is not checked. */
    readonly response?: object | string;
    /** Whether the call is repeated until it has that response. */
    readonly isEventual?: boolean;
    /** A pattern of the error message, if the call must fail. */
    readonly error?: string;
  };

/** The cluster that receives the calls. */
export interface Target {
  readonly workspace: Workspace;
  readonly archive: Archive;
  readonly agent: AgentProcess;
  /** The client of root at `agent`. */
  readonly api: HttpApi;
  /** The agent of the case's `kafkaSource`, if it has one. */
  readonly source?: AgentProcess | undefined;
}

/** Makes the calls in order, and checks the result of each. */
export async function checkCalls(
  target: Target,
  calls: readonly ExpectedCall[] = [],
): Promise<void> {
  for (const stored of calls) {
    const { response, error, isEventual, ...call } = withCurrentLevel(stored);
    const name = JSON.stringify(call).slice(0, 200);
    if (error !== undefined) {
      await assert.rejects(send(target, call), new RegExp(error), name);
      continue;
    }
    const receive = async () =>
      pickExpected(await send(target, call), response);
    if (isEventual) {
      await until(
        name,
        async () => isDeepStrictEqual(await receive(), response),
      );
      continue;
    }
    const found = await receive();
    if (response === undefined) continue;
    assert.deepEqual({ name, response: found }, { name, response });
  }
}

/**
 * Returns a call with its result after a restore. Unlike version 0.6.0, which recorded
 * the results, a restore fences every producer and gives its ID a new producer ID.
 */
export function withRecoveryFence(call: ExpectedCall): ExpectedCall {
  if (!("kafka" in call)) return call;
  if (call.kafka === "EndTxn") {
    return {
      ...call,
      response: { errorCode: KAFKA_ERROR.INVALID_PRODUCER_EPOCH },
    };
  }
  return call.kafka === "InitProducerId" && "producerId" in call.response!
    ? { ...call, response: { errorCode: KAFKA_ERROR.NONE, producerEpoch: 1 } }
    : call;
}

/** Replaces the level that a call expects, because an upgrade raises it. */
function withCurrentLevel(call: ExpectedCall): ExpectedCall {
  return typeof call.response === "object" && "featureLevel" in call.response
    ? { ...call, response: { featureLevel: { level: SUPPORTED_LEVEL } } }
    : call;
}

async function send(target: Target, call: ExpectedCall): Promise<unknown> {
  const { workspace, archive, agent } = target;
  if ("command" in call) return await runCommand(target, call);
  if ("login" in call) {
    await using client = await archive.connectAnonymously(agent);
    return await logIn(client, call.login);
  }
  if ("plaintext" in call) {
    await using client = await archive.connectInPlaintext(agent);
    return await listVisibleTopics(client);
  }
  if ("kafka" in call) {
    await using kafka = await archive.connectKafka(agent, call.subject);
    return await KAFKA_REQUESTS[call.kafka](kafka, call.request);
  }
  using other = "token" in call || "subject" in call
    ? new HttpApi(workspace, agent, call)
    : undefined;
  const api = other ?? target.api;
  if ("jobs" in call) return await listJobs(api, call.jobs);
  if ("method" in call) return await api.call(call.method, call.request);
  const path = `v1/stream/${call.stream}`;
  return call.request.method === undefined
    ? await readStream(api, path)
    : await api.request(path, call.request);
}

/** Returns all open jobs of a queue, in the order of their offsets. */
async function listJobs(api: HttpApi, queue: object): Promise<object[]> {
  const jobs: { offset: string }[] = [];
  let page = "";
  do {
    const response = await api.call("proglog.v1.Queues/ListJobs", {
      ...queue,
      page,
    });
    jobs.push(...response.jobs);
    page = response.nextPage;
  } while (page !== "");
  return jobs.sort((a, b) => Number(a.offset) - Number(b.offset));
}

/** Reads a JSON stream up to its end, from the offset in the query of `path`. */
async function readStream(api: HttpApi, path: string) {
  const json: unknown[] = [];
  for (;;) {
    const { status, headers, text } = await api.request(path);
    if (status !== 200) return { status };
    json.push(...JSON.parse(text));
    if ("stream-up-to-date" in headers) return { status, json };
    path = `${path.split("?")[0]}?offset=${headers["stream-next-offset"]}`;
  }
}

/** Runs a command, and returns its output. It parses the output of `--json`. */
async function runCommand(
  { archive, agent, source }: Target,
  { command, config, isOffline, needsDirectory, isHashed }: Command,
): Promise<unknown> {
  const args = respell(command).map((word) =>
    word.replace("@WORK@", archive.directory)
      .replace("@SOURCE@", () => `${archive.getKafkaPort(source!)}`)
  );
  if (!isOffline) args.push(...agent.address);
  let output: string;
  if (config !== undefined) output = await archive.runWithConfig(config, args);
  else if (needsDirectory) output = await archive.runInDirectory(args);
  else output = await archive.run(args);
  if (isHashed) return createHash("sha256").update(output).digest("hex");
  return command.includes("--json") ? JSON.parse(output) : output;
}

/** Returns a stored command as the current CLI accepts it. */
function respell([noun, verb, ...rest]: readonly string[]): string[] {
  const path = SUCCESSORS[`${noun} ${verb}`]?.split(" ") ?? [noun!, verb!];
  const confirmation = CONFIRMED_VERBS.includes(verb!) ? ["--yes"] : [];
  return [...path, ...rest, ...confirmation]
    .map((word) => word === "--log" ? "--topic" : word);
}

/** Sends a heartbeat of the consumer protocol. Topic IDs are hexadecimal. */
async function sendHeartbeat({ connection }: KafkaApi, request) {
  const response = await connection.request(CONSUMER_GROUP_HEARTBEAT, 1, {
    ...request,
    topicPartitions: request.topicPartitions?.map(({ topicId, partitions }) => (
      { topicId: Uint8Array.fromHex(topicId), partitions }
    )) ?? null,
  });
  const assignment = response.assignment?.topicPartitions.map(
    ({ topicId, partitions }) => ({ topicId: topicId.toHex(), partitions }),
  );
  return { ...response, assignment };
}
