/**
 * Writes records to a cluster, and derives what the cluster must return from
 * what was sent. It never copies the result of a read.
 */
import assert from "node:assert/strict";
import type { LogChanges, ProglogClient } from "../../net/client/mod.ts";
import type { KafkaRecord } from "../net/protocol/kafka/records/reference.ts";
import type { ExpectedLog, ExpectedRecord, TimeSpan } from "./contents.ts";
import type { KafkaApi, KafkaBatch } from "./kafka_api.ts";
import { toLogName } from "./topics.ts";

/** A record in Kafka's form, which tells null from empty. A time of -1 is none. */
export type SampleRecord = Omit<KafkaRecord, "offset">;

interface SentRecord extends KafkaRecord {
  readonly span: TimeSpan;
  readonly isFromKafka: boolean;
}

interface ModelLog {
  readonly settings: LogChanges;
  lowestOffset: number;
  nextOffset: number;
  records: SentRecord[];
  /** The offsets of the records that compaction has removed from `records`. */
  readonly compactedOffsets: number[];
}

/**
 * The source of a cluster's data: its own data directories, a backup file, or the
 * continuous backup in an object store.
 */
export type DataSource = "directories" | "backup_file" | "object_store";

/** The logs of a cluster according to the requests that it has acknowledged. */
export class LogModel {
  readonly #client: ProglogClient;
  readonly #logs = new Map<string, ModelLog>();

  constructor(client: ProglogClient) {
    this.#client = client;
    this.add("default");
  }

  /** Adds a log that the cluster has created itself, or as part of a topic. */
  add(name: string, settings: LogChanges = {}): void {
    this.#logs.set(name, {
      settings,
      lowestOffset: 0,
      nextOffset: 0,
      records: [],
      compactedOffsets: [],
    });
  }

  async create(name: string, settings: LogChanges = {}): Promise<void> {
    await this.#client.logs.create(name, settings);
    this.add(name, settings);
  }

  async rename(name: string, newName: string): Promise<void> {
    await this.#client.logs.rename(name, newName);
    this.#logs.set(newName, this.#get(name));
    this.#logs.delete(name);
  }

  async delete(name: string): Promise<void> {
    await this.#client.logs.delete(name);
    this.#logs.delete(name);
  }

  async trim(name: string, before: number): Promise<void> {
    await this.#client.trim({ log: name, before });
    const log = this.#get(name);
    log.lowestOffset = before;
    log.records = log.records.filter(({ offset }) => offset >= before);
  }

  nextOffset(name: string): number {
    return this.#get(name).nextOffset;
  }

  /** Appends records with the native client. `offsetDeltas` leaves gaps. */
  produce(
    log: string,
    records: readonly SampleRecord[],
    offsetDeltas?: number[],
  ): Promise<void> {
    const options = offsetDeltas &&
      { offsetDeltas, expectNextOffset: this.nextOffset(log) };
    const batch = records.map((record, n) => ({
      ...record,
      offset: offsetDeltas?.[n] ?? n,
    }));
    return this.append(
      log,
      batch,
      () => this.#client.produce(records.map(toNative), { log, ...options }),
    );
  }

  /** Appends records through the Kafka port. */
  produceToTopic(kafka: KafkaApi, batch: KafkaBatch): Promise<void> {
    const log = toLogName(batch.topic, batch.partition);
    const result = { errorCode: 0, baseOffset: this.nextOffset(log) };
    const send = async () =>
      assert.deepEqual(await kafka.produce(batch), result);
    return this.append(log, batch.records, send, "kafka");
  }

  /** Records that `send` appends `records`, whose offsets count from the log's end. */
  async append(
    name: string,
    records: readonly KafkaRecord[],
    send: () => Promise<unknown>,
    protocol: "native" | "kafka" = "native",
  ): Promise<void> {
    const log = this.#get(name);
    const fromMs = Date.now() - 1;
    await send();
    const sent = {
      span: [fromMs, Date.now() + 1],
      isFromKafka: protocol === "kafka",
    } as const;
    for (const record of records) {
      log.records.push({
        ...record,
        ...sent,
        offset: log.nextOffset + record.offset,
      });
    }
    log.nextOffset += records.at(-1)!.offset + 1;
  }

  /** Removes the records that a completed pack job has compacted. */
  compact(): void {
    for (const log of this.#logs.values()) {
      const { current, superseded } = split(log);
      log.records = current;
      log.compactedOffsets.push(...superseded.map(({ offset }) => offset));
    }
  }

  /** Returns the records of a partition that a Kafka client must find. */
  listKafkaRecords(name: string): KafkaRecord[] {
    return split(this.#get(name)).current.map((
      { span: _span, isFromKafka: _isFromKafka, ...record },
    ) => record);
  }

  /**
   * Returns all logs as `expected.json` lists them. A restore from an object store
   * may start at a restore point that precedes a compaction, and then has the
   * compacted records until it has compacted them again.
   */
  toExpected(source: DataSource): Record<string, ExpectedLog> {
    return Object.fromEntries([...this.#logs].map(([name, log]) => {
      const { settings, lowestOffset, nextOffset } = log;
      const { current, superseded } = split(log);
      const supersededOffsets = [
        ...source === "object_store" ? log.compactedOffsets : [],
        ...superseded.map(({ offset }) => offset),
      ];
      const records = current.map(toExpectedRecord);
      return [name, {
        ...settings,
        lowestOffset,
        nextOffset,
        records,
        supersededOffsets,
      }];
    }));
  }

  #get(name: string): ModelLog {
    return this.#logs.get(name) ?? assert.fail(`The model has no log ${name}`);
  }
}

/** Separates the records of a compacted log whose key has a newer record. */
function split({ settings, records }: ModelLog) {
  const newest = new Map(records.map(({ key, offset }) => [key, offset]));
  const { current = [], superseded = [] } = Object.groupBy(
    records,
    ({ key, offset }) =>
      !settings.compact || newest.get(key) === offset
        ? "current"
        : "superseded",
  );
  return { current, superseded };
}

function toNative({ key, value, timeMs, headers }: SampleRecord) {
  return {
    ...(key !== null && { key: Uint8Array.fromHex(key) }),
    ...(value === null
      ? { tombstone: true }
      : { value: Uint8Array.fromHex(value) }),
    ...(timeMs > 0 && { timestampMs: timeMs }),
    headers: headers.map(([name, value]) => ({
      name: hexToText(name),
      value: Uint8Array.fromHex(value ?? ""),
    })),
  };
}

/** Applies the table "Null and empty values" of docs/reference/records.md. */
function toExpectedRecord(
  { offset, span, timeMs, key, headers, value, isFromKafka }: SentRecord,
): ExpectedRecord {
  const flags = (value === null ? 1 : 0) | (key === "" ? 2 : 0) |
    (timeMs === 0 ? 4 : 0) |
    (timeMs === -1 && isFromKafka ? 8 : 0);
  const record = [
    offset,
    span,
    Math.max(timeMs, 0),
    hexToBase64(key ?? ""),
    headers.map(([name, value]) =>
      [hexToText(name), value === null ? null : hexToBase64(value)] as const
    ),
    hexToBase64(value ?? ""),
  ] as const;
  return flags === 0 ? record : [...record, flags];
}

function hexToText(hex: string): string {
  return new TextDecoder().decode(Uint8Array.fromHex(hex));
}

function hexToBase64(hex: string): string {
  return Uint8Array.fromHex(hex).toBase64();
}
