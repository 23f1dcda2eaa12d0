/**
 * Tests that malformed and oversized requests are rejected cheaply, and never
 * cause an internal error.
 */
import assert from "node:assert/strict";
import {
  StatusError,
  type StatusName,
  statusName,
} from "../../../../net/protocol/grpc/status.ts";
import { writeField } from "../../../../core/log/record/record.ts";
import { HealthService } from "../../../../net/gateway/grpc/health_service.ts";
import { reflectionMethods } from "../../../../net/gateway/grpc/reflection.ts";
import { makeGrpcPair } from "../../../support/grpc_pair.ts";
import type { GrpcClient } from "../../../../net/protocol/grpc/grpc_client.ts";
import {
  encodeConsumeRequest,
  REQUEST_RECORDS_MAX,
} from "../../../../net/rpc/log_messages.ts";
import { CLIENT, MemoryCluster } from "../../../support/memory_cluster.ts";
import { makeLogService } from "../../../support/log_service.ts";
import { fc } from "../../../support/property.ts";
import { scale } from "../../../support/scale.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";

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

/** The statuses that indicate a failure of the handler itself. */
const INTERNAL_ERRORS: readonly StatusName[] = ["UNKNOWN", "INTERNAL"];

async function statusNameAfter(response: Promise<unknown>): Promise<string> {
  try {
    await response;
    return "OK";
  } catch (error) {
    assert.ok(error instanceof StatusError, String(error));
    return statusName(error.code);
  }
}

async function assertNoInternalError(
  client: GrpcClient,
  path: string,
  bytes: Uint8Array,
): Promise<void> {
  const outcome = await statusNameAfter(client.unary(path, bytes));
  const isInternal = INTERNAL_ERRORS.some((name) => name === outcome);
  assert.ok(!isInternal, `${path} of ${bytes.toHex()} is ${outcome}`);
}

Deno.test("arbitrary bytes never cause an internal error", async () => {
  const { client } = await new MemoryCluster().node("a").dial(CLIENT);
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 64 }),
    // A low field number with any wire type, followed by arbitrary bytes.
    fc.tuple(fc.integer({ min: 8, max: 127 }), fc.uint8Array({ maxLength: 16 }))
      .map(([tag, rest]) => Uint8Array.of(tag, ...rest)),
  );
  await fc.assert(
    fc.property(
      fc.constantFrom(...UNARY),
      bytes,
      async (path, message) => {
        await assertNoInternalError(client, path, message);
      },
    ),
    { numRuns: scale({ small: 200, full: 1_000 }) },
  );
});

Deno.test("Consume and ConsumeStream handle any offset, size, start and consistency level", async () => {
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
    fc.property(request, async (consume) => {
      const bytes = encodeConsumeRequest(consume);
      await assertNoInternalError(pair.client, "/log.v1.Log/Consume", bytes);
      const stream = pair.client.serverStream(
        "/log.v1.Log/ConsumeStream",
        bytes,
      );
      const outcome = await statusNameAfter(Array.fromAsync(stream));
      assert.ok(
        ["OK", "OUT_OF_RANGE", "INVALID_ARGUMENT"].includes(outcome),
        outcome,
      );
    }),
    { numRuns: 200 },
  );
});

/** Returns a string field of 3 MiB that repeats one byte. */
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

/**
 * Asserts that a request takes little CPU time. The best of three runs counts,
 * since the first includes compilation.
 */
async function assertCheap(request: () => Promise<void>): Promise<void> {
  const times: number[] = [];
  for (let n = 0; n < 3; n++) {
    const startMs = threadCpuMs();
    await request();
    times.push(threadCpuMs() - startMs);
  }
  assert.ok(Math.min(...times) < REQUEST_MS_MAX, `${times} ms`);
}

Deno.test("a log name of megabytes is rejected quickly, and not echoed", async () => {
  const { client } = await new MemoryCluster().node("a").dial(CLIENT);
  for (const byte of [0x61, 0x01]) {
    for (const path of ["/log.v1.Log/Produce", "/log.v1.Log/Consume"]) {
      const text = longText(10, byte);
      await assertCheap(async () => {
        const error = await client.unary(path, text).catch((error) => error);
        assert.ok(error instanceof StatusError);
        assert.ok(error.message.length <= 1_024);
      });
    }
  }
});

Deno.test("health and reflection do not echo long names", async () => {
  const health = new HealthService(["log.v1.Log"], "serving");
  const methods = new Map([...health.methods(), ...reflectionMethods([])]);
  const { client } = makeGrpcPair({ methods });
  const name = longText(1, 1);
  await assertCheap(() =>
    assert.rejects(
      client.unary("/grpc.health.v1.Health/Check", name),
      /limit is 65536 bytes/,
    )
  );
  const unknown = bytesField(4, new Uint8Array(60_000).fill(1));
  await assertCheap(async () => {
    const reflection = client.bidi(
      "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    );
    reflection.requests.send(unknown);
    reflection.requests.end();
    const responses = await Array.fromAsync(reflection.responses);
    assert.ok(responses[0]!.length < 1_024);
  });
});

Deno.test("Produce quickly rejects messages with too many fields or records", async () => {
  const { pair } = await makeLogService();
  const repeated = (bytes: number[]) => {
    const count = Math.floor((3 << 20) / bytes.length);
    const all = new Uint8Array(count * bytes.length);
    for (let n = 0; n < count; n++) all.set(bytes, n * bytes.length);
    return all;
  };
  const hostile = [
    // Unknown fields, alone and between records.
    repeated([0x98, 6, 1]),
    repeated([0x5a, 0, 0x98, 6, 1]),
    // The log name, repeated.
    repeated([0x52, 1, 0x61]),
    // Over a million empty records.
    repeated([0x5a, 0]),
  ];
  for (const message of hostile) {
    await assertCheap(async () => {
      const outcome = await statusNameAfter(
        pair.client.unary("/log.v1.Log/Produce", message),
      );
      const isRejected = outcome === "INVALID_ARGUMENT" ||
        outcome === "RESOURCE_EXHAUSTED";
      assert.ok(isRejected, outcome);
    });
  }
});

Deno.test("Produce quickly strips the offsets of 150,000 records", async () => {
  const { pair, log } = await makeLogService();
  const record = [0x5a, 2, 0x10, 1];
  const message = new Uint8Array(REQUEST_RECORDS_MAX * record.length)
    .map((_, at) => record[at % record.length]!);
  await assertCheap(async () => {
    await pair.client.unary("/log.v1.Log/Produce", message);
  });
  assert.equal(log.stableOffset, 3 * REQUEST_RECORDS_MAX);
});
