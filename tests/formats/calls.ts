/** The requests and commands that an archive expects to have a result, and their check. */
import assert from "node:assert/strict";
import { KAFKA_ERROR } from "../../net/protocol/kafka/error_codes.ts";
import { OFFSET_COMMIT } from "../../net/protocol/kafka/messages/offsets.ts";
import {
  INIT_PRODUCER_ID,
  LIST_OFFSETS,
} from "../../net/protocol/kafka/messages/records.ts";
import { END_TXN } from "../../net/protocol/kafka/messages/transactions.ts";
import type { AgentProcess, Workspace } from "../e2e/support/process.ts";
import type { Archive } from "./archive.ts";
import { HttpApi } from "./http_api.ts";
import type { KafkaApi, KafkaBatch } from "./kafka_api.ts";

/** The Kafka requests, by the names that `expected.json` uses. Producer IDs are decimal. */
const KAFKA_REQUESTS = {
  Produce: (kafka: KafkaApi, batch: KafkaBatch) => kafka.produce(batch),
  OffsetFetch: (kafka: KafkaApi, { groupId }) => kafka.fetchOffsets(groupId),
  OffsetCommit: ({ connection }: KafkaApi, request) =>
    connection.request(OFFSET_COMMIT, 5, request),
  ListOffsets: ({ connection }: KafkaApi, request) =>
    connection.request(LIST_OFFSETS, 4, request),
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

/** A JSON request, a Kafka request or a command, with its expected result. */
export type ExpectedCall =
  & (
    | { readonly method: string; readonly request: object }
    | { readonly kafka: keyof typeof KAFKA_REQUESTS; readonly request: object }
    | { readonly command: string[] }
  )
  & {
    /** The caller of a request. Defaults to root. */
    readonly subject?: string;
    /** A part of the response, or all of it if it is a list. */
    readonly response?: object;
    /** A pattern of the error message, if the call must fail. */
    readonly error?: string;
  };

interface Target {
  readonly workspace: Workspace;
  readonly archive: Archive;
  readonly agent: AgentProcess;
}

/** Makes the calls in order, and checks the result of each. */
export async function checkCalls(
  target: Target,
  calls: readonly ExpectedCall[] = [],
): Promise<void> {
  for (const { response, error, ...call } of calls) {
    const name = JSON.stringify(call).slice(0, 200);
    if (error !== undefined) {
      await assert.rejects(send(target, call), new RegExp(error), name);
      continue;
    }
    const found = await send(target, call);
    if (response === undefined) continue;
    const compare = Array.isArray(response)
      ? assert.deepEqual
      : assert.partialDeepStrictEqual;
    compare({ name, response: found }, { name, response });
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

async function send(
  { workspace, archive, agent }: Target,
  call: ExpectedCall,
): Promise<unknown> {
  if ("command" in call) return await archive.call(agent, call.command);
  if ("kafka" in call) {
    await using kafka = await archive.connectKafka(agent, call.subject);
    return await KAFKA_REQUESTS[call.kafka](kafka, call.request);
  }
  using api = new HttpApi(workspace, agent, call.subject);
  return await api.call(call.method, call.request);
}
