/**
 * One run of a scenario against one broker. In every string, "$" stands for a
 * prefix that is unique to the run, so runs can share a broker. A `topicId` of a
 * request may be the name of the topic.
 */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { SeededRandom } from "../../sim/world/random.ts";
import { SEED } from "../../support/seed.ts";
import { decodeRecords } from "./batches.ts";
import {
  getApiName,
  includesVersion,
  type Message,
  type Schemas,
} from "./codec.ts";
import { type ClientTls, Connection, HANG_TIMEOUT_MS } from "./connection.ts";
import { mapLeaves, Normalizer } from "./normalize.ts";

/** A sequence of requests. */
export interface Scenario {
  readonly name: string;
  /** The APIs under test. The scenario runs in rounds until it has used all their versions. */
  readonly apis: readonly string[];
  /** Whether the scenario also runs against an agent with `--kafka-defaults`. */
  readonly dependsOnDefaults?: boolean;
  /** Whether the scenario changes access, which an agent without TLS refuses. */
  readonly needsTls?: boolean;
  run(session: Session): Promise<void>;
}

/** A broker under test. */
export interface Target {
  readonly kind: "kafka" | "proglog" | "proglog --kafka-defaults";
  readonly port: number;
  readonly tls?: ClientTls;
  readonly schemas: Schemas;
  /** The versions of each API that both brokers support, newest first. */
  readonly versions: ReadonlyMap<string, readonly number[]>;
}

/** The normalized response to a case. */
export interface Observation {
  readonly api: string;
  readonly version: number;
  readonly name: string;
  readonly response: Message;
}

/** Options of a request. */
export interface SendOptions {
  readonly version?: number;
  /** A connection other than the session's own, for a request that blocks. */
  readonly connection?: Connection;
  /** A condition on the response. The request is repeated until it holds. */
  readonly isDone?: (response: Message) => boolean;
  /** Modifies the response before it is compared. */
  readonly adjust?: (response: Message) => void;
}

/** The settings that keep old records in one segment. Kafka ends a fetch at the end of a segment. */
const TOPIC_SETTINGS = { "retention.ms": "-1", "segment.ms": String(2 ** 52) };

const UNKNOWN_TOPIC_ID = "7".repeat(32);

/** The codes with which Kafka reports that it is loading a coordinator or writing markers. */
const TRANSIENT_CODES = [14, 15, 16, 51];

/** The client of a scenario. It records the responses that are compared. */
export class Session implements AsyncDisposable {
  readonly observations = new Map<string, Observation>();
  /** The number of the round. Round 0 uses the newest versions. */
  readonly round: number;
  readonly prefix = `diff-${crypto.randomUUID().slice(0, 8)}-`;
  brokerId = -1;
  readonly #target: Target;
  readonly #connection: Connection;
  readonly #random: SeededRandom;
  readonly #normalizer = new Normalizer();
  readonly #topics = new Map<string, Message>();
  #barrierCount = 0;

  constructor(target: Target, round: number) {
    this.round = round;
    this.#target = target;
    this.#connection = this.connect();
    this.#random = new SeededRandom(SEED ^ round << 24);
  }

  get schemas(): Schemas {
    return this.#target.schemas;
  }

  /** Whether the broker must create a topic on first use. */
  get createsTopics(): boolean {
    return this.#target.kind !== "proglog";
  }

  /** Waits until the broker is ready, and reads the identifiers of the cluster. */
  async start(): Promise<void> {
    const { brokers, clusterId } = await this.until(
      "Metadata",
      { topics: [] },
      ({ brokers }) => brokers?.length > 0,
    );
    this.brokerId = brokers[0].nodeId;
    this.#normalizer.label("broker", this.brokerId);
    this.#normalizer.label("port", this.#target.port);
    this.#normalizer.label("cluster", clusterId);
    // Kafka creates each coordinator when a client first looks for it.
    for (const keyType of [0, 1]) {
      await this.send("FindCoordinator", { keyType, coordinatorKeys: "$" });
    }
  }

  /** Labels a member whose JoinGroup request is still in flight. */
  labelMember(memberId: string, label: string): void {
    this.#normalizer.label("member", memberId, label);
  }

  /** Returns a new connection, which the caller must dispose of. */
  connect(): Connection {
    return new Connection(this.schemas, this.#target.port, this.#target.tls);
  }

  /** Returns a seeded choice, which is the same for both brokers. */
  pick<T>(...choices: T[]): T {
    return choices[this.#random.nextU32() % choices.length]!;
  }

  /** Returns the version of an API in this round. */
  version(api: string): number {
    const versions = this.#target.versions.get(api);
    assert(versions, `${api} is not advertised`);
    return versions[this.round % versions.length]!;
  }

  /** Sends a case in the version of this round, and records the response for comparison. */
  async check(
    api: string,
    name: string,
    body: Message,
    options: SendOptions = {},
  ): Promise<Message> {
    const { version = this.version(api) } = options;
    const response = await this.send(api, body, { ...options, version });
    this.#normalizer.label("member", response.memberId, name);
    this.#normalizer.label("producer", response.producerId, name);
    if (response.errorCode !== "closed") options.adjust?.(response);
    const key = `${api} ${name}`;
    assert(!this.observations.has(key), `Duplicate case: ${key}`);
    this.observations.set(key, {
      api,
      version,
      name,
      response: this.#normalizer.normalize(response),
    });
    return response;
  }

  /** Sends a request in the newest version, without comparing its response. */
  send(
    api: string,
    body: Message,
    options: SendOptions = {},
  ): Promise<Message> {
    return this.until(
      api,
      body,
      (response) =>
        (this.#target.kind !== "kafka" ||
          !listCodes(response).some((code) =>
            TRANSIENT_CODES.includes(code)
          )) &&
        (options.isDone?.(response) ?? true),
      options,
    );
  }

  /** Repeats a request until its response meets a condition. */
  async until(
    api: string,
    body: Message,
    isDone: (response: Message) => boolean,
    options: SendOptions = {},
  ): Promise<Message> {
    const {
      version = this.#target.versions.get(api)![0]!,
      connection = this.#connection,
    } = options;
    const request = mapLeaves(body, (value, field) => {
      if (typeof value !== "string" || !value.includes("$")) return value;
      return field === "topicId"
        ? this.#topics.get(value)?.topicId ?? UNKNOWN_TOPIC_ID
        : value.replaceAll("$", this.prefix);
    });
    const exchange = () => connection.send(api, version, request);
    const isVerified = this.#target.kind === "kafka" &&
      "transactionalId" in body && ["Produce", "TxnOffsetCommit"].includes(api);
    const deadline = performance.now() + HANG_TIMEOUT_MS;
    try {
      for (let waitMs = 5;; waitMs = Math.min(2 * waitMs, 200)) {
        const response = mapLeaves(
          await (isVerified ? runExclusively(exchange) : exchange()),
          (value, field) => {
            if (field === "records") return value && decodeRecords(value);
            return typeof value === "string"
              ? value.replaceAll(this.prefix, "$")
              : value;
          },
        );
        if (isDone(response)) return response;
        if (performance.now() > deadline) {
          throw new Error(
            `Timed out at ${Deno.inspect(response, { depth: 9 })}`,
          );
        }
        await delay(waitMs);
      }
    } catch (cause) {
      throw new Error(
        `${api} v${version} failed on ${this.#target.kind}: ${
          Deno.inspect(body, { depth: 9 })
        }`,
        { cause },
      );
    }
  }

  /** Creates a topic without retention, and returns its leader epoch. */
  async createTopic(
    name: string,
    numPartitions = 1,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<number> {
    const configs = Object.entries({ ...TOPIC_SETTINGS, ...settings }).map((
      [name, value],
    ) => ({ name, value }));
    const response = await this.send("CreateTopics", {
      topics: { name, numPartitions, replicationFactor: 1, configs },
    });
    assert.deepEqual(listCodes(response), [], `Cannot create ${name}`);
    return await this.awaitTopic(name);
  }

  /** Waits until all partitions of a topic are served, and returns its leader epoch. */
  async awaitTopic(name: string): Promise<number> {
    const isOk = (response: Message) => listCodes(response).length === 0;
    const { topics: [topic] } = await this.until("Metadata", {
      topics: { name },
      allowAutoTopicCreation: false,
    }, isOk);
    const partitions = topic.partitions.map(({ partitionIndex }: Message) => ({
      partitionIndex,
      timestamp: -1,
    }));
    await this.until("ListOffsets", {
      replicaId: -1,
      topics: { name, partitions },
    }, isOk);
    this.#topics.set(name, topic);
    this.#normalizer.label("topic", topic.topicId, name);
    this.#normalizer.label("epoch", topic.partitions[0].leaderEpoch);
    return topic.partitions[0].leaderEpoch;
  }

  /**
   * Waits until Kafka's broker has applied all earlier changes of metadata. proglog
   * must apply a change before it responds, so the session does not wait for it.
   */
  async awaitMetadata(): Promise<void> {
    if (this.#target.kind !== "kafka") return;
    const resource = {
      resourceType: 32,
      resourceName: `barrier-${this.prefix}`,
    };
    const name = "consumer.session.timeout.ms";
    // Kafka publishes a change before its logs and coordinators apply it. They have
    // received it when the next change is visible.
    for (let pass = 0; pass < 2; pass++) {
      const value = String(50_000 + this.#barrierCount++);
      await this.send("IncrementalAlterConfigs", {
        resources: { ...resource, configs: { name, value } },
      });
      await this.until("DescribeConfigs", {
        resources: { ...resource, configurationKeys: name },
      }, ({ results }) => results[0].configs[0].value === value);
    }
  }

  /** Makes Kafka compute a group's assignment in the heartbeat that changes it, instead of later. */
  async assignSynchronously(groupId: string, type = "consumer"): Promise<void> {
    if (this.#target.kind !== "kafka") return;
    await this.configureGroup(groupId, {
      [`${type}.assignment.interval.ms`]: "0",
      [`${type}.assignor.offload.enable`]: "false",
    });
  }

  /** Changes settings of a group, and waits until they apply. */
  async configureGroup(
    groupId: string,
    settings: Readonly<Record<string, string>>,
  ): Promise<void> {
    const configs = Object.entries(settings).map((
      [name, value],
    ) => ({ name, value }));
    const response = await this.send("IncrementalAlterConfigs", {
      resources: { resourceType: 32, resourceName: groupId, configs },
    });
    assert.deepEqual(listCodes(response), [], Deno.inspect(response));
    await this.awaitMetadata();
  }

  /** Deletes the topics of the run, and closes its connection. */
  async [Symbol.asyncDispose](): Promise<void> {
    using _ = this.#connection;
    const topics = [...this.#topics.keys()].map((name) => ({ name }));
    if (topics.length > 0) {
      await this.send("DeleteTopics", { topics, timeoutMs: HANG_TIMEOUT_MS });
    }
  }
}

/**
 * Returns the versions that proglog advertises, without those that Kafka has
 * removed. The comparison of ApiVersions requires a row for those.
 */
export async function listVersions(
  schemas: Schemas,
  port: number,
  tls?: ClientTls,
): Promise<Target["versions"]> {
  using connection = new Connection(schemas, port, tls);
  const { apiKeys } = await connection.send("ApiVersions", 0, {});
  return new Map(apiKeys.map(({ apiKey, minVersion, maxVersion }: Message) => {
    const api = getApiName(schemas, apiKey);
    const { validVersions } = schemas.get(`${api}Request`)!;
    const versions = Array.from(
      { length: maxVersion - minVersion + 1 },
      (_, index) => maxVersion - index,
    );
    return [
      api,
      versions.filter((version) => includesVersion(validVersions, version)),
    ];
  }));
}

let lastExclusive: Promise<unknown> = Promise.resolve();

/**
 * Sends the transactional writes of all sessions one at a time. Kafka verifies
 * concurrent writes together, and one can then get the error code of another's version.
 */
function runExclusively(exchange: () => Promise<Message>): Promise<Message> {
  return lastExclusive = lastExclusive.then(exchange, exchange);
}

/** Returns an option that removes the entries of other runs from a listing. */
export function onlyOwn(list: string, key: string): SendOptions {
  return {
    adjust(response) {
      response[list] = response[list].filter((entry: Message) =>
        entry[key].startsWith("$")
      );
    },
  };
}

/** Returns the error codes at all levels of a response, except 0. */
export function listCodes(response: Message): number[] {
  const codes: number[] = [];
  mapLeaves(
    response,
    (value, field) =>
      /[eE]rrorCode$/.test(field) && value !== 0 && codes.push(value),
  );
  return codes;
}
