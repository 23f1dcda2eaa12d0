/** Three replicas in virtual time with the topic "orders", called through gRPC. */
import { fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { ProglogClient } from "../../../../net/client/client.ts";
import { asProglogError } from "../../../../net/rpc/error_status.ts";
import { TopicRecords } from "../../../../net/rpc/gen/proglog/v1/topic_records_pb.ts";
import { methodPath, toPlain } from "../../../../net/rpc/protobuf.ts";
import type { WorldOptions } from "../../../core/replica/support/replica_world.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { AccessCluster, type AccessNode } from "../access/cluster.ts";

/** The name of the fixture's topic. */
export const TOPIC = "orders";
/** The configuration of a compacted topic. */
export const COMPACTED = { "cleanup.policy": "compact" };

const decoder = new TextDecoder();

/** Returns the JSON form of a record. Without a value, it is a tombstone. */
export function record(key: string, value?: string) {
  return value === undefined
    ? { key: btoa(key), flags: 1 }
    : { key: btoa(key), value: btoa(value) };
}

/** A cluster, a client of it, and direct calls of TopicRecords. */
export class TopicFixture {
  readonly cluster: AccessCluster;
  readonly client: ProglogClient;

  constructor(cluster: AccessCluster) {
    this.cluster = cluster;
    const { time } = cluster.world;
    this.client = new ProglogClient({
      addresses: ["a:1", "b:1", "c:1"],
      dial: (address) =>
        Promise.resolve({
          client: cluster.node(address[0]).grpcClient("bob"),
          close: () => undefined,
        }),
      clock: time,
      scheduler: time,
      random: new SeededRandom(3),
      timeoutMs: 30_000,
    });
  }

  /** Runs a test, during which the virtual time advances. */
  static async use(
    settings: { partitionCount: number; configs?: Record<string, string> },
    test: (fixture: TopicFixture) => Promise<void>,
    options?: WorldOptions,
  ): Promise<void> {
    const fixture = new TopicFixture(await AccessCluster.start(options));
    const { client, cluster } = fixture;
    try {
      await cluster.settled(client.topics.create(TOPIC, settings));
      await cluster.world.time.settled(test(fixture), 300_000);
    } finally {
      await client.close();
      await cluster.stop();
    }
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) =>
      this.cluster.world.time.after(delayMs, resolve)
    );
  }

  /** Moves the leadership to another node. */
  async changeLeader(): Promise<void> {
    await this.client.transferLeader({});
  }

  /** Calls Produce on a follower. */
  produce(fields: object) {
    const { produce } = TopicRecords.method;
    return this.#call(this.cluster.follower, produce, fields);
  }

  /** Calls Fetch, by default on the leader. */
  fetch(fields: object = {}, node: AccessNode = this.cluster.leader) {
    return this.#call(node, TopicRecords.method.fetch, fields);
  }

  /** Returns the records of a partition as "KEY=VALUE", or "KEY" for a tombstone. */
  async readPartition(partition: number): Promise<string[]> {
    const log = partition === 0 ? TOPIC : `${TOPIC}/${partition}`;
    return await Array.fromAsync(
      this.client.records({ log, consistency: "linearizable" }),
      ({ key, value, tombstone }) =>
        decoder.decode(key) + (tombstone ? "" : `=${decoder.decode(value)}`),
    );
  }

  async #call(node: AccessNode, method, fields: object) {
    const { input, output } = method;
    const request = fromJson(input, { topic: TOPIC, ...fields });
    const response = await node.grpcClient("bob")
      .unary(methodPath(method), toBinary(input, request))
      .catch((error) => Promise.reject(asProglogError(error)));
    return toPlain(output, fromBinary(output, response));
  }
}
