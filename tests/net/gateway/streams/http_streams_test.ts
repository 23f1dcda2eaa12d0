/**
 * Tests the headers, bodies and errors of HTTP streams, on an agent without
 * TLS.
 */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";

const TEXT = { "content-type": "text/plain" };
const JSON_TYPE = { "content-type": "application/json" };

Deno.test("HTTP streams", async (t) => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_streams_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ address, client }) => {
      const send = async (
        method: string,
        name: string,
        { headers = {}, body }: { headers?: HeadersInit; body?: BodyInit } = {},
      ) => {
        const url = `http://${address}/v1/stream/${name}`;
        const init = { method, headers, body: body ?? null };
        const response = await fetch(url, init);
        return {
          status: response.status,
          head: response.headers,
          url,
          text: await response.text(),
        };
      };
      const readText = async (name: string) =>
        (await send("GET", `${name}?offset=-1`)).text;

      await t.step(
        "PUT returns the URL of a new stream in Location",
        async () => {
          const { status, head, url } = await send("PUT", "a", {
            headers: TEXT,
          });
          assert.deepEqual([status, head.get("location")], [201, url]);
        },
      );

      await t.step("a gzip-encoded append is stored decompressed", async () => {
        const headers = { ...TEXT, "content-encoding": "gzip" };
        const body = gzipSync("hello gzip");
        assert.equal((await send("POST", "a", { headers, body })).status, 204);
        assert.equal(await readText("a"), "hello gzip");
      });

      await t.step("JSON messages keep their numbers exactly", async () => {
        await send("PUT", "numbers", { headers: JSON_TYPE });
        const body = '[{"id": 9007199254740993, "price": 1.10}]';
        await send("POST", "numbers", { headers: JSON_TYPE, body });
        const expected = '[{"id":9007199254740993,"price":1.10}]';
        assert.equal(await readText("numbers"), expected);
      });

      await t.step(
        "an expiry date that does not exist is rejected",
        async () => {
          const headers = { "stream-expires-at": "2099-02-30T00:00:00Z" };
          const { status, text } = await send("PUT", "late", { headers });
          assert.match(text, /no such date: 2099-02-30/);
          assert.equal(status, 400);
        },
      );

      await t.step("HEAD sends no Content-Length", async () => {
        const { status, head } = await send("HEAD", "a");
        assert.deepEqual([status, head.get("content-length")], [200, null]);
        assert.equal((await send("HEAD", "missing")).status, 404);
      });

      await t.step(
        "If-None-Match matches an ETag in a list, in weak form, and by wildcard",
        async () => {
          const first = await send("GET", "a");
          const tag = first.head.get("etag");
          for (const known of [tag, `W/${tag}`, `"x", W/${tag}`, "*"]) {
            const headers = { "if-none-match": known ?? "" };
            assert.equal(
              (await send("GET", "a", { headers })).status,
              304,
              known!,
            );
          }
          const headers = { "if-none-match": '"x", W/"y"' };
          assert.equal((await send("GET", "a", { headers })).status, 200);
        },
      );

      await t.step(
        "forks and subscriptions are rejected, and create no stream",
        async () => {
          const headers = { ...TEXT, "stream-forked-from": "/v1/stream/a" };
          const fork = await send("PUT", "fork", { headers });
          assert.equal(fork.status, 501);
          assert.match(fork.text, /Forks are not supported/);
          assert.equal((await send("HEAD", "fork")).status, 404);
          const subscription = await send("PUT", "__ds/subscriptions/s1", {
            headers: JSON_TYPE,
            body: "{}",
          });
          assert.equal(subscription.status, 501);
          assert.match(subscription.text, /Subscriptions are not supported/);
        },
      );

      await t.step(
        "labels that are not valid header values are ignored",
        async () => {
          const labels = {
            "stream.type": "text/plain\r\nx-evil: 1",
            "stream.expires-at": "世界",
            "stream.closed": "soon",
          };
          await client().logs.create("bad", { labels });
          const { status, head } = await send("HEAD", "bad");
          const fields = ["content-type", "stream-expires-at", "x-evil"];
          assert.deepEqual(
            [status, ...fields.map((name) => head.get(name))],
            [200, "application/octet-stream", null, null],
          );
          assert.equal(head.get("stream-next-offset"), "0".repeat(16));
        },
      );
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
