/**
 * Tests the plaintext port for probes and metrics, with well-behaved and
 * misbehaving clients.
 */
import assert from "node:assert/strict";
import { createScheduler } from "../../../net/os/clock.ts";
import { HttpPort } from "../../../net/transport/http_port.ts";

const CONNECTS = 5_000;
const AT_ONCE = 50;

async function withPort(
  test: (port: HttpPort, url: string) => Promise<void>,
): Promise<void> {
  const port = await HttpPort.open({
    host: "127.0.0.1",
    port: 0,
    scheduler: createScheduler(),
    handle: ({ path, query, accept }) => ({
      status: path === "/no" ? 404 : 200,
      type: "text/plain; charset=utf-8",
      body: `${path} ${query} ${accept} €\n`.repeat(path === "/long" ? 9e4 : 1),
    }),
    onError: (reason) => assert.fail(reason),
  });
  try {
    await test(port, `http://127.0.0.1:${port.port}`);
  } finally {
    await port.close();
  }
}

async function sendRaw(port: number, ...parts: string[]): Promise<string> {
  const connection = await Deno.connect({ port });
  for (const part of parts) {
    await connection.write(new TextEncoder().encode(part));
  }
  return await new Response(connection.readable).text();
}

Deno.test("HttpPort serves GET and HEAD, and rejects other methods and malformed requests", async () => {
  await withPort(async ({ port }, url) => {
    const headers = { accept: "text/plain" };
    const response = await fetch(`${url}/readyz?verbose`, { headers });
    assert.equal(response.status, 200);
    assert.equal(await response.text(), "/readyz verbose text/plain €\n");
    assert.equal(
      (await fetch(`${url}/long`).then((reply) => reply.text())).length,
      90_000 * 13,
    );
    const missing = await fetch(`${url}/no`);
    assert.equal(missing.status, 404);
    await missing.body?.cancel();
    const head = await fetch(`${url}/x`, { method: "HEAD" });
    assert.equal(await head.text(), "");
    assert.equal(head.headers.get("content-length"), "12");
    const posted = await fetch(`${url}/x`, { method: "POST", body: "x" });
    assert.equal(posted.status, 405);
    await posted.body?.cancel();
    assert.match(
      await sendRaw(port, "\x16\x03\x01\r\n\r\n"),
      /^HTTP\/1.1 400 /,
    );
    assert.match(await sendRaw(port, "x".repeat(9_000)), /^HTTP\/1.1 400 /);
    const slow = await sendRaw(port, "GET / HT", "TP/1.0\r", "\n\r", "\n");
    assert.match(slow, /^HTTP\/1.1 200 OK\r\n/);
  });
});

Deno.test(`HttpPort keeps serving after ${CONNECTS} aborted connections and alongside idle ones`, async () => {
  await withPort(async ({ port }, url) => {
    const requests = ["", "GET / HT", "GET / HTTP/1.1\r\n\r\n"];
    for (let done = 0; done < CONNECTS; done += AT_ONCE) {
      await Promise.all(Array.from({ length: AT_ONCE }, async (_, n) => {
        const client = await Deno.connect({ port });
        await client.write(
          new TextEncoder().encode(requests[n % requests.length]),
        );
        client.close();
      }));
    }
    const silent = await Promise.all(
      Array.from({ length: 300 }, () => Deno.connect({ port })),
    );
    const response = await fetch(`${url}/livez`);
    assert.equal(await response.text(), "/livez  */* €\n");
    for (const client of silent) client.close();
  });
});
