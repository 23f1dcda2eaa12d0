/**
 * An operator who creates, grows, configures, trims and deletes topics with a
 * Kafka admin client, and reads their settings with the production client.
 */
import { isProglogError } from "../../../../core/errors.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { DELETE_RECORDS } from "../../../../net/protocol/kafka/messages/records.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DELETE_TOPICS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import { fail } from "../../world/fail.ts";
import { MAIN_TOPIC } from "../model/cluster_model.ts";
import { Register } from "../model/register.ts";
import { PARTITIONS_MAX } from "../model/topic_write.ts";
import { requestTrim, toDeleteRecordsRequest } from "./guest.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const TIMEOUT_MS = 5_000;
const TOPIC_RESOURCE = 2;
const LIVE_TOPICS_MAX = 3;
/** The `retention.bytes` of the topics that have one. */
const RETENTION_BYTES = 600;

/** A topic whose creation has been acknowledged. */
interface Topic {
  readonly name: string;
  readonly retentionBytes: number;
  /** The value of `retention.ms`, which is too long to delete a record. */
  readonly retentionMs: Register;
  /** Whether its creation took more than one request. */
  readonly wasRetried: boolean;
}

/** An attempt at a change, which resolves to true if the change is complete. */
type Attempt = () => Promise<boolean>;

/** The workload of the operator, who repeats each change until it is complete. */
export class TopicOperator implements Workload {
  readonly name = "the topic operator";
  readonly pauseMaxMs = 1_500;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  readonly #topics = new Set<Topic>();
  #attempt: Attempt | undefined;
  #changeCount = 0;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine, "root");
  }

  async step(): Promise<boolean> {
    this.#attempt ??= this.#chooseChange();
    if (!await this.#attempt()) {
      this.#session.forgetLeader();
      return false;
    }
    this.#attempt = undefined;
    return true;
  }

  close(): void {
    this.#session.close();
  }

  #chooseChange(): Attempt {
    const { random, world } = this.#context.machine;
    this.#changeCount += 1;
    if (this.#topics.size === 0) return this.#create(MAIN_TOPIC);
    const topic = random.pick([...this.#topics]);
    if (!world.isSafetyPhase) return () => this.#readSetting(topic);
    const changes = [
      () => this.#configure(topic),
      () => this.#readSetting(topic),
      () => this.#trim(topic),
    ];
    if (this.#topics.size < LIVE_TOPICS_MAX) {
      changes.push(this.#create(`topic${this.#changeCount}`));
    }
    if (this.#getPartitions(topic).length < PARTITIONS_MAX) {
      changes.push(() => this.#grow(topic));
    }
    if (this.#mayDelete(topic)) changes.push(() => this.#delete(topic));
    return random.pick(changes);
  }

  /**
   * Reports whether no request that creates the topic would be concurrent with its
   * deletion. Exemption: an abandoned request counts as concurrent until its agent
   * can know that the connection is closed.
   */
  #mayDelete(topic: Topic): boolean {
    const { tcp, clients } = this.#context.machine.world;
    const logs = this.#getPartitions(topic);
    if (topic.name === MAIN_TOPIC || logs.some((log) => log.putsInFlight > 0)) {
      return false;
    }
    const hasOtherRequests = topic.wasRetried ||
      logs.some((log) => log.putCount > 0);
    return !hasOtherRequests || !tcp.hasUndeliveredClose(clients);
  }

  #create(name: string): Attempt {
    const { random } = this.#context.machine;
    const numPartitions = 1 + random.below(2);
    const isLimited = name !== MAIN_TOPIC && random.chance(0.5);
    const configs = [
      { name: "retention.ms", value: `${DAY_MS}` },
      { name: "retention.bytes", value: `${isLimited ? RETENTION_BYTES : -1}` },
    ];
    let attemptCount = 0;
    return async () => {
      attemptCount += 1;
      const response = await this.#session.request(CREATE_TOPICS, 5, {
        topics: [{ name, numPartitions, configs }],
        timeoutMs: TIMEOUT_MS,
      });
      const result = response?.topics[0];
      if (!this.#isDone("created", result, KAFKA_ERROR.TOPIC_ALREADY_EXISTS)) {
        return false;
      }
      const { events } = this.#context.machine.world;
      const topic = {
        name,
        retentionBytes: isLimited ? RETENTION_BYTES : Infinity,
        retentionMs: new Register(
          `retention.ms of ${name}`,
          events,
          `${DAY_MS}`,
        ),
        wasRetried: attemptCount > 1,
      };
      this.#topics.add(topic);
      this.#addPartitions(topic, numPartitions);
      return true;
    };
  }

  async #grow(topic: Topic): Promise<boolean> {
    const count = this.#getPartitions(topic).length + 1;
    const response = await this.#session.request(CREATE_PARTITIONS, 2, {
      topics: [{ name: topic.name, count, assignments: null }],
      timeoutMs: TIMEOUT_MS,
    });
    const result = response?.results[0];
    // A topic cannot grow once the HTTP writer has made it a stream.
    const isRefused = result?.errorCode === KAFKA_ERROR.POLICY_VIOLATION;
    if (
      isRefused && this.#getPartitions(topic).some((log) => log.putCount > 0)
    ) return true;
    const isDone = this.#isDone(
      "grown",
      result,
      KAFKA_ERROR.INVALID_PARTITIONS,
    );
    if (isDone) this.#addPartitions(topic, count);
    return isDone;
  }

  async #configure({ name, retentionMs }: Topic): Promise<boolean> {
    const write = retentionMs.beginWrite(`${DAY_MS + ++this.#changeCount}`);
    const configs = [{ name: "retention.ms", value: write.value }];
    const response = await this.#session.request(INCREMENTAL_ALTER_CONFIGS, 1, {
      resources: [{
        resourceType: TOPIC_RESOURCE,
        resourceName: name,
        configs,
      }],
    });
    const isDone = this.#isDone("configured", response?.results[0]);
    if (isDone) retentionMs.acknowledge(write);
    return isDone;
  }

  /** Checks the settings of a random partition, which may be a new one. */
  async #readSetting(topic: Topic): Promise<boolean> {
    const { client, random, nowMs } = this.#context.machine;
    const log = random.pick(this.#getPartitions(topic));
    try {
      const { retentionMs, retentionBytes } = await client.logs.describe(
        log.name,
      );
      topic.retentionMs.checkRead(`${retentionMs}`, nowMs);
      if (retentionBytes === topic.retentionBytes) return true;
      return fail(
        `Topics: ${log.name} has a retention of ${retentionBytes} bytes`,
      );
    } catch (error) {
      if (isProglogError(error, "not_found")) log.checkMissing(this.name);
      this.#context.machine.checkFailure("describe", nowMs, error);
      return false;
    }
  }

  async #trim(topic: Topic): Promise<boolean> {
    const log = this.#context.machine.random.pick(this.#getPartitions(topic));
    const before = requestTrim(log);
    const request = toDeleteRecordsRequest(log, before);
    const response = await this.#session.request(DELETE_RECORDS, 2, request);
    const isDone = this.#isDone("trimmed", response?.topics[0].partitions[0]);
    if (isDone) log.history.deletions.recordTrimSuccess(before);
    return isDone;
  }

  async #delete(topic: Topic): Promise<boolean> {
    const logs = this.#getPartitions(topic);
    for (const log of logs) log.deletion = "requested";
    const response = await this.#session.request(DELETE_TOPICS, 4, {
      topicNames: [topic.name],
      timeoutMs: TIMEOUT_MS,
    });
    const missing = KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION;
    if (!this.#isDone("deleted", response?.results[0], missing)) return false;
    for (const log of logs) log.deletion = "acknowledged";
    return this.#topics.delete(topic);
  }

  /** Reports whether a change succeeded. `repeatCode` means that an earlier attempt did. */
  #isDone(
    change: string,
    result: { errorCode: number } | undefined,
    repeatCode: number = KAFKA_ERROR.NONE,
  ): boolean {
    const { machine } = this.#context;
    machine.addTrace(`topic ${change}: ${JSON.stringify(result)}`);
    const isDone = [KAFKA_ERROR.NONE, repeatCode].includes(result?.errorCode!);
    if (isDone) machine.world.countEvent(`topic_${change}`);
    return isDone;
  }

  #getPartitions({ name }: Topic) {
    return this.#context.model.getPartitions(name);
  }

  #addPartitions({ name, retentionBytes }: Topic, count: number): void {
    const { machine, model } = this.#context;
    for (const { history } of model.addPartitions(name, count)) {
      history.deletions.setLimits({
        bytesMax: retentionBytes,
        ageMaxMs: DAY_MS,
        nowMs: () => machine.nowMs,
        clockErrorMs: () => 0,
      });
    }
  }
}
