/**
 * Stresses HTTP/1.1 on an agent's RPC port with thousands of connections,
 * aborted requests and stalled readers. The agent must keep serving gRPC
 * throughout.
 */
import assert from "node:assert/strict";
import tls, { type TLSSocket } from "node:tls";
import { PROTOCOL_HTTP1 } from "../../net/transport/types.ts";
import { encodeProduceRequest } from "../../net/rpc/log_messages.ts";
import { RecordBuilder } from "../../net/client/mod.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { SEED } from "../support/seed.ts";
import {
  MEMORY_MAX_MB,
  pause,
  type Victim,
  WAIT_MAX_MS,
  withVictim,
} from "./support/victim.ts";

function request(method: string, body: string): string {
  return `POST /log.v1.Log/${method} HTTP/1.1\r\nHost: h\r\n` +
    `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

const GET_SERVERS = request("GetServers", "{}");

function connect({ port, identities }: Victim): TLSSocket {
  const { cert, key, ca } = identities.root;
  const socket = tls.connect({
    host: "127.0.0.1",
    port,
    cert,
    key,
    ca,
    ALPNProtocols: [PROTOCOL_HTTP1],
  });
  socket.on("error", () => undefined);
  return socket;
}

/**
 * Sends a request on a new connection. Resolves to the status line of the
 * response, or to "closed" if there is none.
 */
function fetchStatusLine(victim: Victim): Promise<string> {
  const socket = connect(victim);
  return new Promise((resolve) => {
    socket.once("secureConnect", () => socket.write(GET_SERVERS));
    socket.once("data", (data: Uint8Array) => {
      socket.destroy();
      resolve(new TextDecoder().decode(data).split("\r\n")[0]!);
    });
    socket.once("close", () => resolve("closed"));
  });
}

/** Calls `run` `count` times, with up to 32 calls in flight. */
async function runConcurrently(
  count: number,
  run: () => Promise<void>,
): Promise<void> {
  let left = count;
  const worker = async () => {
    while (left-- > 0) await run();
  };
  await Promise.all(Array.from({ length: 32 }, worker));
}

/** Appends about 16 MB of records. */
async function fill(victim: Victim): Promise<void> {
  const link = await victim.dial(victim.identities.root);
  const builder = new RecordBuilder();
  for (let n = 0; n < 1_000; n++) builder.add({ value: new Uint8Array(1_000) });
  const { records } = builder.take();
  const message = encodeProduceRequest({
    log: "",
    records,
    producerId: 0n,
    sequence: 0,
  });
  for (let n = 0; n < 16; n++) {
    await link.client.unary("/log.v1.Log/Produce", message);
  }
  link.close();
}

Deno.test("HTTP/1.1 survives 5,000 connections, 300 aborted requests and 100 stalled readers", async (t) => {
  await withVictim(async (victim) => {
    await t.step("5,000 connects", async () => {
      const statusCounts = new Map<string, number>();
      const { residentMb, waitMs } = await victim.measure(() =>
        runConcurrently(5_000, async () => {
          const statusLine = await fetchStatusLine(victim);
          statusCounts.set(statusLine, (statusCounts.get(statusLine) ?? 0) + 1);
        })
      );
      assert.deepEqual([...statusCounts], [["HTTP/1.1 200 OK", 5_000]]);
      assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
      assert.ok(waitMs < WAIT_MAX_MS, `${waitMs} ms`);
    });
    await t.step("300 requests aborted midway", async () => {
      const random = new SeededRandom(SEED);
      await victim.measure(() =>
        runConcurrently(300, async () => {
          const socket = connect(victim);
          await new Promise((resolve) => socket.once("secureConnect", resolve));
          socket.write(GET_SERVERS.slice(0, 20 + random.below(100)));
          await pause(random.below(20));
          socket.destroy();
        })
      );
      assert.equal(await fetchStatusLine(victim), "HTTP/1.1 200 OK");
    });
    await t.step("100 stalled readers", async () => {
      await fill(victim);
      const readers = Array.from({ length: 100 }, () => connect(victim));
      const { residentMb } = await victim.measure(async () => {
        for (const socket of readers) {
          socket.once("secureConnect", () => {
            socket.write(request("ConsumeStream", '{"batchBytesMax":500000}'));
            socket.pause();
          });
        }
        await pause(4_000);
        assert.equal(await fetchStatusLine(victim), "HTTP/1.1 200 OK");
      });
      for (const socket of readers) socket.destroy();
      assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
    });
  });
});
