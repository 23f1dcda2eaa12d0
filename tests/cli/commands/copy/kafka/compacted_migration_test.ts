/**
 * Generates the migration of a compacted topic, while the source compacts it and removes its
 * tombstones. After every verdict, the target must have the last acknowledged value of each key.
 */
import assert from "node:assert/strict";
import { RecordCursor } from "../../../../../core/log/record/record_walk.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { runOnce, startFollowing } from "./migration_runs.ts";
import { checkSeeds, pickAction } from "./migration_seeds.ts";
import { readValues } from "./migration_world.ts";
import { ModelSource } from "./model_source.ts";

const KEYS = ["a", "b", "c"];

/** One compacted topic. A value of null is a tombstone. */
class CompactedMigration {
  readonly source = new ModelSource();
  readonly trace: string[] = [];
  /** The records that the source has. */
  #records = [];
  #endOffset = 0;
  /** The acknowledged writes to both clusters, in their order. */
  #writes = [];
  /** Runs a round of the copy with `--follow`, which lasts across all other actions. */
  #advance;

  constructor(world) {
    Object.assign(this, world);
    this.topic = `${this.prefix}table`;
    [this.log] = this.source.add(this.topic, []);
    // With this, the source may remove a tombstone between two rounds of a run.
    const configs = { "cleanup.policy": "compact", "delete.retention.ms": "0" };
    this.source.configs.set(this.topic, configs);
  }

  /** Takes one random action. */
  async step(): Promise<void> {
    const { random } = this;
    const key = KEYS[random.below(KEYS.length)];
    const value = random.chance(0.3) ? null : `v${this.trace.length}`;
    const actions = {
      copy: [2, () => this.copy()],
      kill: [2, () => this.copy({ callsMax: random.below(30) })],
      follow: [2, () => this.copy({ follows: true })],
      write: [8, () => this.#writeToSource(key, value)],
      "write to the target": [1, () => this.#writeToTarget(key, value)],
      compact: [3, () => this.#compactSource({ keepsTombstones: true })],
      expire: [1, () => this.#compactSource({ keepsTombstones: false })],
      "start again": [1, () => this.#startAgain()],
    };
    const name = pickAction(random, actions);
    this.trace.push(`${name}: ${key} ${value}`);
    await actions[name][1]();
    // The copy orders the writes of the two clusters by their timestamps.
    await new Promise((resolve) => setTimeout(resolve, 2));
  }

  #writeToSource(key: string, value: string | null): void {
    const offset = this.#endOffset++;
    const batch = storedBatch([{
      ...record(offset, key, value),
      timeMs: Date.now(),
    }]);
    this.#records.push({ key, value, batch });
    this.log.batches.push(batch);
    this.#writes.push({ key, value, isOnSource: true });
  }

  async #writeToTarget(key: string, value: string | null): Promise<void> {
    if (!(await readValues(this.client, this.topic))?.isCopy) return;
    const fields = value === null ? { tombstone: true } : { value };
    await this.client.produce([{ key, ...fields }], { log: this.topic });
    this.#writes.push({ key, value, isOnSource: false });
  }

  /** Compacts the source. Like Kafka, it keeps the last record. */
  #compactSource({ keepsTombstones }): void {
    const all = this.#records;
    this.#records = all.filter((item) =>
      item === all.findLast(({ key }) => key === item.key) &&
      (keepsTombstones || item.value !== null || item === all.at(-1))
    );
    this.log.batches = this.#records.map(({ batch }) => batch);
  }

  /** Follows the remedy for a conflict, which gives up the writes to the target. */
  async #startAgain(): Promise<void> {
    if (await readValues(this.client, this.topic) === undefined) return;
    await this.client.topics.delete(this.topic);
    this.#writes = this.#writes.filter(({ isOnSource }) => isOnSource);
    const report = await this.copy();
    assert.equal(report.exitCode, 0, JSON.stringify(report.problems));
  }

  async #readTarget() {
    const writes = [];
    const decoder = new TextDecoder();
    const options = { log: this.topic, offset: 0 };
    for await (const batch of this.client.consume(options)) {
      for (const cursor = new RecordCursor(batch.records); cursor.next();) {
        const read = (start, end) =>
          decoder.decode(cursor.bytes.subarray(start, end));
        writes.push({
          key: read(cursor.keyStart, cursor.keyEnd),
          value: cursor.isTombstone
            ? null
            : read(cursor.valueStart, cursor.valueEnd),
        });
      }
    }
    return writes;
  }

  /** Runs the copy, and checks its verdict. */
  async copy({ callsMax = Infinity, follows = false } = {}) {
    const selection = this.topic;
    if (follows) this.#advance ??= await startFollowing(this, selection);
    const report = follows
      ? await this.#advance()
      : await runOnce(this, { selection, callsMax });
    this.trace.push(`  exits with ${report?.exitCode}`);
    if (report === undefined) return undefined;
    this.counts[report.exitCode === 0 ? "verdicts" : "refusals"]++;
    if (report.exitCode !== 0) return report;
    assert.deepEqual(toTable(await this.#readTarget()), toTable(this.#writes));
    return report;
  }
}

/** Returns the last value of each of `KEYS`, or null. */
function toTable(writes) {
  return KEYS.map((key) =>
    writes.findLast((it) => it.key === key)?.value ?? null
  );
}

Deno.test("a copy from Kafka gives a verdict only if a compacted topic has its latest values", () =>
  checkSeeds((world) => new CompactedMigration(world)));
