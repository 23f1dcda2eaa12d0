/** Runs tests on one broker whose disk and memory they control. */
import type { ProglogError } from "../../../../../core/errors.ts";
import { NodeMemory } from "../../../../../core/replica/node_memory.ts";
import { ReplicaWorld } from "../../../../core/replica/support/replica_world.ts";
import { TestBroker } from "./partition_world.ts";

/** The parts of a replica through which a test applies pressure. */
interface ReplicaParts {
  readonly appendGate: { error: ProglogError | undefined };
  readonly memory: NodeMemory;
}

/** Defines a test on a single node that has the topics "a" and "b". */
export function testSingle(
  name: string,
  test: (broker: TestBroker, parts: ReplicaParts) => Promise<void>,
): void {
  Deno.test(name, async () => {
    const world = new ReplicaWorld({
      segmentBytesMax: 4 * 1024 * 1024,
      raft: { diskStallMaxMs: Infinity },
    });
    const parts = {
      appendGate: { error: undefined },
      memory: new NodeMemory(),
    };
    await world.open("n", parts);
    await world.bootstrap("n", ["n"]);
    const broker = new TestBroker(world, await world.leader());
    await broker.create("a", "b");
    await test(broker, parts);
    await world.stopAll();
  });
}

/** Blocks the syncs of a node until the returned function is called. */
export function stallDisk({ node }: TestBroker): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  node.disk.beforeSync = () => promise;
  return resolve;
}

/** Returns the values of the first partition of a topic. */
export function readValues({ world, node }: TestBroker, topic: string) {
  return world.readValues(node.replica.findLog(topic)!);
}
