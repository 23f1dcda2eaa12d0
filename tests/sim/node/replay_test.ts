/**
 * Scripted scenarios in which a consumer replays small records of many partitions, on
 * machines whose reads take time.
 */
import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  FETCH,
  PRODUCE,
} from "../../../net/protocol/kafka/messages/records.ts";
import {
  ConsumeRequestSchema,
  ConsumeResponseSchema,
} from "../../../net/rpc/gen/log/v1/log_pb.ts";
import {
  batchOf,
  valuesOf,
} from "../../net/gateway/kafka/support/partition_world.ts";
import { KafkaClient } from "../../support/kafka_client.ts";
import { runFor, runUntilSettled, startCluster } from "./scenario.ts";
import { KAFKA_PORT, RPC_PORT } from "./sim_sockets.ts";

const MIB = 1024 * 1024;
const PARTITIONS = Array.from({ length: 40 }, (_, partition) => partition);
const VALUES = Array.from({ length: 200 }, (_, round) => `${round}`);
/** The number of values that each consumer must read. The rest keep it in a backlog. */
const READ_COUNT = 130;
/** The costs of a machine that is some 50 times slower than a real one. */
const OPERATION_MS = 0.1;
const BYTE_MS = 0.00002;
/** At that speed, reading each entry separately in one turn would take 800 ms. */
const FETCH_TURN_MAX_MS = 100;
/** The limit for other protocols. Only a fetch may do some work before its time counts. */
const TURN_MAX_MS = 15;

/** The consumers. Each returns the values of all partitions. */
const CONSUMERS = {
  "Kafka fetches": async ({ kafka }) => {
    const values = PARTITIONS.map(() => []);
    while (values.some(({ length }) => length < VALUES.length)) {
      const partitions = PARTITIONS.map((partition) => ({
        partitionIndex: partition,
        fetchOffset: values[partition].length,
        partitionMaxBytes: MIB,
      }));
      const { topics } = await kafka.request(FETCH, 4, {
        maxBytes: 50 * MIB,
        topics: [{ name: "t", partitions }],
      });
      for (const [index, { records }] of topics[0].partitions.entries()) {
        values[index].push(...valuesOf(records));
      }
    }
    return values;
  },
  "a read of the topic": async ({ client }) => {
    const values = PARTITIONS.map(() => []);
    for await (const { partition, value } of client.topic("t").records()) {
      values[partition].push(toText(value));
    }
    return values;
  },
  "a stream for each partition": ({ client }) =>
    Promise.all(PARTITIONS.map((partition) => {
      const records = client.records({ log: toLog(partition), offset: 0 });
      return Array.fromAsync(records, ({ value }) => toText(value));
    })),
  "a series of requests for each partition": ({ link }) =>
    Promise.all(PARTITIONS.map(async (partition) => {
      const values = [];
      while (values.length < READ_COUNT) {
        const request = create(ConsumeRequestSchema, {
          log: toLog(partition),
          offset: BigInt(values.length),
          batchBytesMax: MIB,
        });
        const response = await link.client.unary(
          "/log.v1.Log/Consume",
          toBinary(ConsumeRequestSchema, request),
        );
        const { records } = fromBinary(ConsumeResponseSchema, response);
        values.push(...records.map(({ value }) => toText(value)));
      }
      return values;
    })),
};

function toLog(partition: number): string {
  return partition === 0 ? "t" : `t/${partition}`;
}

function toText(value: Uint8Array): string {
  return new TextDecoder().decode(value);
}

Deno.test("a replay of scattered records", async (t) => {
  const { world, machine, leader, followers } = await startCluster(3, {
    segmentBytesMax: 64 * MIB,
    localBytes: 1024 * MIB,
  });
  const settle = (promise) => runUntilSettled(world, promise, 60_000);
  const { client } = machine;
  await settle(
    client.topics.create("t", { partitionCount: PARTITIONS.length }),
  );
  const target = { port: KAFKA_PORT, protocol: "", subject: "root" };
  const socket = await settle(
    machine.connect({ ...target, host: leader.name }),
  );
  const kafka = KafkaClient.over(socket.asSocket);
  for (const value of VALUES) {
    const records = batchOf([value]);
    const partitions = PARTITIONS.map((partitionIndex) => ({
      partitionIndex,
      records,
    }));
    const topics = [{ name: "t", partitions }];
    await settle(kafka.request(PRODUCE, 3, { acks: -1, topics }));
  }
  const link = await settle(machine.dial(`${leader.name}:${RPC_PORT}`));
  await runFor(world, 1_000);
  const { term } = leader.replica.status();
  const hosts = [leader, ...followers].map(({ name, disk }) => {
    const host = world.hosts.get(name);
    disk.countedKinds = ["read"];
    host.chargeWork(() =>
      disk.operationCount * OPERATION_MS + disk.bytesRead * BYTE_MS
    );
    return host;
  });

  for (const [name, consume] of Object.entries(CONSUMERS)) {
    await t.step(
      `by ${name} has short turns, and causes no election`,
      async () => {
        for (const host of hosts) host.longestTurnMs = 0;
        const values = await settle(consume({ kafka, client, link }));
        assert.deepEqual(
          values.map((list) => list.slice(0, READ_COUNT)),
          PARTITIONS.map(() => VALUES.slice(0, READ_COUNT)),
        );
        const turnMaxMs = name.startsWith("Kafka")
          ? FETCH_TURN_MAX_MS
          : TURN_MAX_MS;
        const turnMs = Math.max(...hosts.map((host) => host.longestTurnMs));
        assert.ok(turnMs > 0 && turnMs < turnMaxMs, `${turnMs} ms`);
        assert.equal(leader.replica.status().term, term);
      },
    );
  }
});
