/**
 * Tests recovery from file descriptor exhaustion. Deno stops accepting
 * connections permanently when it runs out of descriptors, so the listener must
 * reopen its port once the flood is over.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import net, { type Socket } from "node:net";
import { dialGrpc } from "../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";

const SERVER = join(import.meta.dirname ?? ".", "../support/echo_main.ts");
const FILES_MAX = 100;
const CONNECTIONS = 200;
const WATCH_MS = 700;
const RECOVERY_MS_MAX = 30_000;

Deno.test("a listener recovers after running out of file descriptors", async () => {
  const run =
    `"${Deno.execPath()}" run -A --no-check "${SERVER}" insecure ${WATCH_MS}`;
  const child = new Deno.Command("sh", {
    args: ["-c", `ulimit -n ${FILES_MAX}; exec ${run}`],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const reader = child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  const port = Number(/\d+/.exec((await reader.read()).value ?? "")?.[0]);
  await call(port, 5_000);
  const sockets = Array.from({ length: CONNECTIONS }, () => connect(port));
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  for (const socket of sockets) socket.destroy();
  const startedMs = performance.now();
  await untilServed(port, startedMs + RECOVERY_MS_MAX);
  console.log(
    `recovered after ${(performance.now() - startedMs).toFixed()} ms`,
  );
  child.kill("SIGKILL");
  await child.status;
  await reader.cancel();
  await child.stdin.close().catch(() => undefined);
});

function connect(port: number): Socket {
  const socket = net.connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  return socket;
}

async function untilServed(port: number, deadlineMs: number): Promise<void> {
  for (;;) {
    try {
      return await call(port, 1_000);
    } catch (error) {
      assert.ok(performance.now() < deadlineMs, String(error));
    }
  }
}

async function call(port: number, connectTimeoutMs: number): Promise<void> {
  const link = await dialGrpc({
    host: "127.0.0.1",
    port,
    tls: undefined,
    clock: createClock(),
    scheduler: createScheduler(),
    connectTimeoutMs,
  });
  await link.client.unary("/test.v1.Echo/Unary", new Uint8Array(1));
  link.close();
}
