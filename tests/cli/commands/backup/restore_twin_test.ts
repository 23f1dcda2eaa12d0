/**
 * Checks that a restore is invisible to the users of a queue. Two topics receive the same
 * random operations, and only one of them is repeatedly replaced by its restored copy.
 * The operations omit key order and the erasure of errors, and a run has only trims or one
 * kind of reset, because a copy may differ in the other cases (disaster_recovery.md).
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { SeededRandom } from "../../../sim/world/random.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import { TestCluster } from "../../support/cluster.ts";

const IDS = ["a", "b", "c", "d", "e", "f"];
const ENDINGS = ["done", "canceled", "resolved"];
const SEED_COUNT = 3;
const STEP_COUNT = 40;

/** An operation on a topic. It returns what its caller observes. */
type Operation = (cluster: TestCluster, topic: string) => Promise<unknown>;

async function run(cluster: TestCluster, line: string): Promise<void> {
  const { code, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, `${line}: ${err}`);
}

/** Returns the operation that runs a command, with TOPIC replaced. */
function command(line: string): [string, Operation] {
  return [line, async (cluster, topic) => {
    const { code } = await cluster.run(line.replace("TOPIC", topic).split(" "));
    return code;
  }];
}

/** Returns the state of every job. */
async function observe({ client }: TestCluster, topic: string) {
  const jobs = [];
  for (const id of IDS) {
    const job = await client.queue(topic).get(id);
    // Only this call distinguishes a resolved job from a dead one.
    const { state } = job?.state === "dead"
      ? await client.queues.job({ log: topic, queue: "workers", id })
      : job ?? {};
    const { result, error } = job ?? {};
    // A copy omits the failures and corrections of the jobs that a reset has skipped.
    const { attempts, data } = state === "canceled" ? {} : job ?? {};
    jobs.push({ id, state, data, result, error, attempts });
  }
  return jobs;
}

/** Runs the jobs that are ready, and returns their IDs and data. */
async function work(cluster: TestCluster, topic: string, failing: string[]) {
  const runs = [];
  const worker = cluster.client.queue(topic).work(({ id, data }) => {
    runs.push(`${id}=${data}`);
    if (failing.includes(id)) throw new Error(`${data} was rejected`);
    return id < "d" ? `result of ${data}` : undefined;
  });
  const isBusy = ({ state }) => state === "ready" || state === "running";
  do await sleep(10); while ((await observe(cluster, topic)).some(isBusy));
  await worker.close();
  return runs.sort();
}

function chooseOperation(
  random: SeededRandom,
  { step, move }: { step: number; move: string },
): [string, Operation] {
  const index = random.below(IDS.length);
  const job = `--topic TOPIC --id ${IDS[index]} --yes`;
  const kind = random.below(21);
  if (kind < 6) {
    const options = {
      id: IDS[index],
      key: index % 4,
      ...random.chance(0.3) && { delayMs: 1e9 },
      ...random.chance(0.3) && { replace: true },
    };
    return [
      `add v${step} ${JSON.stringify(options)}`,
      (cluster, topic) =>
        cluster.client.queue(topic).tryAdd(`v${step}`, options)
          .catch(({ code }) => code),
    ];
  }
  if (kind < 10) {
    const failing = IDS.filter(() => random.chance(0.75));
    return [
      `work, failing ${failing}`,
      (it, topic) => work(it, topic, failing),
    ];
  }
  if (kind < 12) return command(`queues retry ${job} --yes`);
  if (kind < 15) return command(`queues retry ${job} --value "v${step}"`);
  if (kind < 16) return command(`queues discard ${job} --yes`);
  if (kind < 17) return command(`queues discard ${job} --dead --yes`);
  if (kind < 18) return command(`queues discard ${job} --drop --yes`);
  if (kind < 19) {
    // Only the original still lists a dead job that was replaced, and reports it as skipped.
    const [line, retry] = command(
      "queues retry --topic TOPIC --all dead --yes",
    );
    return [line, async (cluster, topic) => void await retry(cluster, topic)];
  }
  if (move === "trim") {
    const before = random.chance(0.5) ? "latest" : "2 -p 0";
    return command(`topics trim TOPIC --before ${before} --yes`);
  }
  return command(
    `groups reset workers --kind queue --topic TOPIC --to ${move} --yes`,
  );
}

/** Restores a topic in one of the ways that operators use, and returns the name of the copy. */
async function restore(
  cluster: TestCluster,
  topic: string,
  { way, step }: { way: number; step: number },
): Promise<string> {
  const file = `${cluster.directory}/backup${step}`;
  await run(cluster, `backup take ${file}`);
  const letters = (await Array.fromAsync(cluster.client.logs.list()))
    .some(({ name }) => name === `${topic}.dead`);
  const name = way % 2 === 0 ? topic : `copy${step}`;
  const copiesLetters = letters && way >= 2;
  if (name === topic) {
    await run(cluster, `topics delete ${topic} --yes`);
    if (copiesLetters) await run(cluster, `topics delete ${topic}.dead --yes`);
  }
  const topics = `${topic}=${name}` +
    (copiesLetters ? `,${topic}.dead=${name}.dead` : "");
  await run(cluster, `backup restore ${file} --topic ${topics}`);
  return name;
}

/** Reports whether a copy only knows less about a job that has ended, as without its record. */
function hasForgotten(copy, job): boolean {
  return ENDINGS.includes(job.state) &&
    Object.keys(job).every((key) => [undefined, job[key]].includes(copy[key]));
}

async function compareTwins(seed: number): Promise<void> {
  const random = new SeededRandom(seed);
  await using cluster = await TestCluster.start();
  const partitions = random.chance(0.5) ? 1 : 2;
  const settings = `--max-attempts ${1 + random.below(2)} --retry-after 1h`;
  const move = ["trim", "earliest", "latest"][seed % 3];
  for (const topic of ["original", "twin"]) {
    await run(cluster, `topics create ${topic} --partitions ${partitions}`);
    await run(cluster, `queues set ${topic} ${settings}`);
  }
  const history = [`${partitions} partitions, ${settings}`];
  let twin = "twin";
  // The IDs whose latest job has succeeded, according to its handler.
  const succeeded = new Set();
  for (let step = 0; step < STEP_COUNT; step++) {
    if (random.chance(0.25)) {
      const way = random.below(4);
      history.push(`restore ${way}`);
      twin = await restore(cluster, twin, { way, step });
    } else {
      const [name, operation] = chooseOperation(random, { step, move });
      if (name.includes("--to latest") && history.includes(name)) continue;
      history.push(name);
      const actual = await operation(cluster, twin);
      const expected = await operation(cluster, "original");
      assertSame(actual, expected);
      if (expected?.added) succeeded.delete(expected.id);
      const [, failing] = /^work, failing (.*)/.exec(name) ?? [];
      for (const [id] of failing === undefined ? [] : expected) {
        if (!failing.includes(id)) succeeded.add(id);
      }
    }
    // A queue cancels replaced jobs and writes dead letters in the background.
    await sleep(60);
    const restored = await observe(cluster, twin);
    const original = (await observe(cluster, "original")).map((job, index) =>
      move !== "earliest" && hasForgotten(restored[index], job)
        ? restored[index]
        : job
    );
    assertSame(restored, original);
    const done = restored.filter(({ state }) => state === "done");
    assertSame(done, done.filter(({ id }) => succeeded.has(id)));
  }

  function assertSame(actual: unknown, expected: unknown): void {
    const [restored, original] = [actual, expected].map((it) =>
      [it].flat().map((item) => JSON.stringify(item))
    );
    const only = (a, b) => a.filter((item) => !b.includes(item));
    assert.deepEqual(
      restored,
      original,
      `seed ${seed}: restored ${only(restored, original)}, original ${
        only(original, restored)
      }, after:\n${history.join("\n")}\n${REPLAY_HINT}`,
    );
  }
}

Deno.test("a restored queue behaves like its original", async (t) => {
  for (let seed = SEED; seed < SEED + SEED_COUNT; seed++) {
    await t.step(`seed ${seed}`, () => compareTwins(seed));
  }
});
