// deno-lint-ignore-file no-console
/**
 * Measures the server's CPU time for one unary Produce of 128 bytes, layer by
 * layer, without sockets, TLS, a client or syncs. CPU time is largely
 * unaffected by other load. Use `--prof` or `--cpu-prof` for a profile.
 *
 * Usage: `deno task bench unary-call [--calls N] [PART...]`
 */
import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import process from "node:process";
import { GrpcServer } from "../../net/protocol/grpc/server.ts";
import type { MethodHandler } from "../../net/protocol/grpc/types.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { createDisk } from "../../net/os/disk.ts";
import { createRandom } from "../../net/os/random.ts";
import { Replica } from "../../core/replica/replica.ts";
import {
  MESSAGE,
  PRODUCE,
  recordProduces,
  ResponseCounter,
  shiftStreamIds,
  windowUpdate,
} from "./recorded_calls.ts";
import { DEFAULT_LOG_ID } from "../../core/ids.ts";
import { TimeSlicer } from "../../core/timing/time_slicer.ts";
import { readTotals, verifyGrowth } from "./verify.ts";
import { apiMethods } from "../../net/gateway/grpc/methods.ts";
import { createTestNode, createTestService } from "../support/test_service.ts";

const BATCH = 64;
const VALUE_BYTES = 128;
const clock = createClock();
const scheduler = createScheduler();

const { values, positionals } = parseArgs({
  options: { calls: { type: "string", default: "200000" } },
  allowPositionals: true,
});

/** The layers to measure. Each includes the previous ones. */
const PARTS: Record<string, () => Promise<MethodHandler>> = {
  "HTTP/2 and gRPC": () =>
    Promise.resolve({
      kind: "unary",
      handle: (message) => Promise.resolve(message),
    }),
  "and the log": async () => {
    const method = apiMethods(await openService()).get(PRODUCE);
    if (method === undefined) throw new Error(`No method ${PRODUCE}`);
    return method;
  },
};

const directory = await Deno.makeTempDir({ prefix: "proglog-unary-" });
let replica: Replica | undefined;
try {
  for (const [name, open] of Object.entries(PARTS)) {
    if (positionals.length > 0 && !positionals.includes(name)) continue;
    const method = await open();
    await measure(method, Number(values.calls) / 4);
    const each = await measure(method, Number(values.calls));
    console.log(`${name.padEnd(16)} ${each.toFixed(2)} us of CPU per call`);
  }
} finally {
  await replica?.stop();
  await Deno.remove(directory, { recursive: true });
}

async function openService() {
  replica = await Replica.open({
    timeSlicer: new TimeSlicer({ clock, scheduler }),
    disk: createDisk(),
    clock,
    scheduler,
    random: createRandom(),
    directory,
    group: "0",
    nodeId: "a",
    config: { segmentBytesMax: 256 * 1024 * 1024, segmentAgeMaxMs: Infinity },
    retention: { bytesMax: undefined, ageMaxMs: undefined },
    fsync: { kind: "never" },
    network: { send: () => undefined, sendRepair: () => undefined },
    watcher: {
      event: () => undefined,
      failed: (cause) => {
        throw cause;
      },
    },
  });
  await replica.bootstrap([{ id: "a", name: "a", address: "a" }]);
  const log = replica;
  const node = createTestNode("a", { clock, scheduler, log: () => log });
  return createTestService(node, { clock, scheduler });
}

async function measure(
  method: MethodHandler,
  calls: number,
): Promise<number> {
  const server = new GrpcServer({
    methods: new Map([[PRODUCE, method]]),
    clock,
    scheduler,
  });
  const wire = server.accept(
    { subject: "root", role: "client", address: "memory" },
    () => undefined,
  );
  const { greeting, batch } = recordProduces(BATCH);
  wire.receive(greeting, clock.monotonicMs());
  while (wire.callCount > 0) await Promise.resolve();
  wire.takeOutput();
  const readLog = () => replica && readTotals(replica, [DEFAULT_LOG_ID]);
  const before = readLog();
  const output = new ResponseCounter();
  const cpuBefore = process.cpuUsage();
  let count = 0;
  for (; count < calls; count += BATCH) {
    wire.receive(batch, clock.monotonicMs());
    while (wire.callCount > 0) await Promise.resolve();
    output.add(wire.takeOutput());
    shiftStreamIds(batch, 2 * BATCH);
    wire.receive(windowUpdate(BATCH * 200), clock.monotonicMs());
  }
  const { user, system } = process.cpuUsage(cpuBefore);
  const after = readLog();
  assert.equal(output.responses, count, "responses sent");
  if (before === undefined || after === undefined) {
    assert.equal(output.dataBytes, count * MESSAGE.length, "bytes echoed");
  } else {
    const appended = { records: count, bytes: count * VALUE_BYTES };
    verifyGrowth({ before, after, appended });
  }
  return (user + system) / count;
}
