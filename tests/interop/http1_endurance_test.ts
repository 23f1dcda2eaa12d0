/**
 * Stresses an agent's HTTP/1.1 server with thousands of short connections,
 * clients that disconnect mid-response, and stalled readers. The agent must
 * keep responding and then shut down cleanly.
 */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { Workspace } from "../e2e/support/process.ts";
import { LINUX, testWith } from "../support/requirements.ts";

const CONNECTS = 5_000;
const KILLED_CLIENTS = 300;
const STALLED_READERS = 100;
/**
 * Maximum memory growth while the readers stall. Each may hold its queue, one
 * JSON message and that message's records.
 */
const STALLED_MAX_MIB = 300;

interface Address {
  readonly hostname: string;
  readonly port: number;
}

function encodeRequest(method: string, body: string): Uint8Array {
  return new TextEncoder().encode(
    `POST /log.v1.Log/${method} HTTP/1.1\r\nHost: a\r\n` +
      `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
}

const GET_SERVERS = encodeRequest("GetServers", "{}");
const FOLLOW = encodeRequest("ConsumeStream", "{}");

/** Sends a request, checks the status line, and returns the open connection. */
async function startRequest(
  address: Address,
  request: Uint8Array,
): Promise<Deno.Conn> {
  const connection = await Deno.connect(address);
  await connection.write(request);
  const start = new Uint8Array(15);
  await connection.read(start);
  assert.equal(new TextDecoder().decode(start), "HTTP/1.1 200 OK");
  return connection;
}

async function runConcurrently(
  count: number,
  run: () => Promise<void>,
): Promise<void> {
  let left = count;
  const worker = async () => {
    while (left-- > 0) await run();
  };
  await Promise.all(Array.from({ length: 50 }, worker));
}

function rssMiB(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) / 1024;
}

testWith(
  LINUX,
  "HTTP/1.1 survives connection churn, killed clients and stalled readers",
  (t) =>
    Workspace.use(async (workspace) => {
      const agent = await workspace.agent({ args: ["--insecure"] });
      const address = { hostname: agent.host, port: agent.rpcPort };
      const client = createClient({
        addrs: [`${agent.host}:${agent.rpcPort}`],
      });
      const record = new Uint8Array(10_000);
      for (let n = 0; n < 20; n++) {
        await client.produce(Array.from({ length: 100 }, () => record));
      }
      await client.close();
      const requestOnce = async () =>
        (await startRequest(address, GET_SERVERS)).close();
      await t.step(`${CONNECTS} short connections`, async () => {
        await runConcurrently(CONNECTS, requestOnce);
      });
      await t.step(
        `${KILLED_CLIENTS} clients killed mid-response`,
        async () => {
          // Closing with unread data sends a TCP reset, as killing the process
          // would.
          await runConcurrently(KILLED_CLIENTS, async () => {
            (await startRequest(address, FOLLOW)).close();
          });
          await requestOnce();
        },
      );
      await t.step(`${STALLED_READERS} stalled readers`, async () => {
        const startMiB = rssMiB(agent.pid);
        const stalled: Deno.Conn[] = [];
        await runConcurrently(STALLED_READERS, async () => {
          stalled.push(await startRequest(address, FOLLOW));
        });
        await runConcurrently(500, requestOnce);
        const grownMiB = rssMiB(agent.pid) - startMiB;
        assert.ok(grownMiB < STALLED_MAX_MIB, `memory grew by ${grownMiB} MiB`);
        for (const connection of stalled) connection.close();
        await requestOnce();
      });
      assert.equal(await agent.stop("SIGTERM"), 0);
    }),
);
