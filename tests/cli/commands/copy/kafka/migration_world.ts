/**
 * The two clusters of a generated migration, and the applications that use them. The source
 * is a model, and the target is a real agent. All expectations come from what the
 * applications have written and read, and from what the operator has done and agreed to.
 */
import assert from "node:assert/strict";
import { PAUSE_LABEL } from "../../../../../core/cluster/logs/retention_pause.ts";
import { DAY_MS } from "../../../../../core/timing/time.ts";
import { RecordCursor } from "../../../../../core/log/record/record_walk.ts";
import { recordOffset } from "../../../../../core/log/record/batch_offsets.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../../net/protocol/kafka/messages/offsets.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";

/** The only retention that deletes the old records of a partition. */
export const SHORT_RETENTION = `${7 * DAY_MS}`;
const OLD_MS = 10 * DAY_MS;

/** Returns the ends of a log and its values by offset, or undefined if it is missing. */
export async function readValues(client, logName: string) {
  const log = await client.logs.describe(logName).catch((error) => {
    if (error.code !== "not_found") throw error;
  });
  if (log === undefined) return undefined;
  const { name, lowestOffset: start, nextOffset: end, labels } = log;
  const values = new Map<number, string>();
  for await (const batch of client.consume({ log: name, offset: start })) {
    const cursor = new RecordCursor(batch.records);
    for (let index = 0; cursor.next(); index++) {
      const value = cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd);
      values.set(recordOffset(batch, index), new TextDecoder().decode(value));
    }
  }
  const [isPaused, isCopy] = [PAUSE_LABEL in labels, "copy.kafka" in labels];
  return { start, end, values, isPaused, isCopy };
}

/** One partition on both sides. Each record has a unique value. */
export class Partition {
  /** The value of each offset of the source, including the deleted ones. */
  readonly values: string[] = [];
  /** The number of records that are older than `SHORT_RETENTION`. */
  oldCount = 0;
  /** The values that each group has processed, or has lost with the operator's consent. */
  readonly seen = new Map<string, Set<string>>();
  /** The groups that have committed on the target. */
  readonly readers = new Set<string>();
  /** The offset up to which the operator has let records be deleted on the target. */
  purgedOffset = 0;
  /** Whether the target got records after a gap at its start. They age from the gap's copy. */
  hasLeadingGap = false;
  #foreignCount = 0;
  #sourceCount = 0;
  /** The length of `values` after each batch. */
  readonly #batchEnds: number[] = [];
  /** The offsets that the source has used again after a truncation. */
  readonly #reusedOffsets = new Set<number>();

  constructor(readonly world, readonly topic, readonly index, readonly log) {}

  get key(): string {
    return `${this.topic}/${this.index}`;
  }

  /** The name of its log on the target. */
  get logName(): string {
    return this.index === 0 ? this.topic : this.key;
  }

  /** Updates `hasLeadingGap` from a result of `readTarget`. */
  observeStart(target): void {
    const [firstOffset = 0] = target?.values.keys() ?? [];
    this.hasLeadingGap ||= firstOffset > 0 && target.start === 0;
  }

  writeToSource(count: number, { isOld = false } = {}): void {
    if (count === 0) return;
    // The followers catch up.
    count += this.log.unreplicatedCount;
    this.log.unreplicatedCount = 0;
    const timeMs = Date.now() - (isOld ? OLD_MS : 0);
    const records = Array.from({ length: count }, () => {
      const offset = this.values.length;
      this.values.push(`source ${this.#sourceCount++}`);
      return { ...record(offset, "k", this.values[offset]), timeMs };
    });
    this.log.batches.push(storedBatch(records));
    this.#batchEnds.push(this.values.length);
    if (isOld) this.oldCount = this.values.length;
  }

  /** Loses the last batches, as an unclean election does. Consumers on the source notice it. */
  truncateSource(batchCount: number): void {
    this.log.leaderEpoch++;
    this.log.unreplicatedCount = 0;
    const endMin = Math.max(this.oldCount, this.log.startOffset);
    for (; batchCount > 0 && this.#batchEnds.at(-2) >= endMin; batchCount--) {
      this.log.batches.pop();
      this.#batchEnds.pop();
      while (this.values.length > this.#batchEnds.at(-1)) {
        this.values.pop();
        this.#reusedOffsets.add(this.values.length);
      }
    }
    for (const offsets of this.world.source.groups.values()) {
      offsets.set(
        this.key,
        Math.min(offsets.get(this.key), this.values.length),
      );
    }
  }

  async writeToTarget(count: number): Promise<void> {
    if (await this.readTarget() === undefined) return;
    const values = Array.from(
      { length: count },
      () => `target ${this.#foreignCount++}`,
    );
    await this.world.client.produce(values, { log: this.logName });
  }

  /** Returns the result of `readValues` for the target. */
  readTarget() {
    return readValues(this.world.client, this.logName);
  }

  /** Runs a consumer on the source, with auto.offset.reset=latest. */
  consumeSource(group: string, count: number): void {
    const offsets = this.world.source.groups.get(group);
    const [position, end] = [offsets.get(this.key), this.values.length];
    const next = position < this.log.startOffset
      ? end
      : Math.min(end, position + count);
    // What it skips here is lost on Kafka too.
    this.markSeen(group, this.values.slice(0, next));
    offsets.set(this.key, next);
  }

  /** Runs a consumer on the target, with auto.offset.reset=latest. */
  async consumeTarget(group: string, count: number): Promise<void> {
    const target = await this.readTarget();
    if (target === undefined) return;
    const position = await this.#findPosition(group, target);
    const unread = [...target.values].filter(([offset]) => offset >= position);
    const read = unread.slice(0, count);
    this.markSeen(group, read.map(([, value]) => value));
    const client = new GroupClient(this.world.kafka, group);
    const member = await client.join(this.topic);
    const next = read.length > 0 ? read.at(-1)[0] + 1 : position;
    await this.commit(group, next, member);
    await client.leave(member);
  }

  /** Commits an offset on the target. Without `member`, that is a reset. */
  async commit(
    groupId: string,
    committedOffset: number,
    member = {},
  ): Promise<void> {
    const partitions = [{ partitionIndex: this.index, committedOffset }];
    const { topics } = await this.world.kafka.request(OFFSET_COMMIT, 8, {
      groupId,
      ...member,
      topics: [{ name: this.topic, partitions }],
    });
    assert.equal(topics[0].partitions[0].errorCode, 0);
    this.readers.add(groupId);
  }

  markSeen(group: string, values: Iterable<string>): void {
    const seen = this.seen.getOrInsert(group, new Set());
    for (const value of values) seen.add(value);
  }

  /** Deletes records on the source. A group that has not moved loses its position there. */
  purgeSource(offset: number): void {
    this.log.startOffset = Math.max(this.log.startOffset, offset);
    // Nothing shows any longer that these records have replaced the copied ones.
    const hidden = this.values.slice(0, this.log.startOffset)
      .filter((_, offset) => this.#reusedOffsets.has(offset));
    for (const group of this.seen.keys()) this.markSeen(group, hidden);
  }

  /** Asserts that a group on the target will get every record that it still needs. */
  async assertNoSkip(group: string): Promise<void> {
    const target = await this.readTarget();
    const position = await this.#findPosition(group, target);
    const sourcePosition = this.world.source.groups.get(group).get(this.key);
    const hasMoved = this.readers.has(group);
    if (!hasMoved && sourcePosition < this.log.startOffset) return;
    const seen = this.seen.get(group);
    const skipped = this.values.filter((value, offset) =>
      !seen.has(value) &&
      (offset < position || target.values.get(offset) !== value)
    );
    const state =
      `it is at ${position} here and at ${sourcePosition} on the source, which starts at ${this.log.startOffset}`;
    assert.deepEqual(
      skipped,
      [],
      `${group} skips records of ${this.key}: ${state}`,
    );
  }

  /** Returns the committed offset on the target, or -1. */
  async fetchOffset(groupId: string): Promise<number> {
    const { topics } = await this.world.kafka.request(OFFSET_FETCH, 7, {
      groupId,
      topics: [{ name: this.topic, partitionIndexes: [this.index] }],
    });
    return topics[0].partitions[0].committedOffset;
  }

  async #findPosition(group: string, { start, end }): Promise<number> {
    const offset = await this.fetchOffset(group);
    return offset < start || offset > end ? end : offset;
  }
}
