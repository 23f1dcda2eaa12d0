/** One topic on three replicas that pack their records, on virtual time. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import {
  PACK_OPTIONS,
  ReplicaWorld,
} from "../../../../core/replica/support/replica_world.ts";
import { createTestCall } from "../../../../support/test_service.ts";
import {
  buildBatch,
  parseBatches,
} from "../../../protocol/kafka/records/reference.ts";
import { TestBroker } from "./partition_world.ts";

export const TOPIC = "users";
export const NODE_IDS = ["a", "b", "c"];

/** Leaves the records in packs as they are, so that a test can search the files. */
const NO_COMPRESSION = {
  ...PACK_OPTIONS.compression,
  compress: (bytes: Uint8Array) => Promise.resolve(bytes.slice()),
};

/** A record to produce. Its timestamp defaults to the current time. */
interface TestRecord {
  readonly key?: string;
  readonly value?: string | null;
  readonly timeMs?: number;
}

/** A cluster, and a Kafka client of its leader. */
export class TopicWorld {
  readonly world = new ReplicaWorld({ segmentBytesMax: 64 * 1024 * 1024 });
  readonly time = this.world.time;
  broker!: TestBroker;

  /** Returns a cluster that has `TOPIC` with the given configuration. */
  static async create(configs: Record<string, string>): Promise<TopicWorld> {
    const cluster = new TopicWorld();
    for (const id of NODE_IDS) await cluster.open(id);
    for (const id of NODE_IDS) await cluster.world.bootstrap(id, NODE_IDS);
    await cluster.connect();
    await cluster.createTopic(TOPIC, configs);
    return cluster;
  }

  /** Starts a node. */
  async open(id: string): Promise<void> {
    await this.world.open(id, {
      packs: { ...PACK_OPTIONS, compression: NO_COMPRESSION },
    });
  }

  /** Connects to the leader among the given nodes. */
  async connect(ids = NODE_IDS): Promise<void> {
    this.broker = new TestBroker(this.world, await this.world.leader(ids));
  }

  async createTopic(name: string, configs: Record<string, string>) {
    const request = { name, partitionCount: 1, configs, dryRun: false };
    await this.broker.settled(
      this.broker.service.topics.create(createTestCall(), request),
    );
  }

  /** Sets one key of the topic's configuration. */
  async configure(key: string, value: string): Promise<void> {
    const changes = [{ key, value, operation: 0 }];
    const request = { name: TOPIC, changes, replace: false, dryRun: false };
    await this.broker.settled(
      this.broker.service.topics.configure(createTestCall(), request),
    );
  }

  /** Produces one batch, and resolves to its error code. */
  async tryProduce(records: TestRecord[], topic = TOPIC): Promise<number> {
    const toHex = (text?: string | null) =>
      text ? Buffer.from(text).toString("hex") : null;
    const batch = buildBatch(
      records.map(({ key, value = "v", timeMs }, offset) => ({
        offset,
        timeMs: timeMs ?? this.time.wallMs(),
        key: toHex(key),
        value: toHex(value),
        headers: [],
      })),
    );
    return (await this.broker.produce(topic, batch))[0];
  }

  /** Produces one batch, which must succeed. */
  async produce(records: TestRecord[], topic = TOPIC): Promise<void> {
    assert.equal(await this.tryProduce(records, topic), 0);
  }

  /** Fetches the batches of a topic from offset 0. */
  async fetch(topic = TOPIC) {
    const [{ records, errorCode }] = await this.broker.fetch(
      { [topic]: 0 },
      { minBytes: 1_000_000, maxWaitMs: 100 },
    );
    assert.equal(errorCode, 0);
    return parseBatches(records);
  }

  /** Fetches the offsets of a topic's records. */
  async fetchOffsets(topic = TOPIC): Promise<number[]> {
    const controlBit = 32;
    return (await this.fetch(topic)).filter(({ attributes }) =>
      !(attributes & controlBit)
    )
      .flatMap(({ records }) => records.map(({ offset }) => offset));
  }

  /** Returns the nodes that have a file which contains `text`. */
  findNodesWith(text: string): string[] {
    return NODE_IDS.filter((id) => {
      const { disk } = this.world.node(id);
      return disk.paths().some((path) =>
        Buffer.from(disk.contentOf(path)).includes(text)
      );
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.world.stopAll();
  }
}
