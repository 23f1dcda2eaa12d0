/** Streams by plain HTTP on an agent without TLS: heads, bodies, and what is refused. */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { agentOptions, withAgent } from "../../../support/agent_in_process.ts";

const TEXT = { "content-type": "text/plain" };
const JSON_TYPE = { "content-type": "application/json" };

Deno.test("streams by HTTP", async (t) => {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_streams_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ address, client }) => {
      const ask = async (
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
      const textOf = async (name: string) =>
        (await ask("GET", `${name}?offset=-1`)).text;

      await t.step(
        "a new stream has the address by which it was made",
        async () => {
          const { status, head, url } = await ask("PUT", "a", {
            headers: TEXT,
          });
          assert.deepEqual([status, head.get("location")], [201, url]);
        },
      );

      await t.step("an append in gzip is stored as it was before", async () => {
        const headers = { ...TEXT, "content-encoding": "gzip" };
        const body = gzipSync("hello gzip");
        assert.equal((await ask("POST", "a", { headers, body })).status, 204);
        assert.equal(await textOf("a"), "hello gzip");
      });

      await t.step("messages of JSON keep their numbers", async () => {
        await ask("PUT", "numbers", { headers: JSON_TYPE });
        const body = '[{"id": 9007199254740993, "price": 1.10}]';
        await ask("POST", "numbers", { headers: JSON_TYPE, body });
        const expected = '[{"id":9007199254740993,"price":1.10}]';
        assert.equal(await textOf("numbers"), expected);
      });

      await t.step(
        "an expiry date that does not exist is rejected",
        async () => {
          const headers = { "stream-expires-at": "2099-02-30T00:00:00Z" };
          const { status, text } = await ask("PUT", "late", { headers });
          assert.match(text, /no such date: 2099-02-30/);
          assert.equal(status, 400);
        },
      );

      await t.step("HEAD does not say that there are 0 bytes", async () => {
        const { status, head } = await ask("HEAD", "a");
        assert.deepEqual([status, head.get("content-length")], [200, null]);
        assert.equal((await ask("HEAD", "missing")).status, 404);
      });

      await t.step(
        "a tag is known again in a list, and when it became weak",
        async () => {
          const first = await ask("GET", "a");
          const tag = first.head.get("etag");
          for (const known of [tag, `W/${tag}`, `"x", W/${tag}`, "*"]) {
            const headers = { "if-none-match": known ?? "" };
            assert.equal(
              (await ask("GET", "a", { headers })).status,
              304,
              known!,
            );
          }
          const headers = { "if-none-match": '"x", W/"y"' };
          assert.equal((await ask("GET", "a", { headers })).status, 200);
        },
      );

      await t.step(
        "forks and subscriptions are refused, not made as empty streams",
        async () => {
          const headers = { ...TEXT, "stream-forked-from": "/v1/stream/a" };
          const fork = await ask("PUT", "fork", { headers });
          assert.equal(fork.status, 501);
          assert.match(fork.text, /no forks/);
          assert.equal((await ask("HEAD", "fork")).status, 404);
          const subscription = await ask("PUT", "__ds/subscriptions/s1", {
            headers: JSON_TYPE,
            body: "{}",
          });
          assert.equal(subscription.status, 501);
          assert.match(subscription.text, /no subscriptions/);
        },
      );

      await t.step(
        "labels that are no header text are as if they were not there",
        async () => {
          const labels = {
            "stream.type": "text/plain\r\nx-evil: 1",
            "stream.expires-at": "世界",
            "stream.closed": "soon",
          };
          await client().logs.create("bad", { labels });
          const { status, head } = await ask("HEAD", "bad");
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
