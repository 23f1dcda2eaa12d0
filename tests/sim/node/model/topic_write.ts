/** The model of a record that was sent to a topic, whose partition the leader chooses. */
import { fail } from "../../world/fail.ts";
import type { LogModel, Write } from "./log_model.ts";

/** Maximum number of partitions of a topic. */
export const PARTITIONS_MAX = 3;

/** The hashes of some keys, from the test vectors of Apache Kafka. */
const HASHES: Readonly<Record<string, number>> = {
  "21": -973932308,
  "abc": 479470107,
  "a-little-bit-long-string": -985981536,
  "a-little-bit-longer-string": -1486304829,
};

/** The keys whose partitions the model knows. */
export const KEYS: readonly string[] = Object.keys(HASHES);

/** A record that may be stored once, in one of the partitions that its key allows. */
export class TopicWrite {
  /** One of `KEYS`, or empty. */
  readonly key: string;
  readonly value: string;
  /** The write of the record to each partition that it may reach. */
  readonly #candidates: readonly Write[];

  /** `logs` has all partitions that the topic can ever have. */
  constructor(
    logs: readonly LogModel[],
    { key, value }: { readonly key: string; readonly value: string },
  ) {
    this.key = key;
    this.value = value;
    // The client may know any partition count that the topic has had.
    const partitions = logs.map((_, index) =>
      key === "" ? index : (HASHES[key] & 0x7fffffff) % (index + 1)
    );
    this.#candidates = [...new Set(partitions)]
      .map((partition) => logs[partition].beginWriteOf([value]));
  }

  /** Records where the record is stored, and that it is nowhere else. */
  acknowledge(
    { partition, offset }: { partition: number; offset: number },
  ): void {
    if (!this.#candidates.some(({ log }) => log.partition === partition)) {
      fail(`Topics: the key "${this.key}" was put in partition ${partition}`);
    }
    for (const write of this.#candidates) {
      if (write.log.partition === partition) {
        write.log.acknowledge(write, offset);
      } else write.log.reject(write);
    }
  }

  /** Records that the record was certainly not appended. */
  reject(): void {
    for (const write of this.#candidates) write.log.reject(write);
  }

  /** Fails if several partitions have the record. Call it after the last read. */
  checkStoredOnce(): void {
    const names = this.#candidates
      .filter(({ log }) => log.history.findOffset(this.value) !== undefined)
      .map(({ log }) => log.name);
    if (names.length > 1) fail(`Exactly once: ${this.value} is in ${names}`);
  }
}
