/**
 * Runs the echo server as a separate process, for tests and benchmarks that
 * measure or kill it.
 *
 * Usage: `echo_main.ts CERTIFICATE_DIRECTORY|insecure [WATCH_MS]`
 *
 * The server prints its port and exits when stdin is closed. It detects a dead
 * listener within twice WATCH_MS. The additional method "/test.v1.Echo/Idle"
 * releases unused memory (with --expose-gc) and returns the number of open
 * connections.
 */
import process from "node:process";
import { startEchoServer } from "./echo_server.ts";
import { readTestCertificates } from "./test_certificates.ts";

// Initialize signal handling early, as an agent does. Deno needs file
// descriptors for that, and panics if none are left.
Deno.addSignalListener("SIGHUP", () => {});

const directory = Deno.args[0] ?? "insecure";
const watchMs = Number(Deno.args[1]);
const server = await startEchoServer({
  tls: directory === "insecure"
    ? undefined
    : readTestCertificates(directory).server,
  messageSizeMaxBytes: 64 * 1024 * 1024,
  ...(watchMs > 0 &&
    { watch: { intervalMs: watchMs, probeTimeoutMs: watchMs } }),
  extraMethods: new Map([["/test.v1.Echo/Idle", {
    kind: "unary",
    handle: () => {
      collectGarbage();
      return new TextEncoder().encode(String(server.listener.connectionCount));
    },
  }]]),
});
process.stdout.write(`${server.port}\n`);
for await (const _chunk of Deno.stdin.readable);
await server.stop();

/**
 * Collects garbage and makes the allocator return free pages, so that only
 * memory in use is measured.
 */
function collectGarbage(): void {
  const { gc } = globalThis as { gc?: () => void };
  gc?.();
  if (Deno.build.os !== "linux") return;
  const libc = Deno.dlopen("libc.so.6", {
    malloc_trim: { parameters: ["usize"], result: "i32" },
  });
  libc.symbols.malloc_trim(0n);
  libc.close();
}
