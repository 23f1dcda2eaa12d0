/** Requests that no client of ours makes: each is refused, none is our fault. */
import assert from "node:assert/strict";
import {
  StatusError,
  type StatusName,
  statusName,
} from "../../../net/protocol/grpc/status.ts";
import { writeField } from "../../../core/log/record.ts";
import { HealthService } from "../../../net/rpc/health_service.ts";
import { reflectionMethods } from "../../../net/rpc/reflection.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import type { GrpcClient } from "../../../net/protocol/grpc/grpc_client.ts";
import {
  encodeConsumeRequest,
  REQUEST_RECORDS_MAX,
} from "../../../net/rpc/log_messages.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";
import { makeLogService } from "../../support/log_service.ts";
import { fc } from "../../support/property.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";

const UNARY = [
  "/log.v1.Log/Produce",
  "/log.v1.Log/Consume",
  "/log.v1.Log/GetServers",
  "/proglog.v1.Admin/GetStatus",
  "/proglog.v1.Admin/Trim",
  "/proglog.v1.Admin/Members",
  "/proglog.v1.Admin/TransferLeader",
  "/proglog.v1.Admin/RemoveNode",
  "/proglog.v1.Admin/GossipKey",
];

/** "UNKNOWN" and "INTERNAL" are what a handler that failed answers. */
const OUR_FAULT: readonly StatusName[] = ["UNKNOWN", "INTERNAL"];

async function outcomeOf(answer: Promise<unknown>): Promise<string> {
  try {
    await answer;
    return "OK";
  } catch (error) {
    assert.ok(error instanceof StatusError, String(error));
    return statusName(error.code);
  }
}

async function assertRefused(
  client: GrpcClient,
  path: string,
  bytes: Uint8Array,
): Promise<void> {
  const outcome = await outcomeOf(client.unary(path, bytes));
  const isOurs = OUR_FAULT.some((name) => name === outcome);
  assert.ok(!isOurs, `${path} of ${bytes.toHex()} is ${outcome}`);
}

Deno.test("no request that is not protobuf makes a handler fail", async () => {
  const { client } = await new MemoryCluster().node("a").dial(CLIENT);
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 64 }),
    // A known field number with any wire type, and then anything.
    fc.tuple(fc.integer({ min: 8, max: 127 }), fc.uint8Array({ maxLength: 16 }))
      .map(([tag, rest]) => Uint8Array.of(tag, ...rest)),
  );
  await fc.assert(
    fc.asyncProperty(
      fc.constantFrom(...UNARY),
      bytes,
      async (path, message) => {
        await assertRefused(client, path, message);
      },
    ),
    { numRuns: 1_000 },
  );
});

Deno.test("Consume and ConsumeStream bear every offset, size, start and level", async () => {
  const { pair } = await makeLogService();
  const request = fc.record({
    offset: fc.maxSafeNat(),
    batchBytesMax: fc.constantFrom(0, 1, 2 ** 31, Number.MAX_SAFE_INTEGER),
    stopsAtEnd: fc.constant(true),
    log: fc.constantFrom("", "default", "\u0000", "x".repeat(10_000)),
    start: fc.constantFrom(
      "offset" as const,
      "earliest" as const,
      "latest" as const,
      "tail" as const,
      "time" as const,
    ),
    consistency: fc.constantFrom("local" as const, "linearizable" as const),
  });
  await fc.assert(
    fc.asyncProperty(request, async (consume) => {
      const bytes = encodeConsumeRequest(consume);
      await assertRefused(pair.client, "/log.v1.Log/Consume", bytes);
      const stream = pair.client.serverStream(
        "/log.v1.Log/ConsumeStream",
        bytes,
      );
      const outcome = await outcomeOf(Array.fromAsync(stream));
      assert.ok(
        ["OK", "OUT_OF_RANGE", "INVALID_ARGUMENT"].includes(outcome),
        outcome,
      );
    }),
    { numRuns: 200 },
  );
});

/** One text of so many bytes, as field `field`. */
function longText(field: number, byte: number): Uint8Array {
  return bytesField(field, new Uint8Array(3 << 20).fill(byte));
}

function bytesField(field: number, value: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(value.length + 16);
  const end = writeField(bytes, 0, { tag: field * 8 + 2, value });
  return bytes.subarray(0, end);
}

/** Processor time of one request. 5 to 30 ms is typical; a busy machine needs more. */
const REQUEST_MS_MAX = 200;

/** The best of three: the first one may compile what it runs. */
async function isCheap(request: () => Promise<void>): Promise<void> {
  const times: number[] = [];
  for (let n = 0; n < 3; n++) {
    const startMs = threadCpuMs();
    await request();
    times.push(threadCpuMs() - startMs);
  }
  assert.ok(Math.min(...times) < REQUEST_MS_MAX, `${times} ms`);
}

Deno.test("a name of megabytes is refused in milliseconds, and not sent back", async () => {
  const { client } = await new MemoryCluster().node("a").dial(CLIENT);
  for (const byte of [0x61, 0x01]) {
    for (const path of ["/log.v1.Log/Produce", "/log.v1.Log/Consume"]) {
      const text = longText(10, byte);
      await isCheap(async () => {
        const error = await client.unary(path, text).catch((error) => error);
        assert.ok(error instanceof StatusError);
        assert.ok(error.message.length <= 1_024);
      });
    }
  }
});

Deno.test("health and reflection send nothing long back", async () => {
  const health = new HealthService(["log.v1.Log"], "serving");
  const methods = new Map([...health.methods(), ...reflectionMethods([])]);
  const { client } = makeGrpcPair({ methods });
  const name = longText(1, 1);
  await isCheap(() =>
    assert.rejects(
      client.unary("/grpc.health.v1.Health/Check", name),
      /limit is 65536 bytes/,
    )
  );
  const unknown = bytesField(4, new Uint8Array(60_000).fill(1));
  await isCheap(async () => {
    const reflection = client.bidi(
      "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    );
    reflection.requests.send(unknown);
    reflection.requests.end();
    const answers = await Array.fromAsync(reflection.responses);
    assert.ok(answers[0]!.length < 1_024);
  });
});

Deno.test("Produce is refused where its fields are made to cost time", async () => {
  const { pair } = await makeLogService();
  const repeated = (bytes: number[]) => {
    const count = Math.floor((3 << 20) / bytes.length);
    const all = new Uint8Array(count * bytes.length);
    for (let n = 0; n < count; n++) all.set(bytes, n * bytes.length);
    return all;
  };
  const hostile = [
    // Unknown fields alone, and between records that they part.
    repeated([0x98, 6, 1]),
    repeated([0x5a, 0, 0x98, 6, 1]),
    // The name of the log again and again.
    repeated([0x52, 1, 0x61]),
    // Over a million empty records.
    repeated([0x5a, 0]),
  ];
  for (const message of hostile) {
    await isCheap(async () => {
      const outcome = await outcomeOf(
        pair.client.unary("/log.v1.Log/Produce", message),
      );
      const isRefused = outcome === "INVALID_ARGUMENT" ||
        outcome === "RESOURCE_EXHAUSTED";
      assert.ok(isRefused, outcome);
    });
  }
});

Deno.test("Produce takes the offsets out of 150,000 records in milliseconds", async () => {
  const { pair, log } = await makeLogService();
  const record = [0x5a, 2, 0x10, 1];
  const message = new Uint8Array(REQUEST_RECORDS_MAX * record.length)
    .map((_, at) => record[at % record.length]!);
  await isCheap(async () => {
    await pair.client.unary("/log.v1.Log/Produce", message);
  });
  assert.equal(log.nextOffset, 3 * REQUEST_RECORDS_MAX);
});
