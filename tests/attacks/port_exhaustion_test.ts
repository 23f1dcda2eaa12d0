/**
 * Floods an agent with more unauthenticated connections than it accepts, and
 * reopens each one that it closes. Clients and a joining node must still be
 * served, and memory use and log volume must stay bounded.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { Socket } from "node:net";
import { join } from "node:path";
import tls from "node:tls";
import { fromBinary } from "@bufbuild/protobuf";
import { GrpcLink } from "../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { GetServersResponseSchema } from "../../net/rpc/gen/log/v1/log_pb.ts";
import { checkCertificateHost } from "../../net/transport/certificate_hosts.ts";
import { PROTOCOL_GRPC } from "../../net/transport/types.ts";
import { Workspace } from "../e2e/support/process.ts";
import { PYTHON, python } from "../interop/programs.ts";
import { allOf, LINUX, testWith } from "../support/requirements.ts";
import { MEMORY_MAX_MB, pause, Victim } from "./support/victim.ts";

const HERE = import.meta.dirname ?? ".";
const HOST = "127.0.0.1";
const GET_SERVERS = "/log.v1.Log/GetServers";
const CONNECTIONS = 10_050;
/**
 * Minimum duration of the flood. It also lasts until the new node has joined.
 */
const SECONDS_MIN = 8;
/**
 * Maximum CPU time that the agent may use from when a connection enters its accept
 * queue until the response, which approximates the latency on an idle machine. A
 * call behind a full queue takes about 1.2 s.
 *
 * The time before that is excluded. The flood overflows the queue, so the kernel
 * drops TCP handshakes at random, and the client retransmits them after seconds.
 */
const CALL_MS_MAX = 3_000;
/** A timeout that only detects a hang. It allows for ten retransmitted SYNs. */
const CONNECT_TIMEOUT_MS = 100_000;
const QUEUE_POLL_MS = 100;
const LOG_LINES_PER_SECOND_MAX = 30;

for (
  const [name, payload] of [
    ["a flood of idle connections does not lock out clients", "nothing"],
    ["a flood of partial handshakes does not lock out clients", "hello"],
    ["a flood of random bytes does not lock out clients", "noise"],
  ] as const
) testWith(allOf(LINUX, python()), name, () => runFlood(payload));

function runFlood(payload: string): Promise<void> {
  return Workspace.use(async (workspace) => {
    const agent = await workspace.agent({ name: "first" });
    const victim = new Victim(agent, workspace);
    const beforeMb = victim.residentMb;
    const linesBefore = agent.log.split("\n").length;
    const flood = startFlood(agent.rpcPort, payload);
    await flood.ready;
    const join = ["--join", `127.0.0.1:${agent.gossipPort}`];
    const startedMs = performance.now();
    const seconds = () => (performance.now() - startedMs) / 1_000;
    const joining = workspace.agent({ name: "second", args: join });
    const tookMs: number[] = [];
    let serverCount = 0;
    while (serverCount < 2 || seconds() < SECONDS_MIN) {
      const call = await measureCall(victim);
      serverCount = call.serverCount;
      tookMs.push(call.cpuMs);
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
    await joining;
    const linesMax = LOG_LINES_PER_SECOND_MAX * Math.ceil(seconds());
    const lines = agent.log.split("\n").length - linesBefore;
    const { residentMb } = victim;
    const reopened = await flood.end();
    console.log(
      `memory ${beforeMb.toFixed()} -> at most ${residentMb.toFixed()} MB; ` +
        `calls cost ${tookMs} ms; ` +
        `${reopened} connections reopened, ${lines} log lines`,
    );
    assert.ok(Math.max(...tookMs) < CALL_MS_MAX, tookMs.join(" "));
    assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
    assert.ok(lines < linesMax, `${lines} lines`);
  });
}

/** Starts the flood. `payload` selects what each connection sends. */
function startFlood(port: number, payload: string) {
  const child = new Deno.Command(PYTHON, {
    args: [
      join(HERE, "support/idle_connections.py"),
      `${port}`,
      `${CONNECTIONS}`,
      payload,
    ],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const lines = readLines(child.stdout);
  return {
    ready: lines.next(),
    /**
     * Stops the flood and returns the number of connections that were reopened.
     */
    async end(): Promise<number> {
      await child.stdin.close();
      const { value } = await lines.next();
      await child.status;
      return Number(value);
    },
  };
}

async function* readLines(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
): AsyncGenerator<string> {
  let text = "";
  for await (const chunk of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (text + chunk).split("\n");
    text = lines.pop() ?? "";
    yield* lines;
  }
}

/**
 * Calls `GetServers` on a new connection. Returns the number of servers, and the CPU
 * time that the agent used after the connection entered its accept queue.
 */
async function measureCall(
  victim: Victim,
): Promise<{ serverCount: number; cpuMs: number }> {
  const socket = tls.connect({
    ...victim.identities.root,
    host: HOST,
    port: victim.port,
    ALPNProtocols: [PROTOCOL_GRPC],
    checkServerIdentity: (_name, certificate) =>
      checkCertificateHost(HOST, certificate),
  });
  const timer = setTimeout(
    () => socket.destroy(new Error(`No response in ${CONNECT_TIMEOUT_MS} ms`)),
    CONNECT_TIMEOUT_MS,
  );
  try {
    await once(socket, "connect");
    const queued = waitUntilQueued(victim, socket);
    const serverCount = await countServers(victim, socket);
    const cpuAfterMs = victim.cpuMs;
    const cpuBeforeMs = await queued;
    assert.ok(
      cpuBeforeMs !== undefined,
      "The connection is not in /proc/net/tcp",
    );
    return { serverCount, cpuMs: Math.max(0, cpuAfterMs - cpuBeforeMs) };
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}

/**
 * Waits until the agent's end of a connection is established, and returns the agent's
 * CPU time at that moment, or undefined if the socket closes first. The "connect"
 * event is too early, because a full accept queue also drops the last ACK of the TCP
 * handshake.
 */
async function waitUntilQueued(
  victim: Victim,
  socket: Socket,
): Promise<number | undefined> {
  const [local, remote] = [victim.port, socket.localPort!]
    .map((port) => port.toString(16).toUpperCase().padStart(4, "0"));
  // The kernel prints 127.0.0.1 as 0100007F, and the state ESTABLISHED as 01.
  const entry = `0100007F:${local} 0100007F:${remote} 01 `;
  while (!socket.destroyed) {
    const { cpuMs } = victim;
    const table = await Deno.readTextFile("/proc/net/tcp");
    if (table.includes(entry)) return cpuMs;
    await pause(QUEUE_POLL_MS);
  }
  return undefined;
}

/** Completes the TLS handshake on `socket` and returns the number of servers. */
async function countServers(
  { port, identities }: Victim,
  socket: Socket,
): Promise<number> {
  await once(socket, "secureConnect");
  const link = new GrpcLink({
    host: HOST,
    port,
    tls: identities.root,
    clock: createClock(),
    scheduler: createScheduler(),
  }, socket);
  await link.waitUntilReady(CONNECT_TIMEOUT_MS);
  const response = await link.client.unary(GET_SERVERS, new Uint8Array(0));
  return fromBinary(GetServersResponseSchema, response).servers.length;
}
