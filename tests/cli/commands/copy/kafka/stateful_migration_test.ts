/**
 * Generates the migration of a Kafka Streams application that counts its input. Its state is
 * in a compacted changelog, so it is correct if its count equals its offset. That must hold
 * on the target after every verdict that lets it move.
 */
import assert from "node:assert/strict";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../../net/protocol/kafka/messages/offsets.ts";
import { GroupClient } from "../../../../net/gateway/kafka/support/group_client.ts";
import { record, storedBatch } from "../../../../support/kafka_source.ts";
import { runOnce, startFollowing } from "./migration_runs.ts";
import { checkSeeds, pickAction } from "./migration_seeds.ts";
import { readValues } from "./migration_world.ts";
import { ModelSource } from "./model_source.ts";

/** The metadata with which Kafka Streams commits an offset. */
const STREAMS_METADATA = "AgAAAZRk3p8A";

/** One application, its input and its changelog. */
class StatefulMigration {
  readonly source = new ModelSource();
  readonly trace: string[] = [];
  readonly #logs = new Map();
  /** Runs a round of the copy with `--follow`, which lasts across all other actions. */
  #advance;
  /** Whether it has run on a wrong state, which no verdict had allowed. No copy can see that later. */
  #hasRunWrongly = false;

  constructor(world) {
    Object.assign(this, world);
    this.group = `${this.prefix}app`;
    this.input = `${this.prefix}input`;
    this.changelog = `${this.group}-counts-changelog`;
    for (const topic of [this.input, this.changelog]) {
      this.#logs.set(topic, this.source.add(topic, [])[0]);
    }
    this.source.configs.set(this.changelog, { "cleanup.policy": "compact" });
    this.source.groups.set(this.group, new Map([[`${this.input}/0`, 0]]));
    this.source.metadata.set(this.group, STREAMS_METADATA);
    this.#produceToSource(3);
    this.#runOnSource(2);
  }

  /** Takes one random action. */
  async step(): Promise<void> {
    const { random, source, client } = this;
    const count = 1 + random.below(4);
    const topic = random.chance(0.5) ? this.input : this.changelog;
    const actions = {
      copy: [3, () => this.copy()],
      "copy one topic": [3, () => this.copy({ selection: topic })],
      kill: [2, () => this.copy({ callsMax: random.below(40) })],
      follow: [2, () => this.copy({ follows: true })],
      produce: [4, () => this.#produceToSource(count)],
      "produce to the target": [0.5, () => this.#produceToTarget()],
      "run on the source": [3, () => this.#runOnSource(count)],
      "let its sessions expire": [4, () => source.groupState = "Empty"],
      "run on the target": [2, () => this.#runOnTarget(count)],
      "compact the source": [1, () => this.#compactSource()],
      "delete a topic": [1, () => this.#deleteTopic(topic)],
      "delete the group": [
        0.5,
        () => client.groups.delete({ prefix: this.prefix }),
      ],
      "start again": [1, () => this.#startAgain()],
    };
    const name = pickAction(random, actions);
    this.trace.push(`${name}: ${topic} ${count}`);
    await actions[name][1]();
  }

  #append(topic: string, value: string): void {
    const log = this.#logs.get(topic);
    const timeMs = Date.now();
    log.batches.push(
      storedBatch([{ ...record(log.endOffset, "k", value), timeMs }]),
    );
  }

  #produceToSource(count: number): void {
    while (count-- > 0) this.#append(this.input, crypto.randomUUID());
  }

  async #produceToTarget(): Promise<void> {
    if (await readValues(this.client, this.input) === undefined) return;
    await this.client.produce(["own"], { log: this.input });
  }

  #runOnSource(count: number): void {
    const offsets = this.source.groups.get(this.group);
    const key = `${this.input}/0`;
    const { endOffset } = this.#logs.get(this.input);
    const end = Math.min(offsets.get(key) + count, endOffset);
    for (let offset = offsets.get(key) + 1; offset <= end; offset++) {
      this.#append(this.changelog, `${offset}`);
    }
    offsets.set(key, end);
    this.source.groupState = "Stable";
  }

  #compactSource(): void {
    const { batches } = this.#logs.get(this.changelog);
    batches.splice(0, batches.length - 1);
  }

  /** Restores the state from the changelog, counts some input, and commits. */
  async #runOnTarget(count: number): Promise<void> {
    const { client, kafka, group: groupId, input, changelog } = this;
    const state = await this.#readTarget();
    if (state === undefined) return;
    this.#hasRunWrongly ||= state.count !== state.offset;
    const member = new GroupClient(kafka, groupId);
    const claim = await member.join(input);
    const end = Math.min(state.offset + count, state.inputEnd);
    for (let done = 1; done <= end - state.offset; done++) {
      const value = `${state.count + done}`;
      await client.produce([{ key: "k", value }], { log: changelog });
    }
    if (end > state.offset) {
      const partitions = [{ partitionIndex: 0, committedOffset: end }];
      const topics = [{ name: input, partitions }];
      await kafka.request(OFFSET_COMMIT, 8, { groupId, ...claim, topics });
    }
    await member.leave(claim);
    this.trace.push(`  from ${JSON.stringify(state)} to ${end}`);
  }

  async #deleteTopic(topic: string): Promise<void> {
    if (await readValues(this.client, topic) === undefined) return;
    await this.client.topics.delete(topic);
  }

  /** Follows the remedy for an application that has run on both clusters. */
  async #startAgain(): Promise<void> {
    this.source.groupState = "Empty";
    this.#hasRunWrongly = false;
    await this.client.groups.delete({ prefix: this.prefix });
    await this.#deleteTopic(this.changelog);
    await this.#deleteTopic(this.input);
    const report = await this.copy();
    assert.equal(report.exitCode, 0, JSON.stringify(report.problems));
  }

  /** Returns what the application finds on the target, or undefined if a topic is not copied. */
  async #readTarget() {
    const inputs = await readValues(this.client, this.input);
    const counts = await readValues(this.client, this.changelog);
    if (!inputs?.isCopy || !counts?.isCopy) return undefined;
    const { topics } = await this.kafka.request(OFFSET_FETCH, 7, {
      groupId: this.group,
      topics: [{ name: this.input, partitionIndexes: [0] }],
    });
    return {
      offset: Math.max(0, topics[0].partitions[0].committedOffset),
      count: Number([...counts.values.values()].at(-1) ?? 0),
      inputEnd: inputs.end,
    };
  }

  /** Runs the copy, and checks its verdict. */
  async copy(
    { selection = `${this.prefix}*`, callsMax = Infinity, follows = false } =
      {},
  ) {
    if (follows) this.#advance ??= await startFollowing(this, selection);
    const report = follows
      ? await this.#advance()
      : await runOnce(this, { selection, callsMax });
    const state = await this.#readTarget();
    this.trace.push(
      `  exits with ${report?.exitCode}: ${JSON.stringify(state)}`,
    );
    if (report === undefined) return undefined;
    this.counts[report.exitCode === 0 ? "verdicts" : "refusals"]++;
    if (report.exitCode === 0 && state !== undefined && !this.#hasRunWrongly) {
      assert.equal(state.count, state.offset, JSON.stringify(report.problems));
    }
    return report;
  }
}

Deno.test("a copy from Kafka gives a verdict only if an application's state matches its offsets", () =>
  checkSeeds((world) => new StatefulMigration(world)));
