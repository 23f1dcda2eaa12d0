/**
 * Generates the actions of an operator who moves from Kafka, in any order, and checks them
 * as the applications would: after exit code 0 no group skips a record, and no run lets a
 * record or a setting of the target vanish without consent.
 */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../../../core/timing/time.ts";
import { runOnce, startFollowing } from "./migration_runs.ts";
import { checkSeeds, pickAction } from "./migration_seeds.ts";
import { Partition, SHORT_RETENTION } from "./migration_world.ts";
import { ModelSource } from "./model_source.ts";

const LONG_RETENTIONS = ["-1", `${30 * DAY_MS}`];

/** A migration of two topics and two groups. */
class Migration {
  readonly source = new ModelSource();
  readonly trace: string[] = [];
  readonly partitions: Partition[] = [];
  readonly topics: string[];
  readonly groups: string[];
  /** The topics whose producers may switch, as the last verdict about them has said. */
  readonly switched = new Set<string>();
  /** The topics whose producers write to the target. */
  readonly moved = new Set<string>();
  /** The topics whose consumers run on the target, as "GROUP TOPIC". */
  readonly movedReaders = new Set<string>();
  /** The blocking problems of the last complete run. */
  problems = [];
  /** Runs a round of the copy with `--follow`, which lasts across all other actions. */
  #advance;

  constructor(
    readonly client,
    readonly kafka,
    readonly random,
    readonly prefix,
    readonly counts,
  ) {
    this.topics = ["a", "b"].map((name) => `${prefix}${name}`);
    this.groups = ["g", "h"].map((name) => `${prefix}${name}`);
    for (const group of this.groups) this.source.groups.set(group, new Map());
    if (random.chance(0.4)) this.source.futureGroups.add(this.groups[1]);
    for (const topic of this.topics) {
      const logs = this.source.add(
        topic,
        ...random.chance(0.3) ? [[], []] : [[]],
      );
      for (const [index, log] of logs.entries()) {
        this.#addPartition(new Partition(this, topic, index, log));
      }
      this.#configureSource(topic);
    }
  }

  #addPartition(partition: Partition): void {
    const { random } = this;
    partition.writeToSource(random.below(4), { isOld: true });
    partition.writeToSource(random.below(6));
    this.partitions.push(partition);
    for (const group of this.groups) {
      this.source.groups.get(group).set(partition.key, 0);
      partition.consumeSource(group, random.below(6));
    }
  }

  /** The groups that exist on the source. */
  get #startedGroups(): string[] {
    return this.groups.filter((name) => !this.source.futureGroups.has(name));
  }

  #pick(items) {
    return items[this.random.below(items.length)];
  }

  #listPartitions(topic: string): Partition[] {
    return this.partitions.filter((partition) => partition.topic === topic);
  }

  /** Takes one random action. */
  async step(): Promise<void> {
    const { random } = this;
    const partition = this.#pick(this.partitions);
    const { topic } = partition;
    const group = this.#pick(this.#startedGroups);
    // Some counts exceed the tail that the copy compares.
    const count = random.chance(0.1) ? 40 : 1 + random.below(5);
    const actions = {
      copy: [5, () => this.copy({ selection: this.#pick([topic, undefined]) })],
      kill: [2, () => this.copy({ callsMax: random.below(40) })],
      follow: [3, () => this.copy({ follows: true })],
      consent: [
        1,
        () =>
          this.copy({
            include: this.#pick([
              ["deletions"],
              ["settings"],
              ["deletions", "settings"],
            ]),
          }),
      ],
      produce: [
        4,
        () =>
          this.moved.has(topic)
            ? partition.writeToTarget(count)
            : partition.writeToSource(count),
      ],
      consume: [
        4,
        () =>
          this.movedReaders.has(`${group} ${topic}`)
            ? this.#consumeTarget(partition, group, count)
            : partition.consumeSource(group, count),
      ],
      "start a group": [2, () => this.#startFutureGroup(partition, count)],
      "move a group": [2, () => this.movedReaders.add(`${group} ${topic}`)],
      "move a topic": [
        1,
        () => this.switched.has(topic) && this.moved.add(topic),
      ],
      "try a consumer": [3, () => this.#consumeTarget(partition, group, count)],
      "try a producer": [1, () => partition.writeToTarget(count)],
      "write late": [0.5, () => partition.writeToSource(count)],
      "write unreplicated": [
        0.5,
        () => partition.log.unreplicatedCount += count,
      ],
      "purge the source": [
        3,
        () => partition.purgeSource(partition.values.length - random.below(4)),
      ],
      "truncate the source": [0.5, () => {
        partition.truncateSource(1 + random.below(3));
        partition.writeToSource(this.#pick([0, count, 40]));
      }],
      "purge the target": [0.5, () => this.#purgeTarget(partition)],
      "configure the source": [1, () => this.#configureSource(topic)],
      "configure the target": [1, () => this.#configureTarget(topic)],
      "follow a remedy": [3, () => this.followRemedy()],
    };
    const name = pickAction(random, actions);
    this.trace.push(`${name}: ${partition.key} ${group} ${count}`);
    await actions[name][1]();
  }

  async #consumeTarget(partition: Partition, group: string, count: number) {
    const position = this.source.groups.get(group).get(partition.key);
    const isLost = !partition.readers.has(group) &&
      position < partition.log.startOffset;
    // A group whose records Kafka has deleted would skip to the end there too.
    if (isLost) partition.consumeSource(group, 0);
    await partition.consumeTarget(group, count);
  }

  /** Lets a group appear on the source. Its consumer may try the target before the next copy. */
  async #startFutureGroup(partition: Partition, count: number): Promise<void> {
    const [group] = this.source.futureGroups;
    if (group === undefined || await partition.readTarget() === undefined) {
      return;
    }
    this.source.futureGroups.clear();
    if (this.random.chance(0.7)) {
      await this.#consumeTarget(partition, group, count);
    }
  }

  #configureSource(topic: string): void {
    const value = this.#pick([SHORT_RETENTION, ...LONG_RETENTIONS]);
    this.source.configs.set(topic, { "retention.ms": value });
  }

  async #configureTarget(topic: string): Promise<void> {
    if (await this.#readRetention(topic) === undefined) return;
    const configs = { "retention.ms": this.#pick(LONG_RETENTIONS) };
    await this.client.topics.set(topic, { configs });
  }

  async #readRetention(topic: string): Promise<string | undefined> {
    const info = await this.client.topics.describe(topic).catch((error) => {
      if (error.code !== "not_found") throw error;
    });
    return info?.configs["retention.ms"];
  }

  async #purgeTarget(partition: Partition): Promise<void> {
    const target = await partition.readTarget();
    if (target === undefined) return;
    await this.#trim(partition, this.random.below(target.end + 1));
  }

  /** Trims the target with consent. A group that it overtakes may then skip to the end. */
  async #trim(partition: Partition, before: number): Promise<void> {
    await this.client.trim({ log: partition.logName, before });
    partition.purgedOffset = Math.max(partition.purgedOffset, before);
  }

  /** Does what the first problem of a run advises. */
  async followRemedy(): Promise<void> {
    await this.copy();
    const [{ name, message } = { message: "" }] = this.problems;
    this.trace.push(`  remedy: ${message}`);
    if (message.includes("with `--include deletions`")) {
      return await this.copy({ include: ["deletions"] });
    }
    if (message.includes("before its offsets were copied")) {
      this.counts.resets++;
      const pattern = /reset (\S+) --topic (\S+) --partition (\d+) --to (\d+)/g;
      for (const [, group, topic, index, offset] of message.matchAll(pattern)) {
        await this.#listPartitions(topic)[index].commit(group, +offset);
      }
    }
    if (!message.includes("`proglog topics delete TOPIC`")) return;
    this.counts.remedies++;
    await this.client.topics.delete(name);
    for (const state of [this.switched, this.moved]) state.delete(name);
    const readers = [];
    for (const partition of this.#listPartitions(name)) {
      readers.push(
        ...[...partition.readers].map((it) => `${it} ${partition.index}`),
      );
      this.#acceptSourceLoss(partition);
      partition.hasLeadingGap = false;
      // The remedy restores the position of a reader that a purge has overtaken.
      if (partition.readers.size === 0) partition.purgedOffset = 0;
      partition.readers.clear();
    }
    const resets = [
      ...message.matchAll(
        /reset (\S+) --topic \S+ --partition (\d+) --to (\d+|earliest)/g,
      ),
    ];
    if (resets.length > 0 || !/positions of its readers/.test(message)) {
      const named = resets.map(([, group, index]) => `${group} ${index}`);
      const omitted = readers.filter((reader) => !named.includes(reader));
      assert.deepEqual(omitted, [], message);
    }
    await this.copy({ selection: name });
    for (const [, group, index, offset] of resets) {
      const partition = this.#listPartitions(name)[index];
      const { start } = await partition.readTarget();
      await partition.commit(group, offset === "earliest" ? start : +offset);
    }
  }

  /** Records that the operator has given up the records that the source has deleted. */
  #acceptSourceLoss(partition: Partition): void {
    const lost = partition.values.slice(0, partition.log.startOffset);
    for (const group of this.groups) partition.markSeen(group, lost);
  }

  /** Runs a dry run and then the copy, and checks both. */
  async copy(
    {
      selection = `${this.prefix}*`,
      include = [],
      callsMax = Infinity,
      follows = false,
    } = {},
  ) {
    const before = await this.#readTarget();
    for (const [index, partition] of this.partitions.entries()) {
      // No copy can bring what the source has deleted before the first one began.
      if (before.logs[index]?.isCopy === false) {
        this.#acceptSourceLoss(partition);
      }
    }
    const plan = await runOnce(this, { selection, include, dryRun: true });
    assert.deepEqual(
      await this.#readTarget(),
      before,
      "a dry run has changed the target",
    );
    const report = follows
      ? await this.#follow()
      : await runOnce(this, { selection, include, callsMax });
    if (report === undefined) this.counts.kills++;
    const selected = this.topics.filter((name) =>
      selection.endsWith("*") || name === selection
    );
    this.trace.push(`  ${selection} ${include} exits with ${report?.exitCode}`);
    await this.#assertNothingVanished(before, { include, plan });
    if (include.includes("deletions")) {
      for (const partition of this.partitions) {
        this.#acceptSourceLoss(partition);
      }
    }
    if (report === undefined) return;
    this.problems = report.problems.filter(({ isBlocking }) => isBlocking);
    this.counts[report.exitCode === 0 ? "verdicts" : "refusals"]++;
    if (report.exitCode !== 0) return;
    for (const topic of selected) this.switched.add(topic);
    for (
      const partition of selected.flatMap((it) => this.#listPartitions(it))
    ) {
      assert.equal(partition.log.unreplicatedCount, 0, "records are missing");
      for (const group of this.#startedGroups) {
        assert.ok(
          await partition.fetchOffset(group) >= 0,
          `${group} has no offset`,
        );
        // A purge of the target is the operator's consent only for groups that run there.
        const isPurged = partition.purgedOffset > 0 &&
          partition.readers.has(group);
        if (!isPurged) await partition.assertNoSkip(group);
      }
    }
  }

  async #follow() {
    this.#advance ??= await startFollowing(this, `${this.prefix}*`);
    return await this.#advance();
  }

  async #readTarget() {
    return {
      logs: await Promise.all(this.partitions.map((it) => it.readTarget())),
      retentions: await Promise.all(
        this.topics.map((it) => this.#readRetention(it)),
      ),
    };
  }

  async #assertNothingVanished(before, { include, plan }): Promise<void> {
    const after = await this.#readTarget();
    const assertForeseen = (topic, pattern) =>
      assert.ok(
        plan.problems.some(({ name, message }) =>
          name === topic && pattern.test(message)
        ),
        `the dry run lacks ${pattern} for ${topic}: ${
          JSON.stringify(plan.problems)
        }`,
      );
    for (const [index, topic] of this.topics.entries()) {
      const retention = before.retentions[index];
      if (retention === undefined || retention === after.retentions[index]) {
        continue;
      }
      assert.ok(
        !this.switched.has(topic) || include.includes("settings"),
        "a setting was overwritten",
      );
      assertForeseen(topic, /will change retention.ms/);
    }
    for (const [index, partition] of this.partitions.entries()) {
      const { topic, key, log: { startOffset }, oldCount } = partition;
      const now = after.logs[index];
      const retention = after.retentions[this.topics.indexOf(topic)];
      partition.observeStart(now);
      const expires = retention === SHORT_RETENTION &&
        now?.isPaused === false && !partition.hasLeadingGap;
      for (const [offset, value] of before.logs[index]?.values ?? []) {
        if (
          now.values.get(offset) === value || (expires && offset < oldCount)
        ) continue;
        assert.ok(
          offset < startOffset &&
            value.startsWith("source"),
          `${key} lost ${value}`,
        );
        assert.ok(
          !this.switched.has(topic) || include.includes("deletions"),
          `${key} lost ${value} after the verdict`,
        );
        for (const group of this.#startedGroups) {
          const position = await partition.fetchOffset(group);
          const hasRun = this.partitions.some((it) => it.readers.has(group));
          const mayLose = include.includes("deletions") && !hasRun;
          assert.ok(
            mayLose || offset < position,
            `${key} lost ${value} before ${group} read it`,
          );
        }
        assertForeseen(topic, /will delete/);
      }
      const hadOld = now &&
        Math.max(before.logs[index]?.start ?? 0, startOffset) < oldCount &&
        oldCount <= now.end;
      const hasOld = [...now?.values ?? []].some(([offset, value]) =>
        offset < oldCount && value.startsWith("source")
      );
      if (!expires || !(hadOld || hasOld)) continue;
      if (hasOld) {
        assert.ok(
          include.includes("deletions"),
          `${key} expires without consent`,
        );
        assertForeseen(topic, /will delete/);
      }
      // The agent's retention would do the same at a time that no seed determines.
      await this.#trim(partition, Math.min(oldCount, now.end));
    }
  }
}

Deno.test("a copy from Kafka keeps records and positions, whatever its operator does", () =>
  checkSeeds(
    ({ client, kafka, random, prefix, counts }) =>
      new Migration(client, kafka, random, prefix, counts),
    { kills: 0, remedies: 0, resets: 0 },
  ));
