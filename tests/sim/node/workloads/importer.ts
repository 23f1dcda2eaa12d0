/**
 * A client that imports a partition of another Kafka cluster, which has gaps and old
 * timestamps. It resumes at the end of the log, and compares what native and Kafka
 * readers get with the source. Retention may delete only the expired prefix.
 */
import { Buffer } from "node:buffer";
import { KAFKA_COPY_LABEL } from "../../../../core/cluster/logs/kafka_copy_label.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { FETCH } from "../../../../net/protocol/kafka/messages/records.ts";
import type { KafkaRecord } from "../../../net/protocol/kafka/records/reference.ts";
import {
  buildSourceBatch,
  createSourceRecord,
} from "../../../support/source_batches.ts";
import { fail } from "../../world/fail.ts";
import type { ClientMachine } from "../client_machine.ts";
import { decodeKafkaBatches, getEndOffset } from "./kafka_batches.ts";
import { KafkaSession } from "./kafka_session.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

const TOPIC = "imported";
const CONFIGS = { "retention.ms": `${DAY_MS}`, "retention.bytes": "-1" };
const TIMEOUT_MS = 2_000;
const FETCH_BYTES_MAX = 100_000;
/** A timestamp that has expired on every clock. */
const OLD_MS = 5_000;
/** Timestamps that count as the time of the import. */
const CURRENT_TIMES_MS = [-1, 2 ** 50];

/** The workload. Each step extends the source, imports it, and reads a part. */
export class Importer implements Workload {
  readonly name = "the importer";
  readonly pauseMaxMs = 800;
  readonly #machine: ClientMachine;
  readonly #session: KafkaSession;
  readonly #records: KafkaRecord[] = [];
  readonly #batches: { bytes: Uint8Array; end: number }[] = [];
  #sourceEnd = 0;
  #acknowledgedEnd = 0;
  /** The offset of the first record that has not expired. */
  #keptOffset = Infinity;
  #isCreated = false;

  constructor({ machine }: WorkloadContext) {
    this.#machine = machine;
    this.#session = new KafkaSession(machine, "root", TIMEOUT_MS);
  }

  async step(): Promise<boolean> {
    const { world, nowMs } = this.#machine;
    if (world.isSafetyPhase || this.#sourceEnd === 0) this.#extendSource();
    try {
      if (!this.#isCreated) await this.#create();
      const start = await this.#import();
      await this.#checkLabel();
      await this.#readNatively(start);
      return await this.#fetch(start);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      // An earlier request may still take effect, and retention may pass a reader.
      if (error.code !== "conflict" && error.code !== "offset_out_of_range") {
        this.#machine.checkFailure("import", nowMs, error);
      }
      return false;
    }
  }

  close(): void {
    this.#session.close();
  }

  async #create(): Promise<void> {
    const { client } = this.#machine;
    await client.topics.ensure(TOPIC, { configs: CONFIGS });
    const labels = { [KAFKA_COPY_LABEL]: "source 0" };
    await client.logs.alter(TOPIC, { labels });
    this.#isCreated = true;
  }

  /** Checks that the label follows the imports. */
  async #checkLabel(): Promise<void> {
    const { client, world } = this.#machine;
    const label = (await client.logs.describe(TOPIC)).labels[KAFKA_COPY_LABEL];
    if (label !== `source ${this.#sourceEnd}`) {
      fail(`Import: the label is "${label}" at offset ${this.#sourceEnd}`);
    }
    world.countEvent("import_tracked");
  }

  #extendSource(): void {
    const { random } = this.#machine;
    const skip = () => random.chance(0.3) ? random.pick([1, 2, 1_000]) : 0;
    for (let count = random.below(4); count > 0; count--) {
      const timeMs = random.chance(0.85)
        ? OLD_MS
        : random.pick(CURRENT_TIMES_MS);
      const isSparse = random.chance(0.4);
      this.#sourceEnd += skip();
      const records = Array.from({ length: 1 + random.below(6) }, () => {
        if (isSparse) this.#sourceEnd += skip();
        return createSourceRecord(this.#sourceEnd++, timeMs);
      });
      if (timeMs !== OLD_MS) {
        this.#keptOffset = Math.min(this.#keptOffset, records[0].offset);
      }
      const codec = random.pick([undefined, "gzip", "lz4"] as const);
      this.#records.push(...records);
      const bytes = buildSourceBatch(records, { codec });
      this.#batches.push({ bytes, end: this.#sourceEnd });
    }
    this.#sourceEnd += skip();
  }

  /** Imports the rest of the source, and returns an offset that the log should have. */
  async #import(): Promise<number> {
    const { client, random, world } = this.#machine;
    const topic = await client.topics.describe(TOPIC, { partitions: true });
    const { logId, lowestOffset, nextOffset: end } = topic.partitions[0];
    if (end < this.#acknowledgedEnd || end > this.#sourceEnd) {
      fail(
        `Import: the log ends at ${end}, expected ${this.#acknowledgedEnd} to ${this.#sourceEnd}`,
      );
    }
    if (lowestOffset > this.#keptOffset) {
      fail(`Import: offset ${this.#keptOffset} was deleted before it expired`);
    }
    if (lowestOffset > 0) world.countEvent("import_expired");
    await client.importBatches({
      log: TOPIC,
      expectLogId: logId,
      fromOffset: end,
      nextOffset: this.#sourceEnd,
      batches: this.#batches.filter((it) => it.end > end).map((it) => it.bytes),
    });
    this.#acknowledgedEnd = this.#sourceEnd;
    world.countEvent("import_acknowledged");
    return lowestOffset + random.below(this.#sourceEnd - lowestOffset + 1);
  }

  async #readNatively(offset: number): Promise<void> {
    const range = { log: TOPIC, offset, consistency: "linearizable" } as const;
    const read = await Array.fromAsync(
      this.#machine.client.records(range),
      ({ offset, value }) => ({ offset, value: Buffer.from(value).toString() }),
    );
    this.#check(read, offset, this.#sourceEnd);
  }

  async #fetch(fetchOffset: number): Promise<boolean> {
    const partitions = [{ fetchOffset, partitionMaxBytes: FETCH_BYTES_MAX }];
    const response = await this.#session.request(FETCH, 11, {
      maxBytes: FETCH_BYTES_MAX,
      topics: [{ name: TOPIC, partitions }],
    });
    const result = response?.topics[0]?.partitions[0];
    const end = result && getEndOffset(result.records);
    if (end === undefined) {
      this.#session.forgetLeader();
      return result?.errorCode === 0 && fetchOffset === this.#sourceEnd;
    }
    const read = decodeKafkaBatches(result.records)
      .filter(({ offset }) => offset >= fetchOffset);
    this.#check([...read], fetchOffset, end);
    return true;
  }

  #check(
    read: { offset: number; value: string }[],
    from: number,
    end: number,
  ): void {
    const expected = this.#records
      .filter(({ offset }) => offset >= from && offset < end)
      .map(({ offset, value }) => ({
        offset,
        value: Buffer.from(value, "hex").toString(),
      }));
    if (JSON.stringify(read) === JSON.stringify(expected)) return;
    const list = (records) => records.map(({ offset }) => offset).join();
    fail(
      `Import: offsets ${from} to ${end} differ: read ${list(read)}, expected ${
        list(expected)
      }`,
    );
  }
}
