/**
 * Tests that small compressed requests that expand to megabytes cannot block an
 * agent's event loop or exhaust its memory.
 */
import assert from "node:assert/strict";
import {
  bytesField,
  grpcHeaders,
  gzipped,
  message,
  RawH2,
} from "./support/raw_h2.ts";
import {
  MEMORY_MAX_MB,
  pause,
  WAIT_MAX_MS,
  withVictim,
} from "./support/victim.ts";

const MIB = 1024 * 1024;
const GZIP: [string, string][] = [["grpc-encoding", "gzip"]];
/**
 * Maximum CPU time for one request, including its handshake and the concurrent
 * health checks. 30 ms is typical.
 */
const CPU_MAX_MS = 200;

/** Returns about `bytes` bytes that repeat `pattern`. */
function filled(bytes: number, ...pattern: number[]): Uint8Array {
  const all = new Uint8Array(bytes - bytes % pattern.length);
  for (let at = 0; at < all.length; at += pattern.length) all.set(pattern, at);
  return all;
}

const REQUESTS: readonly [name: string, path: string, body: Uint8Array][] = [
  [
    "a 15 MiB log name of letters",
    "/log.v1.Log/Consume",
    bytesField(10, filled(15 * MIB, 0x61)),
  ],
  [
    "a 7 MiB log name of control characters",
    "/log.v1.Log/Produce",
    bytesField(10, filled(7 * MIB, 1)),
  ],
  [
    "a 7 MiB log name of multi-byte characters",
    "/log.v1.Log/Produce",
    bytesField(10, filled(7 * MIB, 0xe2, 0x82, 0xac)),
  ],
  [
    "a 15 MiB health service name",
    "/grpc.health.v1.Health/Check",
    bytesField(1, filled(15 * MIB, 1)),
  ],
  [
    "a 15 MiB reflection symbol",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    bytesField(4, filled(15 * MIB, 0x61)),
  ],
  ["unknown fields", "/log.v1.Log/Produce", filled(8 * MIB, 0x98, 6, 1)],
  [
    "records interleaved with unknown fields",
    "/log.v1.Log/Produce",
    filled(8 * MIB, 0x5a, 0, 0x98, 6, 1),
  ],
  ["empty records", "/log.v1.Log/Produce", filled(8 * MIB, 0x5a, 0)],
  [
    "a repeated log name field",
    "/log.v1.Log/Produce",
    filled(8 * MIB, 0x52, 1, 0x61),
  ],
  [
    "unknown fields in an Admin request",
    "/proglog.v1.Admin/GetStatus",
    filled(15 * MIB, 0x98, 6, 1),
  ],
];

Deno.test("compressed requests from an unauthorized client use little CPU time", async (t) => {
  await withVictim(async (victim) => {
    for (const [name, path, body] of REQUESTS) {
      await t.step(name, async () => {
        const compressed = message(gzipped(body), true);
        const costs: number[] = [];
        // Take the best of three runs, because the first may include JIT
        // compilation.
        for (let n = 0; n < 3; n++) {
          const { cpuMs } = await victim.measure(async () => {
            const raw = await RawH2.connect(
              victim.port,
              victim.identities.nobody,
            );
            const head = grpcHeaders(path, GZIP);
            raw.call({ streamId: 1, head, body: compressed, end: "ended" });
            await raw.untilStreamEnds(1);
            raw.close();
          });
          costs.push(cpuMs);
        }
        console.log(
          `${name}: ${compressed.length} bytes, ${costs} ms`,
        );
        assert.ok(
          Math.min(...costs) < CPU_MAX_MS,
          `used ${costs} ms of CPU time`,
        );
      });
    }

    await t.step("900 rejected log names are not retained", async () => {
      const { residentMb, waitMs } = await victim.measure(async () => {
        const raw = await RawH2.connect(victim.port, victim.identities.nobody);
        for (let n = 0; n < 900; n++) {
          const name = new TextEncoder().encode(`${n}`.padEnd(60_000, "a"));
          const body = message(gzipped(bytesField(10, name)), true);
          const head = grpcHeaders("/log.v1.Log/Consume", GZIP);
          raw.call({ streamId: 2 * n + 1, head, body, end: "ended" });
          if (n % 100 === 0) await pause(20);
        }
        await pause(500);
        raw.close();
      });
      assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
      assert.ok(waitMs < WAIT_MAX_MS, `waited ${waitMs} ms`);
    });
  });
});
