/**
 * Writes the sample data of an archive in two phases: records that are then
 * packed, and later changes that stay in segments.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { OFFSET_COMMIT } from "../../net/protocol/kafka/messages/offsets.ts";
import { INIT_PRODUCER_ID } from "../../net/protocol/kafka/messages/records.ts";
import { GroupClient } from "../net/gateway/kafka/support/group_client.ts";
import { type ArchiveCase, produce, type ProducerRequest } from "./archive.ts";
import type { HttpApi } from "./http_api.ts";
import type { KafkaApi } from "./kafka_api.ts";
import { LEDGER_CALLS, LEDGER_CONTENTS, writeLedger } from "./ledgers.ts";
import { type DataSource, LogModel, type SampleRecord } from "./model.ts";
import { QUEUE_CONTENTS, writeQueues } from "./queues.ts";
import { STREAM_LOGS, writeDeltaStream, writeStreams } from "./streams.ts";
import {
  type ExpectedKafka,
  type ExpectedMember,
  type ExpectedOffset,
  toLogName,
} from "./topics.ts";
import { CODEC_NAMES } from "../support/kafka_compression.ts";
import type { TransactionalProducer } from "../support/transactional_producer.ts";
import {
  TRANSACTION_LOGS,
  writePackedTransactions,
  writeUnpackedTransactions,
} from "./transactions.ts";

/** A duration that no test outlasts. */
export const DECADE_MS = 3_650 * 86_400_000;
const SAMPLE_TIME_MS = 1_700_000_000_000;
const OUT_OF_ORDER_SEQUENCE_NUMBER = 45;

const TOPICS = {
  payments: {
    count: 3,
    configs: { "retention.ms": `${DECADE_MS}`, "max.message.bytes": "500000" },
  },
  profiles: {
    count: 2,
    configs: {
      "cleanup.policy": "compact",
      "delete.retention.ms": `${DECADE_MS}`,
    },
  },
  special: { count: 1, configs: {} },
  batches: { count: 1, configs: {} },
  compressed: { count: 1, configs: {} },
} as const;

/** Records with the null and empty fields that only Kafka clients can send. */
const SPECIAL_RECORDS: readonly SampleRecord[] = [
  { key: null, value: null, timeMs: 1, headers: [] },
  {
    key: "",
    value: "",
    timeMs: 0,
    headers: [[hex("null"), null], [hex("empty"), ""]],
  },
  { key: "00ff", value: null, timeMs: -1, headers: [[hex("größe"), "00ff"]] },
];

/** The clients with which the data is written. */
export interface Clients {
  readonly client: ProglogClient;
  readonly api: HttpApi;
  readonly kafka: KafkaApi;
}

/** Writes the sample data, and tracks what a later version must find. */
export class SampleData {
  readonly #clients: Clients;
  readonly #logs: LogModel;
  readonly #cursors: Record<string, object> = {};
  readonly #repeated: ProducerRequest[] = [];
  readonly #groups: Record<string, ExpectedOffset[]> = {};
  readonly #members: ExpectedMember[] = [];
  readonly #batches: ExpectedKafka["batches"][number][] = [];
  #kafkaProducerId = "";
  #transactionalProducer!: TransactionalProducer;
  #hasOpenTransaction = false;
  #hasQueuesAndStreams = false;

  constructor(clients: Clients) {
    this.#clients = clients;
    this.#logs = new LogModel(clients.client);
  }

  /** Writes the first phase. `pack` must pack all records. */
  async writePacked(pack: () => Promise<unknown>): Promise<void> {
    const logs = this.#logs;
    await logs.create("orders/eu", {
      retentionMs: DECADE_MS,
      labels: { team: "shop" },
    });
    await logs.create("mail", { retentionBytes: 1e10 });
    for (const log of ["empty", "gone", "before", "once", "large"]) {
      await logs.create(log);
    }
    for (const log of ["default", "orders/eu", "mail", "gone", "before"]) {
      await this.#fill(log, 600);
    }
    // This record is larger than a segment and than a block of a pack.
    await logs.produce("large", [keyed("large", range(30_000).join(" "))]);
    await this.#produceOnce(1);
    await logs.create("users", { compact: true, tombstoneAgeMs: DECADE_MS });
    for (const round of range(4)) {
      await logs.produce(
        "users",
        range(60 - round * 15).map((n) =>
          keyed(`user-${n * 7 % 60}`, `town ${round}`)
        ),
      );
    }
    await logs.produce("users", [keyed("user-0", null), keyed("user-7", "")]);
    await this.#writeTopics();
    await writeLedger(this.#clients.api, this.#clients.client);
    this.#transactionalProducer = await writePackedTransactions(this.#clients);
    await pack();
    logs.compact();
    await logs.delete("gone");
    await logs.trim("default", 300);
    await this.#fill("default", 100);
    await pack();
  }

  /** Writes the second phase. */
  async writeUnpacked(): Promise<void> {
    const { client, api, kafka } = this.#clients;
    const logs = this.#logs;
    await logs.rename("before", "after");
    await logs.trim("orders/eu", 17);
    await this.#fill("default", 1_500);
    await this.#produceOnce(2);
    await logs.produce("users", [
      keyed("user-14", "moved"),
      keyed("user-21", null),
    ]);
    await logs.create("sparse", { compact: true });
    await logs.produce("sparse", range(3).map((n) => keyed(`k${n}`, "v")), [
      3,
      4,
      200,
    ]);
    await logs.produceToTopic(kafka, toBatch("special", 0, SPECIAL_RECORDS));
    await this.#produceIdempotently(1);
    await this.#produceCompressed();
    await this.#produceLargeBatches();
    await this.#commit("billing", ["payments", 2, 30, "moved on"]);
    const assignment = Uint8Array.of(0, 0, 0, 0, 0, 0, 255, 255, 255, 255);
    const claim = await new GroupClient(kafka.connection, "live").join(
      "payments",
      assignment,
    );
    this.#members.push({
      groupId: "live",
      ...claim,
      assignment: assignment.toBase64(),
    });
    await this.#commit("live", ["payments", 1, 12, "by a member"], claim);
    await client.cursors.put({ cursor: "billing", offset: 450 });
    this.#cursors["default billing"] = { nextOffset: 450, holdBytesMax: 0 };
    await client.cursors.put({
      log: "mail",
      cursor: "holds",
      holdBytesMax: 1e6,
    });
    this.#cursors["mail holds"] = { nextOffset: 0, holdBytesMax: 1e6 };
    await writeStreams(api);
    await writeDeltaStream(api, client);
    await writeQueues(api, client);
    this.#hasQueuesAndStreams = true;
    await writeUnpackedTransactions(client, this.#transactionalProducer);
    this.#hasOpenTransaction = true;
  }

  /**
   * Returns what a cluster with the data so far must have. A restore removes the
   * members of consumer groups, and aborts the open transaction.
   */
  toExpected(source: DataSource): Omit<ArchiveCase, "nodes"> {
    const isRestored = source !== "directories";
    const hasQueuesAndStreams = this.#hasQueuesAndStreams;
    const { identity } = this.#transactionalProducer;
    return structuredClone({
      logs: {
        ...this.#logs.toExpected(source),
        ...TRANSACTION_LOGS,
        ...LEDGER_CONTENTS.logs,
        ...hasQueuesAndStreams && { ...QUEUE_CONTENTS.logs, ...STREAM_LOGS },
      },
      cursors: {
        ...this.#cursors,
        ...LEDGER_CONTENTS.cursors,
        ...hasQueuesAndStreams && QUEUE_CONTENTS.cursors,
      },
      calls: LEDGER_CALLS,
      repeated: this.#repeated,
      hasQueuesAndStreams,
      ...this.#hasOpenTransaction && {
        transactions: {
          producer: { ...identity, producerId: `${identity.producerId}` },
          isAborted: isRestored,
        },
      },
      kafka: {
        ...this.#toExpectedKafka(),
        members: isRestored ? [] : this.#members,
      },
    });
  }

  #toExpectedKafka(): Omit<ExpectedKafka, "members"> {
    const topics = Object.entries(TOPICS).map(([name, { count, configs }]) => {
      const partitions = range(count).map((n) =>
        this.#logs.listKafkaRecords(toLogName(name, n))
      );
      return [name, { configs, partitions }];
    });
    const next = (sequence: number) => ({
      ...toBatch("payments", 0, [keyed("next", "1")]),
      producer: { id: this.#kafkaProducerId, epoch: 0, sequence },
    });
    const baseOffset = this.#logs.nextOffset("payments");
    return {
      topics: Object.fromEntries(topics),
      unlisted: ["deleted", "gone", "payments/1"],
      groups: this.#groups,
      batches: [
        ...this.#batches,
        { ...next(9), result: { errorCode: OUT_OF_ORDER_SEQUENCE_NUMBER } },
        { ...next(3), result: { errorCode: 0, baseOffset } },
      ],
    };
  }

  async #writeTopics(): Promise<void> {
    const { client, api, kafka } = this.#clients;
    const logs = this.#logs;
    for (const [name, { count, configs }] of Object.entries(TOPICS)) {
      await api.call("proglog.v1.Topics/Create", {
        name,
        partition_count: count,
        configs,
      });
      const settings = name === "profiles" ? { compact: true } : {};
      for (const n of range(count)) logs.add(toLogName(name, n), settings);
    }
    await api.call("proglog.v1.Topics/Create", {
      name: "deleted",
      partition_count: 2,
    });
    await client.logs.deleteTopic("deleted");
    for (const n of range(TOPICS.payments.count)) {
      const records = range(80).map((i) => ({
        ...sample("payment", i),
        timeMs: SAMPLE_TIME_MS + i,
      }));
      await logs.produceToTopic(kafka, toBatch("payments", n, records));
    }
    await logs.trim("payments/2", 25);
    for (const round of range(3)) {
      const records = range(20 - round * 6).map((i) =>
        keyed(`p${i}`, round === 2 && i % 3 === 1 ? null : `v${round}`)
      );
      await logs.produceToTopic(kafka, toBatch("profiles", 1, records));
    }
    await logs.produceToTopic(kafka, toBatch("special", 0, SPECIAL_RECORDS));
    const { producerId } = await kafka.connection.request(INIT_PRODUCER_ID, 1, {
      transactionalId: null,
    });
    this.#kafkaProducerId = `${producerId}`;
    await this.#produceIdempotently(0);
    await this.#produceLargeBatches();
    await this.#commit("billing", ["payments", 0, 31, "checkpoint ✓"]);
    await this.#commit("billing", ["profiles", 1, 5, ""]);
  }

  /** Sends a batch with each codec, and trims part of the first. The check repeats them. */
  async #produceCompressed(): Promise<void> {
    for (const codec of CODEC_NAMES) {
      const baseOffset = this.#logs.nextOffset("compressed");
      const records = range(40).map((n) => ({
        ...sample(codec, n),
        timeMs: SAMPLE_TIME_MS + baseOffset + n,
      }));
      const batch = {
        ...toBatch("compressed", 0, [...records, ...SPECIAL_RECORDS]),
        codec,
        producer: { id: this.#kafkaProducerId, epoch: 0, sequence: baseOffset },
      };
      await this.#logs.produceToTopic(this.#clients.kafka, batch);
      this.#batches.push({ ...batch, result: { errorCode: 0, baseOffset } });
    }
    await this.#logs.trim("compressed", 5);
  }

  /** Sends batches that entries and packs store unchanged, with each codec and with none. */
  async #produceLargeBatches(): Promise<void> {
    for (const codec of [...CODEC_NAMES, undefined]) {
      const baseOffset = this.#logs.nextOffset("batches");
      const records = range(4).map((n) => ({
        key: hex(`key ${n}`),
        value: hex(`${baseOffset + n}`.padEnd(4_000, "_")),
        timeMs: SAMPLE_TIME_MS + baseOffset + n,
        headers: [],
      }));
      await this.#logs.produceToTopic(this.#clients.kafka, {
        ...toBatch("batches", 0, [...records, ...SPECIAL_RECORDS]),
        codec,
      });
    }
  }

  /** Sends the first batch of the Kafka producer to a partition. The check repeats it. */
  async #produceIdempotently(partition: number): Promise<void> {
    const baseOffset = this.#logs.nextOffset(toLogName("payments", partition));
    const batch = {
      ...toBatch(
        "payments",
        partition,
        range(3).map((n) => keyed("paid", `${n}`)),
      ),
      producer: { id: this.#kafkaProducerId, epoch: 0, sequence: 0 },
    };
    await this.#logs.produceToTopic(this.#clients.kafka, batch);
    this.#batches.push({ ...batch, result: { errorCode: 0, baseOffset } });
  }

  /** Sends a request of two native producers. The check repeats it. */
  async #produceOnce(sequence: number): Promise<void> {
    const record = {
      offset: 0,
      key: null,
      value: hex("once"),
      timeMs: -1,
      headers: [],
    };
    for (
      const producer of [
        { producerId: 4242, producerEpoch: 0 },
        { producerId: 77, producerEpoch: 3 },
      ]
    ) {
      const request = { log: "once", ...producer, sequence, count: 1 };
      this.#repeated.push({
        ...request,
        offset: this.#logs.nextOffset("once"),
      });
      await this.#logs.append(
        "once",
        [record],
        () => produce(this.#clients.client, request),
      );
    }
  }

  async #commit(
    groupId: string,
    offset: ExpectedOffset,
    claim = {},
  ): Promise<void> {
    const [name, partitionIndex, committedOffset, metadata] = offset;
    const { topics } = await this.#clients.kafka.connection.request(
      OFFSET_COMMIT,
      8,
      {
        groupId,
        ...claim,
        topics: [{
          name,
          partitions: [{ partitionIndex, committedOffset, metadata }],
        }],
      },
    );
    assert.equal(topics[0]?.partitions[0]?.errorCode, 0);
    this.#groups[groupId] = [...this.#groups[groupId] ?? [], offset].sort();
    this.#cursors[`${toLogName(name, partitionIndex)} kafka/${groupId}`] = {
      nextOffset: committedOffset,
    };
  }

  async #fill(log: string, count: number): Promise<void> {
    for (let sent = 0; sent < count; sent += 100) {
      const from = this.#logs.nextOffset(log);
      await this.#logs.produce(
        log,
        range(100).map((n) => sample(log, from + n)),
      );
    }
  }
}

/** Returns a record that may have an empty value, a key, headers and a time. */
function sample(prefix: string, n: number): SampleRecord {
  const text = `${prefix} ${n} ${"äß✓".repeat(n % 3)}${"x".repeat(n % 60)}`;
  return {
    value: n % 50 === 7 ? "" : hex(text),
    key: n % 5 === 0 ? null : hex(`user-${n % 13}`),
    timeMs: n % 4 === 0 ? SAMPLE_TIME_MS + n : -1,
    headers: n % 3 === 0
      ? [[hex("raw"), Uint8Array.of(n % 256, 200).toHex()]]
      : [],
  };
}

/** Returns a record with a key. A null value makes it a tombstone. */
function keyed(key: string, value: string | null): SampleRecord {
  return {
    key: hex(key),
    value: value === null ? null : hex(value),
    timeMs: SAMPLE_TIME_MS,
    headers: [],
  };
}

function toBatch(
  topic: string,
  partition: number,
  records: readonly SampleRecord[],
) {
  return {
    topic,
    partition,
    records: records.map((record, offset) => ({ ...record, offset })),
  };
}

function range(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n);
}

function hex(text: string): string {
  return new TextEncoder().encode(text).toHex();
}
