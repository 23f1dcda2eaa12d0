/**
 * Tests that clients with read-only permissions, or none, can neither crash an
 * agent nor block its event loop.
 */
import assert from "node:assert/strict";
import tls from "node:tls";
import { create, toBinary } from "@bufbuild/protobuf";
import {
  PutCursorRequestSchema,
  SubscribeRequestSchema,
} from "../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { CreateLogRequestSchema } from "../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { PROTOCOL_HTTP1 } from "../../net/transport/types.ts";
import type { TlsMaterial } from "../../net/transport/types.ts";
import { type Target, withTarget } from "./support/target.ts";

const POLICY = "p, root, *, *\np, reader, default, consume\n";

/**
 * Sends an HTTP/1.1 request and returns everything received until the
 * connection closes.
 */
function http1(
  { port }: Target,
  credentials: TlsMaterial,
  request: string,
): Promise<string> {
  const { cert, key, ca } = credentials;
  const options = { host: "127.0.0.1", port, cert, key, ca };
  const socket = tls.connect({ ...options, ALPNProtocols: [PROTOCOL_HTTP1] });
  socket.on("error", () => undefined);
  let response = "";
  return new Promise((resolve) => {
    socket.once("secureConnect", () => socket.write(request));
    socket.on("data", (data: Uint8Array) => {
      response += new TextDecoder().decode(data);
    });
    socket.once("close", () => resolve(response));
  });
}

function post(method: string, body: string, length?: string): string {
  return `POST /log.v1.Log/${method} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n` +
    `Content-Type: application/json\r\n${
      length ?? `Content-Length: ${body.length}`
    }\r\n\r\n${body}`;
}

/**
 * Awaits `work` and counts how often a timer fired meanwhile, which shows
 * whether the event loop was blocked.
 */
async function countTimerTicks<T>(work: Promise<T>) {
  let ticks = 0;
  const timer = setInterval(() => ticks++);
  const response = await work;
  clearInterval(timer);
  return { ticks, response };
}

const EMPTY_RECORDS = 20_000;

/** Appends `EMPTY_RECORDS` empty records, of two bytes each, as root. */
async function fill({ dial, certificates }: Target): Promise<void> {
  const link = await dial(certificates.root);
  const tag = 11 << 3 | 2;
  const records = new Uint8Array(2 * EMPTY_RECORDS)
    .map((_, at) => at % 2 === 0 ? tag : 0);
  await link.client.unary("/log.v1.Log/Produce", records);
  link.close();
}

Deno.test("requests from unprivileged clients do not crash an agent", async (t) => {
  await withTarget(async (target) => {
    const nobody = target.sign({ commonName: "nobody" });
    const reader = target.sign({ commonName: "reader" });
    await t.step("16,000 trailers", async () => {
      const body = `0\r\n${"a\r\n".repeat(16_000)}\r\n`;
      const request = post("Produce", body, "Transfer-Encoding: chunked");
      assert.match(await http1(target, nobody, request), /^HTTP\/1.1 403 /);
    });
    await t.step("a client ID of 255 two-byte characters", async () => {
      const link = await target.dial(reader);
      const { requests, responses } = link.client.bidi(
        "/proglog.v1.Consumers/Subscribe",
      );
      const open = { cursor: "c", clientId: "é".repeat(255) };
      const message = create(SubscribeRequestSchema, { open });
      requests.send(toBinary(SubscribeRequestSchema, message));
      await assert.rejects(async () => {
        for await (const _ of responses) assert.fail("Unexpected lease");
      }, /longer than 255 bytes/);
      link.close();
    });
    await t.step("a cursor that would hold all records forever", async () => {
      const link = await target.dial(reader);
      const put = (holdBytesMax: bigint) => {
        const request = { name: "mine", holdBytesMax };
        const message = create(PutCursorRequestSchema, request);
        const bytes = toBinary(PutCursorRequestSchema, message);
        return link.client.unary("/proglog.v1.Consumers/PutCursor", bytes);
      };
      await put(0n);
      await assert.rejects(put(1n << 50n), /not permitted to admin/);
      link.close();
    });
    await t.step("a subscription with 900 KB of unknown fields", async () => {
      const link = await target.dial(nobody);
      const { requests, responses } = link.client.bidi(
        "/proglog.v1.Consumers/Subscribe",
      );
      const field = [0x98, 6, 1];
      requests.send(
        new Uint8Array(900_000).map((_, at) => field[at % field.length]!),
      );
      await assert.rejects(Array.fromAsync(responses), /limit is 65536/);
      link.close();
    });
    assert.equal((await target.status()).nextOffset, 0);
  }, POLICY);
});

Deno.test("JSON requests from unprivileged clients do not block the event loop", async (t) => {
  await withTarget(async (target) => {
    const reader = target.sign({ commonName: "reader" });
    await t.step("a request of 100,000 records", async () => {
      const nobody = target.sign({ commonName: "nobody" });
      const body = `{"records":[${"{},".repeat(99_999)}{}]}`;
      const response = await http1(target, nobody, post("Produce", body));
      assert.match(response, /more than 10000 JSON elements/);
    });
    await t.step("a new stream with 100,000 numbers", async () => {
      const nobody = target.sign({ commonName: "nobody" });
      const body = `[${"1,".repeat(100_000)}1]`;
      const request =
        `PUT /v1/stream/mine HTTP/1.1\r\nHost: h\r\nConnection: close\r\n` +
        `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
      const response = await http1(target, nobody, request);
      assert.match(response, /more than 20000 JSON elements/);
    });
    await fill(target);
    await t.step("a Consume response with many records", async () => {
      const requestText = post("Consume", '{"batchBytesMax":1000000}');
      const response = await http1(target, reader, requestText);
      assert.equal(response.split('"value"').length - 1, 1_000);
    });
    await t.step("a ConsumeStream with one record per message", async () => {
      const requestText = post("ConsumeStream", '{"atEnd":"AT_END_STOP"}');
      const { ticks, response } = await countTimerTicks(
        http1(target, reader, requestText),
      );
      assert.equal(response.split('"value"').length - 1, EMPTY_RECORDS);
      assert.ok(
        ticks > EMPTY_RECORDS / 1_000,
        `The timer fired ${ticks} times`,
      );
    });
  }, POLICY);
});

const LOG_COUNT = 300;

Deno.test("listing all logs without permission does not block the event loop", async () => {
  const rules = Array.from(
    { length: 100 },
    (_, n) => `p, team-${n}, team-${n}/*, *\n`,
  );
  await withTarget(async ({ dial, sign, certificates }) => {
    const root = await dial(certificates.root);
    const make = (n: number) => {
      const request = create(CreateLogRequestSchema, { name: `log-${n}` });
      const bytes = toBinary(CreateLogRequestSchema, request);
      return root.client.unary("/proglog.v1.Logs/Create", bytes);
    };
    await Promise.all(Array.from({ length: LOG_COUNT }, (_, n) => make(n)));
    root.close();
    const nobody = await dial(sign({ commonName: "nobody" }));
    const path = "/proglog.v1.Logs/List";
    const list = nobody.client.unary(path, new Uint8Array(0));
    const { ticks, response } = await countTimerTicks(list);
    nobody.close();
    assert.equal(response.length, 0);
    // With a blocked event loop, the timer would fire only once.
    assert.ok(ticks > 3, `The timer fired ${ticks} times`);
  }, POLICY + rules.join(""));
});
