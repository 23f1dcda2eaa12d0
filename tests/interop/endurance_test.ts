/**
 * Stresses the gRPC server with thousands of short connections, clients that
 * disconnect mid-stream, and stalled readers. The server runs in its own
 * process with mutual TLS, and must keep responding and release its memory.
 */
import assert from "node:assert/strict";
import tls, { type TLSSocket } from "node:tls";
import { dialGrpc, type GrpcLink } from "../../net/protocol/grpc/dial.ts";
import { frameMessage } from "../../net/protocol/grpc/framing.ts";
import {
  createClientConnection,
  defaultHttp2Limits,
} from "../../net/protocol/http2/mod.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { type Child, startChild } from "../support/child.ts";
import { LINUX, testWith } from "../support/requirements.ts";
import {
  makeTestCertificates,
  type TestCertificates,
} from "../support/test_certificates.ts";
import { INTEROP_DIRECTORY } from "./programs.ts";

const CONNECTS = 5_000;
const CONNECT_CONCURRENCY = 50;
const KILLED_CLIENTS = 300;
const STALLED_READERS = 100;
const GROWTH_MAX_MIB = 50;
/**
 * Maximum memory growth while the readers stall. Each may hold its stream's
 * queue and one write.
 */
const STALLED_MAX_MIB = 300;
const LARGE_STREAM = new TextEncoder().encode("100000 10000");
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const encode = (text: string) => new TextEncoder().encode(text);

/** The server under test and its certificates. */
interface Fixture {
  readonly server: Child;
  readonly certificates: TestCertificates;
}

function connect({ server, certificates }: Fixture): Promise<GrpcLink> {
  return dialGrpc({
    host: "127.0.0.1",
    port: server.port,
    tls: certificates.root,
    clock: createClock(),
    scheduler: createScheduler(),
  });
}

async function callOnce(fixture: Fixture): Promise<void> {
  const link = await connect(fixture);
  const response = await link.client.unary("/test.v1.Echo/Unary", encode("a"));
  assert.equal(response.length, 1);
  link.close();
}

async function runConcurrently(
  { count, concurrency }: { count: number; concurrency: number },
  run: () => Promise<void>,
): Promise<void> {
  let left = count;
  const worker = async () => {
    while (left-- > 0) await run();
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

/** Requests a large stream and returns the paused socket once data arrives. */
async function startStream(
  { server, certificates }: Fixture,
): Promise<TLSSocket> {
  const socket = tls.connect({
    host: "127.0.0.1",
    port: server.port,
    servername: "localhost",
    ...certificates.root,
    ALPNProtocols: ["h2"],
  });
  socket.on("error", () => undefined);
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  const machine = createClientConnection({
    limits: defaultHttp2Limits,
    nowMs: 0,
  });
  const streamId = machine.request([
    [":method", "POST"],
    [":scheme", "https"],
    [":path", "/test.v1.Echo/ServerStream"],
    [":authority", "test"],
    ["content-type", "application/grpc"],
    ["te", "trailers"],
  ], { endStream: false });
  assert.ok(streamId !== undefined);
  machine.sendData(streamId, frameMessage(LARGE_STREAM), { endStream: true });
  for (const bytes of machine.takeOutput()) socket.write(bytes);
  await new Promise((resolve) => socket.once("data", resolve));
  socket.pause();
  return socket;
}

const printLine = (line: string) => Deno.stderr.writeSync(encode(`${line}\n`));

function rssMiB(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) / 1024;
}

/**
 * Waits until all other connections are closed, and returns the server's
 * resident memory.
 */
async function settledMiB(fixture: Fixture): Promise<number> {
  const link = await connect(fixture);
  const idle = async () =>
    decode(await link.client.unary("/test.v1.Echo/Idle", encode("")));
  const deadlineMs = performance.now() + 20_000;
  while (await idle() !== "1") {
    assert.ok(performance.now() < deadlineMs, "connections were leaked");
  }
  await idle();
  link.close();
  return rssMiB(fixture.server.pid);
}

testWith(
  LINUX,
  "the gRPC server survives connection churn, killed clients and stalled readers",
  async (context) => {
    const certificates = makeTestCertificates();
    const server = await startChild(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--v8-flags=--expose-gc",
        `${INTEROP_DIRECTORY}../support/echo_main.ts`,
        certificates.directory,
      ],
    });
    const fixture = { server, certificates };
    await runConcurrently(
      { count: 1_000, concurrency: 20 },
      () => callOnce(fixture),
    );
    const startMiB = await settledMiB(fixture);
    const checkMemory = async () => {
      const nowMiB = await settledMiB(fixture);
      printLine(`${nowMiB.toFixed(0)} MiB, initially ${startMiB.toFixed(0)}`);
      assert.ok(nowMiB <= startMiB + GROWTH_MAX_MIB, `${nowMiB} MiB`);
    };

    await context.step(`${CONNECTS} short connections`, async () => {
      const load = { count: CONNECTS, concurrency: CONNECT_CONCURRENCY };
      await runConcurrently(load, () => callOnce(fixture));
      await checkMemory();
    });
    await context.step(
      `${KILLED_CLIENTS} clients killed mid-stream`,
      async () => {
        await runConcurrently(
          { count: KILLED_CLIENTS, concurrency: 20 },
          async () => {
            (await startStream(fixture)).destroy();
          },
        );
        await callOnce(fixture);
        await checkMemory();
      },
    );
    await context.step(
      `${STALLED_READERS} stalled readers`,
      async () => {
        const sockets: TLSSocket[] = [];
        await runConcurrently(
          { count: STALLED_READERS, concurrency: 20 },
          async () => {
            sockets.push(await startStream(fixture));
          },
        );
        await runConcurrently(
          { count: 100, concurrency: 10 },
          () => callOnce(fixture),
        );
        const stalledMiB = rssMiB(server.pid);
        printLine(`${stalledMiB.toFixed(0)} MiB with stalled readers`);
        assert.ok(stalledMiB < startMiB + STALLED_MAX_MIB, `${stalledMiB} MiB`);
        for (const socket of sockets) socket.destroy();
        await checkMemory();
      },
    );
    await callOnce(fixture);
    const { code, signal } = await server.stop();
    assert.deepEqual({ code, signal }, { code: 0, signal: null });
    certificates.remove();
  },
);
