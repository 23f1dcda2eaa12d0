/** Runs Java, librdkafka and franz-go in one group with the consumer protocol (KIP-848). */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import {
  type Copier,
  goCopier,
  startCopiers,
} from "./consumer_protocol/copier.ts";
import { kafkaJars } from "./jvm/maven.ts";
import { KafkaCluster } from "./kafka/cluster.ts";
import { killLeader } from "./kafka/disruptions.ts";
import { confluentKafka } from "./programs.ts";

/** The input and output topics of the copiers. */
class Pipeline {
  readonly #client: ProglogClient;
  readonly #copiers: readonly Copier[];
  readonly #logs: string[] = [];
  readonly #values: string[] = [];

  constructor(client: ProglogClient, copiers: readonly Copier[]) {
    this.#client = client;
    this.#copiers = copiers;
  }

  async addTopic(name: string, partitionCount: number): Promise<void> {
    await this.#client.topics.create(name, { partitionCount });
    for (let n = 0; n < partitionCount; n++) {
      this.#logs.push(n === 0 ? name : `${name}/${n}`);
    }
  }

  /**
   * Produces records until the group has settled with the given type. It then checks
   * that every partition makes progress, and that each record was copied once.
   */
  async settle(type: string, event: string): Promise<void> {
    await this.#until(`the group has settled after ${event}`, async () => {
      await this.#produce();
      return await this.#isSettled(type);
    });
    await Promise.all(this.#logs.map(() => this.#produce()));
    let copies: string[] = [];
    await this.#until(`all records are copied after ${event}`, async () => {
      const records = this.#client.records({ log: "copies" });
      copies = await Array.fromAsync(
        records,
        ({ value }) => new TextDecoder().decode(value),
      );
      return new Set(copies).size >= this.#values.length;
    });
    assert.deepEqual(copies.sort(), this.#values.toSorted(), event);
  }

  async #produce(): Promise<void> {
    const number = this.#values.length;
    this.#values.push(`${number}`);
    // A producer is idempotent, so it can retry after the kill of the leader.
    const log = this.#logs[number % this.#logs.length];
    await using producer = this.#client.producer({ log });
    await producer.send([`${number}`]);
  }

  /** Reports whether each copier owns its share, and the agent describes it so. */
  async #isSettled(type: string): Promise<boolean> {
    const share = this.#logs.length / this.#copiers.length;
    if (this.#copiers.some(({ owned }) => owned.size < share)) return false;
    const group = await this.#client.groups.describe("copiers");
    if (group.state !== "Stable" || group.type !== type) return false;
    return this.#copiers.every(({ name, owned }) => {
      const member = group.members.find(({ clientId }) => clientId === name);
      const described = new Set(
        member?.assignments.flatMap(({ topic, partitions }) =>
          partitions.map((n) => `${topic}-${n}`)
        ),
      );
      // franz-go reports only the first revocation between two transactions.
      return described.size === share && described.isSubsetOf(owned) &&
        (name === "franz-go" || owned.size === share);
    });
  }

  #until(what: string, condition: () => Promise<boolean>): Promise<void> {
    return until(what, () => {
      for (const { process } of this.#copiers) process.assertHealthy();
      return condition();
    });
  }
}

testWith(
  allOf(kafkaJars(), confluentKafka(), goCopier()),
  "Java, librdkafka and franz-go stay exactly-once while their group migrates to the consumer protocol and back",
  () =>
    Workspace.use(async (workspace) => {
      const cluster = await KafkaCluster.start(workspace, 3);
      await using stack = new AsyncDisposableStack();
      const client = stack.use(clusterClient(cluster.nodes));
      const copiers = await startCopiers(cluster);
      for (const { process } of copiers) stack.use(process);
      const [java, librdkafka, franz] = copiers;
      const countRevoked = () => copiers.map((it) => it.revokedCount);
      const listOwned = () => copiers.map(({ owned }) => [...owned].sort());
      const pipeline = new Pipeline(client, copiers);
      await pipeline.addTopic("in-1", 6);
      for (const name of ["copies", "in-1-ignored"]) {
        await client.topics.create(name, { partitionCount: 1 });
      }
      await Promise.all(copiers.map((it) => it.restart("classic", "dynamic")));
      await pipeline.settle("classic", "the start");

      await java.restart("consumer", "static");
      await pipeline.settle("consumer", "the first upgrade");
      await librdkafka.restart("consumer", "static");
      await franz.restart("consumer", "static");
      await pipeline.settle("consumer", "the last upgrade");

      const revoked = countRevoked();
      await killLeader(
        cluster.nodes,
        (event) => pipeline.settle("consumer", event),
      );
      // Each member needs a heartbeat with the new leader to get its new partition.
      await pipeline.addTopic("in-2", 3);
      await pipeline.settle("consumer", "the creation of a matching topic");
      assert.deepEqual(countRevoked(), revoked, "Partitions were revoked");

      const owned = listOwned();
      // franz-go omits the instance ID when it leaves, which Kafka also rejects.
      await java.restart("consumer", "static");
      await librdkafka.restart("consumer", "static");
      await pipeline.settle("consumer", "the restart of the static members");
      assert.deepEqual(listOwned(), owned);

      await java.restart("classic", "static");
      await pipeline.settle("consumer", "the first downgrade");
      await librdkafka.restart("classic", "static");
      await franz.restart("classic", "static");
      await pipeline.settle("classic", "the last downgrade");
    }),
);
