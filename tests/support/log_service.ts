/**
 * A single node with a real replica, service and gRPC server, on a memory disk
 * and virtual time, without sockets.
 */
import { ProglogError } from "../../core/errors.ts";
import type { Action } from "../../core/actions.ts";
import type { Node } from "../../net/service/node.ts";
import { toGroupReplica } from "../../net/agent/group_part.ts";
import { tryToStatusError } from "../../net/rpc/error_status.ts";
import { Replica } from "../../core/replica/replica.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { type GrpcPair, makeGrpcPair } from "./grpc_pair.ts";
import { VirtualTime } from "./virtual_time.ts";
import { MemoryDisk } from "./memory_disk.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { apiMethods } from "../../net/gateway/grpc/methods.ts";
import { createTestNode, createTestService } from "./test_service.ts";

/** A node and a gRPC client that is connected to it. */
export interface LogService {
  readonly node: Node;
  readonly pair: GrpcPair;
  readonly disk: MemoryDisk;
  readonly log: Replica;
  readonly time: VirtualTime;
  readonly policy: TestPolicy;
}

/** A guard that permits every action until a test forbids it. */
class TestPolicy {
  generation = 0;
  readonly #forbidden = new Set<Action>();

  forbid(action: Action): void {
    this.#forbidden.add(action);
    this.generation += 1;
  }

  permits(action: Action): boolean {
    return !this.#forbidden.has(action);
  }

  authorize(_call: unknown, object: string, action: Action): void {
    if (this.permits(action)) return;
    throw new ProglogError(
      "permission_denied",
      `root not permitted to ${action} to ${object}`,
    );
  }
}

/** Starts a node, and waits until it is the leader. */
export async function makeLogService(
  disk: MemoryDisk = new MemoryDisk(),
): Promise<LogService> {
  const time = new VirtualTime();
  const log = await Replica.open({
    timeSlicer: new TimeSlicer({ clock: time, scheduler: time }),
    disk,
    directory: "/data/default",
    group: "0",
    nodeId: "one",
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    config: { segmentBytesMax: 1024 * 1024, segmentAgeMaxMs: Infinity },
    retention: { bytesMax: undefined, ageMaxMs: undefined },
    fsync: { kind: "always" },
    network: { send: () => undefined, sendRepair: () => undefined },
    watcher: { event: () => undefined, failed: () => undefined },
  });
  await log.bootstrap([{ id: log.nodeId, name: "one", address: "one:8400" }]);
  await untilLeader({ log, time });
  const policy = new TestPolicy();
  const timers = { clock: time, scheduler: time };
  const node: Node = {
    ...createTestNode("one", {
      ...timers,
      replica: toGroupReplica(log, {
        bytesMax: undefined,
        ageMaxMs: undefined,
      }),
      log: (name) => name === "default" ? log : undefined,
      guard: policy,
    }),
    servers: () => [
      { id: "one", rpcAddress: "127.0.0.1:8400", isLeader: true },
    ],
  };
  const methods = apiMethods(createTestService(node, timers));
  const pair = makeGrpcPair({ methods, mapError: tryToStatusError });
  return { node, pair, disk, log, time, policy };
}

/** Advances time until a single node has elected itself. */
export async function untilLeader(
  { log, time }: { log: Replica; time: VirtualTime },
): Promise<void> {
  for (let n = 0; n < 100 && !log.isLeader; n++) {
    time.advance(50);
    for (let turn = 0; turn < 50; turn++) await Promise.resolve();
  }
  if (!log.isLeader) throw new Error("The only node did not become leader");
}
