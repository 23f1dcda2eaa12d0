/**
 * Sends Kafka requests as a client library would: it reconnects, and retries
 * only the errors that the protocol defines as retriable. Unlike a library, it
 * does not wait for an unknown topic to appear.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import type { Api } from "../../../net/protocol/kafka/schema.ts";
import { KafkaClient } from "../../support/kafka_client.ts";

const RETRY_DELAY_MS = 100;
const RETRIABLE_CODES: readonly number[] = [
  KAFKA_ERROR.LEADER_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  KAFKA_ERROR.NOT_COORDINATOR,
  KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
];

/** An error code that a client does not retry. Its message is the code's name. */
export class KafkaError extends Error {
  readonly code: number;

  constructor(code: number) {
    super(Object.entries(KAFKA_ERROR).find((entry) => entry[1] === code)?.[0]);
    this.code = code;
  }
}

/** A connection to whichever node accepts its requests. */
export class KafkaLink implements AsyncDisposable {
  readonly #ports: readonly number[];
  readonly #signal: AbortSignal;
  #client: KafkaClient | undefined;
  #failureCount = 0;

  constructor(ports: readonly number[], signal: AbortSignal) {
    this.#ports = ports;
    this.#signal = signal;
  }

  /**
   * Sends a request until its response has no error, and returns the part of
   * the response that `select` picks. Throws a `KafkaError`, or the reason of
   * the signal if it aborts between attempts.
   */
  async request(
    [api, version]: readonly [Api, number],
    fields: object,
    select = (response) => response,
  ) {
    for (;;) {
      const response = await this.#send(api, version, fields);
      // A response with an error of its own has no parts.
      const part = response?.errorCode
        ? response
        : response && select(response);
      if (part?.errorCode === KAFKA_ERROR.NONE) return part;
      if (part !== undefined && !RETRIABLE_CODES.includes(part.errorCode)) {
        throw new KafkaError(part.errorCode);
      }
      await this[Symbol.asyncDispose]();
      this.#failureCount++;
      await sleep(RETRY_DELAY_MS);
      this.#signal.throwIfAborted();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#client?.close();
    this.#client = undefined;
  }

  /** Returns the response, or undefined if the connection fails. */
  async #send(api: Api, version: number, fields: object) {
    const port = this.#ports[this.#failureCount % this.#ports.length]!;
    try {
      this.#client ??= await KafkaClient.connect(port);
      return await this.#client.request(api, version, fields);
    } catch {
      return undefined;
    }
  }
}

/** Selects the first partition of the first topic of a response. */
export function firstPartition(response) {
  return response.topics[0].partitions[0];
}

/** Repeats `step` with one link until `signal` aborts. */
export async function repeatWithLink(
  { ports, signal }: { ports: readonly number[]; signal: AbortSignal },
  step: (link: KafkaLink) => Promise<void>,
): Promise<void> {
  await using link = new KafkaLink(ports, signal);
  try {
    while (!signal.aborted) await step(link);
  } catch (error) {
    if (error !== signal.reason) throw error;
  }
}
