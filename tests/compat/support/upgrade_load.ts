/**
 * The applications that keep running during an upgrade: a producer, native transactions,
 * jobs and a Kafka consumer group. Each remembers what was acknowledged, and any error
 * fails the test.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  JOIN_GROUP,
  SYNC_GROUP,
} from "../../../net/protocol/kafka/messages/groups.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../net/protocol/kafka/messages/offsets.ts";
import { FETCH } from "../../../net/protocol/kafka/messages/records.ts";
import type { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClientOptions } from "../../e2e/support/cluster_client.ts";
import { checkHistory } from "../../e2e/support/load.ts";
import { until } from "../../e2e/support/process.ts";
import { readNode } from "../../e2e/support/read_node.ts";
import { ReconnectingKafka } from "../../e2e/support/reconnecting_kafka.ts";
import { decodeTextBatches } from "../../interop/kafka/text_batch.ts";
import { scale } from "../../support/scale.ts";
import { KafkaError } from "../../support/transactional_producer.ts";
import { getRelease } from "./released_program.ts";

/** The pause between two steps of an application. */
const PAUSE_MS = scale({ small: 250, full: 20 });
const TRANSACTION_TOPICS = ["orders", "bills"];

interface Application {
  /** Does the unit of work with the number `n`. */
  step(n: number): Promise<void>;
  /** Compares the cluster with what the first `count` steps were told. */
  check(count: number): Promise<void>;
}

/** Runs the applications, with the client library of the release, until `check()`. */
export class UpgradeLoad implements AsyncDisposable {
  readonly client: ProglogClient;
  readonly #kafka: ReconnectingKafka;
  /** The number of finished steps of each application. */
  readonly #counts = new Map<Application, number>();
  readonly #loops: Promise<void>[] = [];
  #failure: unknown;
  #isStopping = false;

  private constructor(client: ProglogClient, cluster: Cluster) {
    this.client = client;
    this.#kafka = new ReconnectingKafka(cluster);
  }

  static async start(cluster: Cluster): Promise<UpgradeLoad> {
    const { createClient } = await getRelease().client();
    const client = createClient(clusterClientOptions(cluster));
    const load = new UpgradeLoad(client, cluster);
    const applications = [
      startProducer(client, cluster),
      await startTransactions(client),
      startJobs(client),
      await startGroupMember(load.#kafka, cluster),
    ];
    for (const application of applications) {
      const loop = load.#repeat(application);
      load.#loops.push(loop.catch((error) => void (load.#failure ??= error)));
    }
    await load.untilProgress();
    return load;
  }

  /** Waits until each application has begun and finished another step. */
  untilProgress(): Promise<void> {
    const before = [...this.#counts];
    return until("every application makes progress", () => {
      assert.ifError(this.#failure);
      return before.every(([key, count]) => this.#counts.get(key)! > count + 1);
    });
  }

  /** Stops the load, and asserts that nothing acknowledged is lost or repeated. */
  async check(): Promise<void> {
    await this.untilProgress();
    this.#isStopping = true;
    await Promise.all(this.#loops);
    assert.ifError(this.#failure);
    for (const [application, count] of this.#counts) {
      await application.check(count);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await Promise.all([this.#kafka.close(), this.client.close()]);
    await Promise.all(this.#loops);
  }

  async #repeat(application: Application): Promise<void> {
    for (let n = 0;; n++) {
      this.#counts.set(application, n);
      await sleep(PAUSE_MS);
      if (this.#isStopping) return;
      await application.step(n);
    }
  }
}

function startProducer(client: ProglogClient, cluster: Cluster): Application {
  const producer = client.producer();
  const acknowledged: { value: string; offset: number }[] = [];
  return {
    async step(n) {
      const { offset } = await producer.send(`${n}`);
      acknowledged.push({ value: `${n}`, offset });
    },
    async check() {
      await producer.close();
      for (const name of cluster.names) {
        checkHistory(await readNode(cluster, name), [acknowledged]);
      }
    },
  };
}

async function startTransactions(client: ProglogClient): Promise<Application> {
  for (const topic of TRANSACTION_TOPICS) await client.topics.ensure(topic);
  const step = async (n: number) => {
    const records = [`${n}`];
    await client.transact({
      idempotencyKey: `order-${n}`,
      appends: TRANSACTION_TOPICS.map((topic) => ({ topic, records })),
    });
  };
  return {
    step,
    async check(count) {
      // The release decided the first transaction, so its repetition stores nothing.
      await step(0);
      for (const topic of TRANSACTION_TOPICS) {
        assert.deepEqual(await readTopic(client, topic), listSteps(count));
      }
    },
  };
}

function startJobs(client: ProglogClient): Application {
  const queue = client.queue<number, number>("mail");
  const worker = queue.work(({ data }) => data + 1);
  let failure: unknown;
  worker.finished.catch((error) => failure = error);
  return {
    async step(n) {
      assert.ifError(failure);
      await queue.add(n, { id: `job-${n}` });
    },
    async check(count) {
      for (let n = 0; n < count; n++) {
        assert.equal(await queue.waitFor(`job-${n}`), n + 1);
      }
      await worker.close();
      assert.ifError(failure);
      assert.deepEqual(await readTopic(client, "mail"), listSteps(count));
    },
  };
}

/** Reads the producer's records from the offset that the group has committed. */
async function startGroupMember(
  kafka: ReconnectingKafka,
  cluster: Cluster,
): Promise<Application> {
  const [name, group] = ["default", { groupId: "a", groupInstanceId: "only" }];
  const { memberId, generationId } = await kafka.request(JOIN_GROUP, 5, {
    ...group,
    sessionTimeoutMs: 300_000,
    protocolType: "test",
    protocols: [{ name: "all" }],
  });
  const member = { ...group, memberId, generationId };
  await kafka.request(SYNC_GROUP, 3, {
    ...member,
    assignments: [{ memberId }],
  });
  const seen: string[] = [];
  const step = async () => {
    const topics = [{ name, partitionIndexes: [0] }];
    const stored = await kafka.request(OFFSET_FETCH, 1, { ...group, topics });
    const fetchOffset = Math.max(0, getPartition(stored).committedOffset);
    assert.equal(fetchOffset, seen.length, "the committed offset");
    const fetched = await kafka.request(FETCH, 12, {
      maxBytes: 1e6,
      topics: [{ name, partitions: [{ fetchOffset, partitionMaxBytes: 1e6 }] }],
    });
    const batch = decodeTextBatches(getPartition(fetched).records, fetchOffset);
    seen.push(...batch.values);
    const committed = await kafka.request(OFFSET_COMMIT, 8, {
      ...member,
      topics: [{ name, partitions: [{ committedOffset: batch.nextOffset }] }],
    });
    getPartition(committed);
  };
  return {
    step,
    async check() {
      await step();
      assert.deepEqual(seen, await readNode(cluster, await cluster.leader()));
    },
  };
}

/** Returns the only partition of a Kafka response, and throws its error. */
function getPartition<Partition extends { readonly errorCode: number }>(
  { topics }: { topics: readonly { partitions: readonly Partition[] }[] },
): Partition {
  const partition = topics[0]!.partitions[0]!;
  KafkaError.check(partition.errorCode);
  return partition;
}

function readTopic(client: ProglogClient, topic: string): Promise<string[]> {
  const records = client.topic(topic).records({ consistency: "linearizable" });
  return Array.fromAsync(
    records,
    ({ value }) => new TextDecoder().decode(value),
  );
}

function listSteps(count: number): string[] {
  return Array.from({ length: count }, (_, n) => `${n}`);
}
