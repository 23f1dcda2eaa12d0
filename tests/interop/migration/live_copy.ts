/**
 * Copies the topics of source.py under running producers, and kills the copy and the
 * target's leader. librdkafka reads the expected values from the source.
 */
import assert from "node:assert/strict";
import { until } from "../../e2e/support/process.ts";
import { killLeader } from "../kafka/disruptions.ts";
import { LineProcess } from "../kafka/load.ts";
import {
  type Clients,
  type ConsumedRecord,
  HANG_TIMEOUT_MS,
  scriptCommand,
} from "./clients.ts";
import type { Migration } from "./migration.ts";

/** The topic settings that have an effect on both sides. */
const SETTINGS = [
  "cleanup.policy",
  "delete.retention.ms",
  "max.compaction.lag.ms",
  "max.message.bytes",
  "message.timestamp.after.max.ms",
  "message.timestamp.before.max.ms",
  "message.timestamp.type",
  "min.compaction.lag.ms",
  "retention.bytes",
  "retention.ms",
];
/** The topic that each side compacts at its own times while it is written. */
const LIVE_STATE = "live-state";
/** The topic of the group "early", which moves during the copy. */
const EARLY_TOPIC = "codecs.by-broker";
const YESTERDAY_MS = Date.now() - 86_400_000;
/** The verdict that lets the producers switch. */
const CAN_SWITCH = "Producers can switch";

/** Fills the source, and asserts that a dry run lists its topics and changes nothing. */
export async function fillAndPreview(migration: Migration): Promise<void> {
  const { source, target } = migration;
  await using fill = startScript(source, "fill", () => {});
  await fill.finish();
  const { topics } = await migration.copy(0, { flags: ["--dry-run"] });
  assert.deepEqual(
    Object.fromEntries(topics.map((it) => [it.name, it.partitions])),
    await source.topics(),
  );
  const large = topics.find(({ name }) => name === "large");
  assert.ok(large.size_bytes > 9_000_000 && large.size_bytes < 9_100_000);
  assert.deepEqual(await target.topics(), { default: 1 });
  assert.deepEqual(await target.groups(), {});
}

/** Asserts that a copy reads the subscriptions of running groups, in both protocols. */
export async function noteSubscriptions(migration: Migration): Promise<void> {
  const topic = "subscribed";
  await migration.source.call("create", { topic });
  for (const protocol of ["classic", "consumer"]) {
    await migration.source.call("join", { group: protocol, topic, protocol });
  }
  const options = { flags: ["--dry-run"], pattern: topic };
  const { problems } = await migration.copy(0, options);
  assert.deepEqual(
    problems.filter(({ message }) => message.includes(`records in ${topic},`))
      .map(({ name }) => name).sort(),
    ["classic", "consumer"],
  );
}

/** Checks that a copy names the settings of a group that it copies, and of no other. */
export async function noteGroupSettings(migration: Migration): Promise<void> {
  const { source } = migration;
  const [topic, name] = ["configured", "consumer.session.timeout.ms"];
  await source.call("create", { topic });
  await source.call("commit", { group: "patient", topic, offset: 0 });
  for (const group of ["patient", "unrelated"]) {
    await source.call("configure_group", { group, name, value: "55000" });
  }
  const options = { flags: ["--dry-run"], pattern: topic };
  const { problems } = await migration.copy(0, options);
  assert.deepEqual(
    problems.filter(({ message }) => message.includes(`: ${name}=55000.`))
      .map(({ name }) => name),
    ["patient"],
  );
}

/** Follows the source through faults and changes, until its producers have stopped. */
export async function copyUnderLoad(migration: Migration): Promise<void> {
  const { source, target, cluster } = migration;
  const untouched = Object.keys(await source.topics())
    .filter((name) => !/^(live|held)/.test(name));
  const original = await describe(source, untouched);
  await using traffic = await Traffic.start(source);
  let copy = migration.follow();
  const untilCopied = (
    what: string,
    condition: () => boolean | Promise<boolean>,
  ) =>
    until(what, () => {
      traffic.assertHealthy();
      copy.assertRunning();
      return condition();
    }, HANG_TIMEOUT_MS);
  const untilProgress = async (event: string) => {
    const value = `commit ${traffic.count + 1}`;
    await untilCopied(
      `"${value}" is copied after ${event}`,
      async () => (await readIfExists(target, "live")).includes(value),
    );
  };
  try {
    await untilCopied(
      "the copy has written a part of the backlog",
      async () => {
        if (!("backlog" in await target.topics())) return false;
        return Object.values(await target.offsets(["backlog"])).some(Boolean);
      },
    );
    await copy.kill();
    copy = migration.follow();
    await untilProgress("the first kill of the copy");
    await moveGroupEarly(migration, untilCopied);

    await source.call("create", { topic: "late", partitions: 2 });
    await source.call("grow", { topic: "live", partitions: 4 });
    await source.call("write", { topic: "late", partition: 1, values: ["a"] });
    await source.call("write", { topic: "live", partition: 3, values: ["b"] });
    await killLeader(cluster.nodes, untilProgress);
    await untilCopied(
      "the new topic and the new partition are copied",
      async () =>
        (await readIfExists(target, "late")).includes("a") &&
        (await target.values("live")).includes("b"),
    );

    // The copy stops before each open transaction, also across its own restart.
    await copy.kill();
    assert.ok(!copy.output.includes(CAN_SWITCH), copy.output);
    const verdict = await migration.copy(3);
    assert.equal(verdict.can_switch, false);
    assert.ok(verdict.pending_topics.includes("held"));
    assert.deepEqual(await target.offsets(["held"]), {
      "held/0": 1,
      "held/1": 1,
    });
    copy = migration.follow();
    await untilProgress("the second kill of the copy");
    await traffic.commitHeld();
    await untilCopied(
      "the commit is copied",
      async () => (await target.values("held")).includes("commit"),
    );
    await source.call("trim", { topic: "live", partition: 2, offset: 2 });
    assert.ok(!copy.output.includes(CAN_SWITCH), copy.output);
    await traffic.finish();
    const ends = await source.offsets(["live", "held", LIVE_STATE]);
    await untilCopied(
      "the copy says that the producers can switch",
      () => copy.lastVerdict.startsWith(CAN_SWITCH),
    );
    assert.deepEqual(await target.offsets(["live", "held", LIVE_STATE]), ends);
    assert.equal(await copy.kill("SIGINT"), 0, copy.output);
  } catch (cause) {
    throw new Error(`The last copy printed:\n${copy.output}`, { cause });
  } finally {
    await copy.kill();
  }
  assert.deepEqual(await describe(source, untouched), original);
}

/** Asserts that both sides have the same topics, records, settings and groups. */
export async function compareSides({ source, target }: Migration) {
  const partitionCounts = await source.topics();
  assert.deepEqual(await target.topics(), { default: 1, ...partitionCounts });
  const topics = Object.keys(partitionCounts);
  const expected = await describe(source, topics);
  const actual = await describe(target, topics);
  for (const [aspect, rows] of Object.entries(expected)) {
    for (const [name, row] of Object.entries(rows)) {
      assert.deepEqual(
        { [`${aspect} of ${name}`]: actual[aspect][name] },
        { [`${aspect} of ${name}`]: row },
      );
    }
  }
  const groups = await source.groups();
  const early = { [`${EARLY_TOPIC}/0`]: { offset: 30, metadata: "" } };
  assert.deepEqual(await target.groups(), { ...groups, early });

  // These hold only if the source has the cases that the test is about.
  const { records, ends } = expected;
  assert.ok(records["compacted/0"].some(({ value }) => value === null));
  assert.ok(records["compacted/0"].length < ends["compacted/0"] / 1.5);
  assert.deepEqual([records["trimmed/2"], ends["trimmed/2"]], [[], 200]);
  assert.deepEqual(
    [records["transactions/2"], ends["transactions/2"]],
    [[], 2],
  );
  assert.deepEqual(
    ["held/0", "held/1"].map((name) => records[name].map((it) => it.offset)),
    [[0, 1, 2], [0, 2]],
  );
  assert.ok(Object.keys(groups).length >= 6, JSON.stringify(groups));
}

/** Moves the remaining clients, and asserts that they continue where they were. */
export async function switchClients(migration: Migration): Promise<void> {
  const { source, target } = migration;
  const verdict = await migration.copy(0);
  assert.equal(verdict.can_switch, true);
  const stable = Object.keys(await source.topics())
    .filter((name) => name !== LIVE_STATE);
  assert.deepEqual(
    Object.fromEntries(
      verdict.partitions.filter(({ topic }) => stable.includes(topic))
        .map((it) => [`${it.topic}/${it.partition}`, it.target_count]),
    ),
    Object.fromEntries(
      Object.entries(await source.read(...stable))
        .map(([name, records]) => [name, records.length]),
    ),
  );

  const group = { group: "new-protocol", topic: EARLY_TOPIC, count: 5 };
  assert.deepEqual(
    await target.call("consume", { ...group, protocol: "consumer" }),
    (await source.values(EARLY_TOPIC)).slice(30, 35),
  );

  // A record's age counts from its timestamp on the source, not from the copy.
  await migration.cluster.nodes.run(
    ...["topics", "set", "aging", "--retention-age", "1h", "--yes"],
  );
  await migration.cluster.nodes.run("topics", "release", "aging", "--yes");
  await until(
    "retention deletes the records that are three days old",
    async () => (await target.offsets(["aging"], "earliest"))["aging/0"] === 10,
    HANG_TIMEOUT_MS,
  );

  // These partitions end without a record: with a marker, and by a trim.
  const topics = ["transactions", "trimmed"];
  const ends = await source.offsets(topics);
  for (const topic of topics) {
    const write = { topic, partition: 2, values: ["new"], outcome: "commit" };
    await target.call("write", write);
    const records = (await target.read(topic))[`${topic}/2`];
    assert.deepEqual(
      records.map(({ offset, value }) => [offset, value]),
      [[ends[`${topic}/2`], "new"]],
    );
  }
}

/** Damages three topics, and asserts that the copy reports them and copies a fourth. */
export async function reportConflicts(migration: Migration): Promise<void> {
  const { source, target } = migration;
  const values = ["x", "y", "z"];
  const damaged = ["late", "old", "trimmed"];
  const before = await target.read(...damaged);
  // The previous step has made this topic differ.
  for (const side of [source, target]) {
    await side.call("delete", { topics: ["aging"] });
  }
  // The topic is created again, and grows beyond its former end.
  await source.call("delete", { topics: ["late"] });
  await source.call("create", { topic: "late", partitions: 2 });
  await source.call("write", { topic: "late", partition: 1, values });
  // Records are deleted before they are copied, while a group on the target waits for them.
  const { "old/0": end } = await source.offsets(["old"]);
  await target.call("commit", { group: "waiting", topic: "old", offset: end });
  await source.call("write", { topic: "old", values });
  await source.call("trim", { topic: "old", partition: 0, offset: end + 1 });
  // A producer has stayed on the source, while another writes to the target.
  await source.call("write", { topic: "trimmed", partition: 2, values });
  await source.call("write", { topic: "empty", values });

  const { problems } = await migration.copy(1);
  assert.deepEqual(
    problems.filter((it) => it.is_blocking).map(({ name }) => name).sort(),
    damaged,
    JSON.stringify(problems),
  );
  assert.deepEqual(await target.read(...damaged), before);
  assert.deepEqual(await target.values("empty"), values);
}

/**
 * Moves the group "early", which continues at its offset. Later commits on the source,
 * behind and ahead of it, must not replace what it commits on the target.
 */
async function moveGroupEarly(
  { source, target }: Migration,
  untilCopied: (what: string, condition: () => Promise<boolean>) => unknown,
): Promise<void> {
  const topic = EARLY_TOPIC;
  const getOffset = (group: string) =>
    target.call("committed", { group, topic });
  await untilCopied(
    "the group is copied",
    async () => await getOffset("early") === 10,
  );
  assert.deepEqual(
    await target.call("consume", { group: "early", topic, count: 20 }),
    (await source.values(topic)).slice(10, 30),
  );
  for (const offset of [15, 50, 10]) {
    await source.call("commit", { group: "early", topic, offset });
    // The copy of this group shows that the copy has seen the commit above.
    await source.call("commit", { group: "witness", topic, offset });
    await untilCopied(
      `the commit of ${offset} is copied`,
      async () => await getOffset("witness") === offset,
    );
    assert.equal(await getOffset("early"), 30);
  }
}

/** Returns all that clients can see of some topics, by aspect and then by name. */
async function describe(clients: Clients, topics: readonly string[]) {
  const records = await clients.read(...topics);
  const state = `${LIVE_STATE}/0`;
  if (state in records) records[state] = listLatestByKey(records[state]);
  const configs = Object.entries(await clients.call("configs", { topics }));
  // In other topics, Kafka can find a marker or an aborted record.
  const timed = ["old", "aging", "append-time"];
  return {
    records,
    starts: await clients.offsets(topics, "earliest"),
    ends: await clients.offsets(topics),
    "offsets at an old time": await clients.offsets(timed, 10 ** 12),
    "offsets at a recent time": await clients.offsets(timed, YESTERDAY_MS),
    settings: Object.fromEntries(configs.map(([topic, all]) => [
      topic,
      Object.fromEntries(
        SETTINGS.filter((name) =>
          // Retention has no effect on a topic that is only compacted.
          !name.startsWith("retention.") || all["cleanup.policy"] !== "compact"
        ).map((name) => [name, all[name]]),
      ),
    ])),
  };
}

function listLatestByKey(records: ConsumedRecord[]): ConsumedRecord[] {
  const latest = new Map(records.map((record) => [record.key, record]));
  return records.filter((record) => latest.get(record.key) === record);
}

async function readIfExists(clients: Clients, topic: string) {
  return topic in await clients.topics() ? await clients.values(topic) : [];
}

function startScript(
  { settings }: Clients,
  command: string,
  onLine: (words: string[]) => void,
): LineProcess {
  const json = JSON.stringify(settings);
  const commandLine = scriptCommand("source.py", command, json);
  return new LineProcess(`source.py ${command}`, commandLine, onLine);
}

/** The running producers and the consumer of source.py. */
class Traffic implements AsyncDisposable {
  /** The number of rounds that the producers have written. */
  count = 0;
  readonly #process: LineProcess;

  /** Starts the clients, and waits until they have written. */
  static async start(source: Clients): Promise<Traffic> {
    const traffic = new Traffic(source);
    await until("the producers write", () => {
      traffic.assertHealthy();
      return traffic.count > 2;
    }, HANG_TIMEOUT_MS);
    return traffic;
  }

  private constructor(source: Clients) {
    this.#process = startScript(source, "traffic", () => this.count++);
  }

  assertHealthy(): void {
    this.#process.assertHealthy();
  }

  /** Commits the first of the open transactions. */
  commitHeld(): Promise<void> {
    return this.#process.send("commit");
  }

  /** Stops the clients after their current round, and aborts the second transaction. */
  finish(): Promise<void> {
    return this.#process.finish();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#process.kill();
  }
}
