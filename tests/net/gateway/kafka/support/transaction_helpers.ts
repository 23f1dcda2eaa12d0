/** Reads and faults that the tests of Kafka transactions share. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import {
  ATTRIBUTES_AT,
  CONTROL_BIT,
} from "../../../../../core/log/kafka/batch_format.ts";
import { OFFSET_FETCH } from "../../../../../net/protocol/kafka/messages/offsets.ts";
import {
  decompressBatches,
  splitBatches,
} from "../../../../support/kafka_compression.ts";
import { parseBatches } from "../../../protocol/kafka/records/reference.ts";
import { TestBroker } from "./partition_world.ts";

export function toBatches(bytes: Uint8Array): Buffer[] {
  return splitBatches(bytes).map(({ batch }) => batch);
}

/** Returns the records of fetched batches, each as "OFFSET VALUE". */
export function toRecords(batches: Uint8Array): string[] {
  // A control batch marks a gap, and consumers skip it.
  const data = toBatches(batches).filter((batch) =>
    !(batch.readInt16BE(ATTRIBUTES_AT) & CONTROL_BIT)
  );
  return parseBatches(decompressBatches(Buffer.concat(data))).flatMap((
    { records },
  ) => records)
    .map(({ offset, value }) =>
      `${offset} ${new TextDecoder().decode(Uint8Array.fromHex(value))}`
    );
}

/** Returns all readable records of a topic. */
export async function read(broker: TestBroker, name = "a"): Promise<string[]> {
  const [{ errorCode, records }] = await broker.fetch({ [name]: 0 });
  assert.equal(errorCode, 0);
  return toRecords(records);
}

export function request(broker: TestBroker, api, fields) {
  return broker.settled(broker.start(api, fields));
}

/** Returns the error code and the offset of the group "g" in the topic "b". */
export async function fetchOffset(
  broker: TestBroker,
  { requireStable = true } = {},
) {
  const groups = [{
    groupId: "g",
    topics: [{ name: "b", partitionIndexes: [0] }],
  }];
  const response = await request(broker, OFFSET_FETCH, {
    groups,
    requireStable,
  });
  const [{ errorCode, committedOffset }] =
    response.groups[0].topics[0].partitions;
  return [errorCode, committedOffset];
}

/** Delays every proposed batch, as a long queue of entries would. */
export function delayBatches(
  broker: TestBroker,
  delayMs = 100,
): void {
  const { node: { replica }, world } = broker;
  broker.discardPlan();
  const getLog = replica.log.bind(replica);
  replica.log = (id) => {
    const log = getLog(id);
    const propose = async (proposal) => {
      await new Promise<void>((resolve) => world.time.after(delayMs, resolve));
      return await log.propose(proposal);
    };
    return new Proxy(log, {
      get: (_log, key) =>
        key === "propose" ? propose : log[key]?.bind?.(log) ?? log[key],
    });
  };
}

/** Stops the leader. Returns its successor, and a connection from before the election. */
export async function failOver({ world, node }: TestBroker) {
  await world.converge();
  const candidates = world.getFollowers(node).map((follower) => {
    const broker = new TestBroker(world, follower);
    return { broker, oldConnection: broker.connect() };
  });
  await world.stop(node.id);
  const leader = await world.leader(
    candidates.map(({ broker }) => broker.node.id),
  );
  const successor = candidates.find(({ broker }) => broker.node === leader)!;
  successor.broker.group.leaderChanged();
  return successor;
}
