/** The client's side of a fetch session (KIP-227). */
import type { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import type {
  InputOf,
  ValueOf,
} from "../../../../net/protocol/kafka/schema.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { fail } from "../../world/fail.ts";

/** The fields of a Fetch request. */
export type FetchFields = InputOf<typeof FETCH.request>;
/** A decoded Fetch response. */
export type FetchResponse = ValueOf<typeof FETCH.response>;
type Result = FetchResponse["topics"][number]["partitions"][number];

/** Converts the full fetches of one connection to incremental ones, and back. */
export class FetchSessionClient {
  #id = 0;
  #epoch = 0;
  /** Whether the last request added a partition to an open session. */
  #hasGrown = false;
  /** The position that the broker has for each partition, as JSON. */
  #positions = new Map<string, string>();
  /** The last result of each partition, without its records. */
  readonly #results = new Map<string, Result>();

  /** Returns the request that lists only the changes since the previous one. */
  toIncremental(full: FetchFields): FetchFields {
    const previous = this.#positions;
    this.#positions = new Map();
    const topics = full.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.filter((partition) => {
        const key = toKey(name, partition);
        this.#positions.set(key, JSON.stringify(partition));
        return previous.get(key) !== this.#positions.get(key);
      }),
    })).filter(({ partitions }) => partitions.length > 0);
    this.#hasGrown = this.#id !== 0 &&
      this.#positions.keys().some((key) => !previous.has(key));
    const forgottenTopics = [];
    for (const key of previous.keys()) {
      if (this.#positions.has(key)) continue;
      this.#results.delete(key);
      const [name, partition] = JSON.parse(key);
      forgottenTopics.push({ name, partitions: [partition] });
    }
    const session = { sessionId: this.#id, sessionEpoch: this.#epoch };
    return { ...full, ...session, topics, forgottenTopics };
  }

  /** Reports whether the broker has closed the session because it outgrew the memory. */
  hasOutgrown({ errorCode }: FetchResponse): boolean {
    return this.#hasGrown &&
      errorCode === KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND;
  }

  /** Checks a response, and adds the partitions that it has omitted as unchanged. */
  toFull(full: FetchFields, response: FetchResponse): FetchResponse {
    const { errorCode, sessionId, throttleTimeMs } = response;
    if (errorCode !== 0) fail(`Kafka: a fetch session got error ${errorCode}`);
    const isThrottled = throttleTimeMs > 0 && response.topics.length === 0;
    const topics = isThrottled ? [] : this.#merge(full, response);
    this.#id = sessionId;
    this.#epoch = sessionId === 0 ? 0 : this.#epoch + 1;
    if (sessionId === 0) {
      this.#positions.clear();
      this.#results.clear();
    }
    return { ...response, topics };
  }

  #merge(full: FetchFields, response: FetchResponse): FetchResponse["topics"] {
    for (const { name, partitions } of response.topics) {
      for (const result of partitions) {
        const key = toKey(name, result);
        if (!this.#positions.has(key)) fail(`Kafka: ${key} was not requested`);
        this.#results.set(key, result);
      }
    }
    return full.topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map((partition) =>
        this.#take(toKey(name, partition))
      ),
    }));
  }

  #take(key: string): Result {
    const result = this.#results.get(key) ??
      fail(`Kafka: a fetch session omits ${key}, which is new or has failed`);
    const unchanged = { records: new Uint8Array(0), preferredReadReplica: -1 };
    if (result.errorCode !== 0) this.#results.delete(key);
    else this.#results.set(key, { ...result, ...unchanged });
    return result;
  }
}

function toKey(name: string, { partitionIndex = 0 }): string {
  return JSON.stringify([name, partitionIndex]);
}
