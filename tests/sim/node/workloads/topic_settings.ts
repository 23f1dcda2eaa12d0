/**
 * A Kafka client of a compacted topic that has the longest name, a limit on
 * timestamps and a maximum compaction lag. It checks the effect of each setting.
 */
import { Buffer } from "node:buffer";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DELETE_RECORDS,
  FETCH,
  PRODUCE,
} from "../../../../net/protocol/kafka/messages/records.ts";
import {
  CREATE_TOPICS,
  INCREMENTAL_ALTER_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import {
  buildBatch,
  parseBatches,
} from "../../../net/protocol/kafka/records/reference.ts";
import { fail } from "../../world/fail.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

/** The `max.compaction.lag.ms` of the topic. */
export const COMPACTION_LAG_MAX_MS = 30_000;

const TOPIC = ".dead".padStart(249, "x");
const PARTITION = 1;
const BATCH_BYTES_MAX = 200;
const CONFIGS = Object.entries({
  "cleanup.policy": "compact",
  "max.compaction.lag.ms": COMPACTION_LAG_MAX_MS,
  "max.message.bytes": BATCH_BYTES_MAX,
  "message.timestamp.after.max.ms": DAY_MS,
}).map(([name, value]) => ({ name, value: `${value}` }));
const TIMESTAMP_MS = 7;
const TIMEOUT_MS = 5_000;
const TOPIC_RESOURCE = 2;

/** The result of a request, or undefined if there was no response. */
type Result = { readonly errorCode: number } | undefined;

/** The workload. It completes a list of tasks, and keeps updating one key. */
export class TopicSettingsClient implements Workload {
  readonly name = "the client of the topic settings";
  readonly pauseMaxMs = 600;
  readonly #context: WorkloadContext;
  readonly #session: KafkaSession;
  /** The remaining tasks. Each is repeated until it resolves to true. */
  readonly #tasks: (() => Promise<boolean>)[] = [
    () => this.#create(),
    () => this.#update(),
    () => this.#writeKeptRecord(),
    () =>
      this.#expect(
        KAFKA_ERROR.INVALID_TIMESTAMP,
        this.#produce({ key: "future", timeMs: 2 ** 50 }),
      ),
    () =>
      this.#expect(
        KAFKA_ERROR.MESSAGE_TOO_LARGE,
        this.#produce({ key: "x".repeat(BATCH_BYTES_MAX) }),
      ),
    () => this.#expect(KAFKA_ERROR.POLICY_VIOLATION, this.#deleteRecords()),
    () => this.#expect(KAFKA_ERROR.NONE, this.#useAppendTime()),
    () => this.#update(),
  ];
  /** The offset of a record whose key is never used again. */
  #keptOffset: number | undefined;
  /** The last acknowledged value of the key that is updated. */
  #value: string | undefined;
  #writeCount = 0;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#session = new KafkaSession(context.machine, "root");
  }

  async step(): Promise<boolean> {
    const [task] = this.#tasks;
    const isDone = task
      ? await task()
      : await this.#update() && await this.#checkKeptRecord();
    if (isDone) this.#tasks.shift();
    else this.#session.forgetLeader();
    return isDone && task === undefined;
  }

  close(): void {
    this.#session.close();
  }

  /** Reports whether a request ended with `code`. Fails if it succeeded instead. */
  async #expect(code: number, request: Promise<Result>): Promise<boolean> {
    const result = (await request)?.errorCode;
    this.#context.machine.addTrace(
      `topic settings: expected ${code}, got ${result}`,
    );
    if (result === KAFKA_ERROR.NONE && result !== code) {
      fail(`Settings: a request succeeded instead of failing with ${code}`);
    }
    return result === code;
  }

  async #create(): Promise<boolean> {
    const response = await this.#session.request(CREATE_TOPICS, 5, {
      topics: [{ name: TOPIC, numPartitions: PARTITION + 1, configs: CONFIGS }],
      timeoutMs: TIMEOUT_MS,
    });
    const code = response?.topics[0].errorCode;
    return code === KAFKA_ERROR.NONE ||
      code === KAFKA_ERROR.TOPIC_ALREADY_EXISTS;
  }

  async #writeKeptRecord(): Promise<boolean> {
    const result = await this.#produce({ key: `kept ${++this.#writeCount}` });
    this.#keptOffset = result?.baseOffset;
    return result?.errorCode === KAFKA_ERROR.NONE;
  }

  async #update(): Promise<boolean> {
    const value = `<update ${++this.#writeCount}>`;
    const result = await this.#produce({ key: "updated", value });
    if (result?.errorCode !== KAFKA_ERROR.NONE) return false;
    if (this.#value) this.#context.model.supersededValues.push(this.#value);
    this.#value = value;
    return true;
  }

  async #produce(
    { key, value = "", timeMs = TIMESTAMP_MS }: {
      key: string;
      value?: string;
      timeMs?: number;
    },
  ) {
    const records = buildBatch([{
      offset: 0,
      timeMs,
      key: toHex(key),
      value: toHex(value),
      headers: [],
    }]);
    const response = await this.#session.request(PRODUCE, 8, {
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topics: [{
        name: TOPIC,
        partitions: [{ partitionIndex: PARTITION, records }],
      }],
    });
    return response?.topics[0].partitions[0];
  }

  async #deleteRecords(): Promise<Result> {
    const partitions = [{ partitionIndex: PARTITION, offset: -1 }];
    const response = await this.#session.request(DELETE_RECORDS, 2, {
      topics: [{ name: TOPIC, partitions }],
      timeoutMs: TIMEOUT_MS,
    });
    return response?.topics[0].partitions[0];
  }

  async #useAppendTime(): Promise<Result> {
    const configs = [{
      name: "message.timestamp.type",
      value: "LogAppendTime",
    }];
    const response = await this.#session.request(INCREMENTAL_ALTER_CONFIGS, 1, {
      resources: [{
        resourceType: TOPIC_RESOURCE,
        resourceName: TOPIC,
        configs,
      }],
    });
    return response?.results[0];
  }

  /** Checks that the record from before the change to LogAppendTime is unchanged. */
  async #checkKeptRecord(): Promise<boolean> {
    const fetchOffset = this.#keptOffset;
    const partitions = [{
      partitionIndex: PARTITION,
      fetchOffset,
      partitionMaxBytes: 1_000,
    }];
    const response = await this.#session.request(FETCH, 11, {
      maxWaitMs: 500,
      minBytes: 1,
      maxBytes: 1_000,
      topics: [{ name: TOPIC, partitions }],
    });
    const bytes = response?.topics[0]?.partitions[0].records;
    if (!bytes?.length) return false;
    const [{ attributes, records: [{ offset, timeMs }] }] = parseBatches(bytes);
    if (offset !== fetchOffset || timeMs !== TIMESTAMP_MS || attributes !== 0) {
      fail(
        `Settings: offset ${fetchOffset} was read as ${offset} with the time ${timeMs} and the attributes ${attributes}`,
      );
    }
    this.#context.machine.world.countEvent("topic_settings_checked");
    return true;
  }
}

function toHex(text: string): string {
  return Buffer.from(text).toString("hex");
}
