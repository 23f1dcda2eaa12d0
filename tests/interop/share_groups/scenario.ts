// deno-lint-ignore-file no-console
/** Runs the share consumers of a client through the kill of a member and of nodes. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { until } from "../../e2e/support/process.ts";
import type { KafkaCluster } from "../kafka/cluster.ts";
import type { ProgressWait } from "../kafka/disruptions.ts";
import { startAtEarliest } from "./group_settings.ts";
import { GROUPS, History } from "./workers.ts";

/** The logs of the topic, by partition. */
const LOGS = ["jobs", "jobs/1"];
/** The values of a batch that the group "explicit" does not simply accept. */
const MIXED_BATCH = "a reject b release-once c release-always d renew e f"
  .split(" ");
const PLAIN_BATCH = [..."abcdefghij"];
/** The number of undelivered records to keep, so that a pause is never the producer's. */
const BACKLOG_RECORDS = 400;
const REFILL_INTERVAL_MS = 100;
/** The number of confirmations that count as progress. It exceeds what clients buffer. */
const PROGRESS_RECORDS = 50;
/** Kafka's default of `share.delivery.count.limit`. */
const DELIVERIES_MAX = 5;

/** Options for `runShareFailover()`. */
export interface ShareFailoverOptions {
  /** The command line of a worker, as workers.ts describes it. */
  readonly commandLine: readonly string[];
  readonly disrupt: (nodes: Cluster, wait: ProgressWait) => Promise<void>;
}

/**
 * Kills one of two workers while it holds records, and then disrupts the cluster. It
 * prints the pauses of deliveries, and checks the outcome of every record.
 */
export async function runShareFailover(
  cluster: KafkaCluster,
  { commandLine, disrupt }: ShareFailoverOptions,
): Promise<void> {
  await using client = clusterClient(cluster.nodes);
  await client.topics.create("jobs", { partitionCount: LOGS.length });
  {
    await using kafka = await cluster.connect();
    await startAtEarliest(kafka, GROUPS);
  }
  const history = new History();
  await using survivor = history.startWorker("survivor", commandLine);
  await using victim = history.startWorker("victim", commandLine);
  await using input = new Input(client, history);
  const untilBothGroups = (what: string, test: (group: string) => boolean) =>
    until(what, () => {
      survivor.assertHealthy();
      victim.assertHealthy();
      assert.ifError(input.failure);
      return GROUPS.every(test);
    });

  await untilBothGroups("both workers have accepted records", (group) => {
    const reports = history.select(group, "confirmed");
    return new Set(reports.map(({ worker }) => worker)).size === 2;
  });
  await victim.send("hold");
  await untilBothGroups(
    "the victim holds records",
    (group) => history.ids(group, "held").size > 0,
  );
  await victim.kill();

  let sinceMs = Date.now();
  await disrupt(cluster.nodes, async (event) => {
    const eventMs = Date.now();
    await untilBothGroups(
      `deliveries resume after ${event}`,
      (group) =>
        history.select(group, "confirmed").filter((it) => it.timeMs > eventMs)
          .length >= PROGRESS_RECORDS,
    );
    const pauses = GROUPS.map((group) =>
      `${history.longestPauseMs(group, sinceMs)} ms (${group})`
    );
    console.log(`Deliveries paused for ${pauses.join(" and ")} at ${event}`);
    sinceMs = Date.now();
  });

  await input.stop();
  await until("every record is accepted or dead", async () => {
    survivor.assertHealthy();
    const queues = await Array.fromAsync(client.queues.list());
    return queues.every(({ open }) => open === 0);
  });
  await checkOutcomes(client, history, input.values);
  await checkJob(client, history);
  await survivor.finish();
  for (const group of GROUPS) history.assertConfirmationsAreFinal(group);
}

/** The producer of the topic, which keeps a backlog until it is stopped. */
class Input implements AsyncDisposable {
  /** The value of each record, by PARTITION:OFFSET. */
  readonly values = new Map<string, string>();
  failure: unknown;
  readonly #history: History;
  readonly #producers: ReturnType<ProglogClient["producer"]>[];
  readonly #ended: Promise<unknown>;
  #roundCount = 0;
  #isStopped = false;

  constructor(client: ProglogClient, history: History) {
    this.#history = history;
    this.#producers = LOGS.map((log) => client.producer({ log }));
    this.#ended = this.#run().catch((error) => this.failure = error);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
    assert.ifError(this.failure);
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      await this.#refill();
      await sleep(REFILL_INTERVAL_MS);
    }
  }

  /** Appends batches until each group has a backlog. */
  async #refill(): Promise<void> {
    const deliveredCount = Math.max(
      ...GROUPS.map((group) => this.#history.ids(group, "delivered").size),
    );
    while (this.values.size < deliveredCount + BACKLOG_RECORDS) {
      const round = this.#roundCount++;
      const batch = round % 4 === 0 ? MIXED_BATCH : PLAIN_BATCH;
      await Promise.all(this.#producers.map(async (producer, partition) => {
        await producer.send(batch);
        for (const [n, value] of batch.entries()) {
          this.values.set(`${partition}:${round * batch.length + n}`, value);
        }
      }));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    for (const producer of this.#producers) {
      await producer[Symbol.asyncDispose]();
    }
  }
}

/** Checks that each record was accepted, or else is listed as dead exactly once. */
async function checkOutcomes(
  client: ProglogClient,
  history: History,
  values: ReadonlyMap<string, string>,
): Promise<void> {
  const all = new Set(values.keys());
  const failing = [...all].filter((id) =>
    ["reject", "release-always"].includes(values.get(id)!)
  );
  const expected = {
    implicit: all,
    explicit: all.difference(new Set(failing)),
  };
  for (const group of GROUPS) {
    assert.deepEqual(history.ids(group, "delivered"), all);
    // A held record has no acceptance, unless another member received it.
    assert.deepEqual(history.ids(group, "accepted"), expected[group]);
  }
  const deliveries = history.select("explicit", "delivered");
  for (const id of failing.filter((id) => values.get(id) !== "reject")) {
    const last = deliveries.findLast((it) => it.id === id)!;
    assert.equal(
      last.deliveryCount,
      DELIVERIES_MAX,
      `the last delivery of ${id}`,
    );
  }
  const dead: string[] = [];
  for (const [partition, log] of LOGS.entries()) {
    const filter = { log, queue: "kafka/explicit", state: "dead" } as const;
    for await (const { offset } of client.queues.jobs(filter)) {
      dead.push(`${partition}:${offset}`);
    }
  }
  assert.deepEqual(dead.sort(), failing.sort());
  const logs = await Array.fromAsync(client.logs.list());
  assert.deepEqual(logs.filter(({ name }) => name.endsWith(".dead")), []);
}

/** Checks that a member runs a job of the TypeScript client, which reports its state. */
async function checkJob(
  client: ProglogClient,
  history: History,
): Promise<void> {
  const acceptedCount = history.ids("explicit", "accepted").size;
  const queue = client.queue("jobs", { queue: "kafka/explicit" });
  const id = await queue.add({ to: "ada@example.com" });
  await until(
    "a member has run the job",
    async () =>
      history.ids("explicit", "accepted").size > acceptedCount &&
      (await queue.get(id))?.state === "done",
  );
  const { attempts, data } = (await queue.get(id))!;
  assert.deepEqual([attempts, data], [1, { to: "ada@example.com" }]);
}
