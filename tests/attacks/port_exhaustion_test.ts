/**
 * Floods an agent with more unauthenticated connections than it accepts, and
 * reopens each one that it closes. Clients and a joining node must still be
 * served, and memory use and log volume must stay bounded.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { fromBinary } from "@bufbuild/protobuf";
import { dialGrpc } from "../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../net/os/clock.ts";
import { GetServersResponseSchema } from "../../net/rpc/gen/log/v1/log_pb.ts";
import { Workspace } from "../e2e/support/process.ts";
import { PYTHON, python } from "../interop/programs.ts";
import { allOf, LINUX, testWith } from "../support/requirements.ts";
import { MEMORY_MAX_MB, Victim } from "./support/victim.ts";

const HERE = import.meta.dirname ?? ".";
const GET_SERVERS = "/log.v1.Log/GetServers";
const CONNECTIONS = 10_050;
/**
 * Minimum duration of the flood. It also lasts until the new node has joined.
 */
const SECONDS_MIN = 8;
/**
 * Maximum CPU time that the agent may use between a client's connect and its
 * response, which approximates the latency on an idle machine. The first call
 * competes with ten thousand new connections and takes about 0.7 s.
 */
const CALL_MS_MAX = 3_000;
/** A generous timeout that allows for a busy machine. */
const CONNECT_TIMEOUT_MS = 20_000;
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
      const cpuBeforeMs = victim.cpuMs;
      serverCount = await countServers(victim);
      tookMs.push(victim.cpuMs - cpuBeforeMs);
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

/** Calls `GetServers` on a new connection and returns the number of servers. */
async function countServers({ port, identities }: Victim): Promise<number> {
  const link = await dialGrpc({
    host: "127.0.0.1",
    port,
    tls: identities.root,
    clock: createClock(),
    scheduler: createScheduler(),
    connectTimeoutMs: CONNECT_TIMEOUT_MS,
  });
  try {
    const response = await link.client.unary(GET_SERVERS, new Uint8Array(0));
    return fromBinary(GetServersResponseSchema, response).servers.length;
  } finally {
    link.close();
  }
}
