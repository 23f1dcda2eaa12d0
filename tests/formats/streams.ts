/**
 * Writes the Durable Streams of an archive, and checks that they resume
 * correctly.
 */
import assert from "node:assert/strict";
import type { HttpApi } from "./http_api.ts";

const ROOM = "v1/stream/chat/room-1";
const ANSWER = "v1/stream/answers/1";
const EXPIRY = "2100-01-01T00:00:00Z";
const JSON_TYPE = { "content-type": "application/json" };
const TEXT_TYPE = { "content-type": "text/plain" };

/** Writes a JSON stream with a producer, a Stream-Seq and an expiry, and a closed text stream. */
export async function writeStreams(api: HttpApi): Promise<void> {
  const requests: [path: string, RequestInit][] = [
    [ROOM, {
      method: "PUT",
      headers: { ...JSON_TYPE, "stream-expires-at": EXPIRY },
    }],
    [ROOM, post(producer(2, 0), '[{"n":1},{"n":2}]')],
    [ROOM, post(producer(2, 1), '{"n":3}')],
    [ROOM, post({ ...JSON_TYPE, "stream-seq": "005" }, '{"n":4}')],
    [ANSWER, { method: "PUT", headers: TEXT_TYPE, body: "Grüße, " }],
    [ANSWER, post({ ...TEXT_TYPE, "stream-closed": "true" }, "the end")],
  ];
  for (const [path, request] of requests) {
    const { status, text } = await api.request(path, request);
    assert.ok(status < 300, `${path}: ${text}`);
  }
}

/** Checks the contents of the streams, and that their writers' state survived. */
export async function checkStreams(api: HttpApi): Promise<void> {
  const numbersFrom = async (offset: string) => {
    const { pages, headers } = await readToEnd(api, ROOM, offset);
    assert.equal(headers["content-type"], "application/json");
    return pages.flatMap((page) => JSON.parse(page)).map(({ n }) => n);
  };
  const statusOf = async (path: string, request: RequestInit) =>
    (await api.request(path, request)).status;

  assert.deepEqual(await numbersFrom("-1"), [1, 2, 3, 4]);
  assert.partialDeepStrictEqual(await api.request(ROOM, { method: "HEAD" }), {
    status: 200,
    headers: {
      "stream-next-offset": "0000000000000004",
      "stream-expires-at": EXPIRY,
    },
  });
  assert.deepEqual({
    duplicate: await statusOf(ROOM, post(producer(2, 1), '{"n":3}')),
    staleEpoch: await statusOf(ROOM, post(producer(1, 0), '{"n":0}')),
    staleSeq: await statusOf(
      ROOM,
      post({ ...JSON_TYPE, "stream-seq": "004" }, '{"n":0}'),
    ),
    next: await statusOf(ROOM, post(producer(2, 2), '{"n":5}')),
    afterClose: await statusOf(ANSWER, post(TEXT_TYPE, "more")),
  }, {
    duplicate: 204,
    staleEpoch: 403,
    staleSeq: 409,
    next: 200,
    afterClose: 409,
  });
  assert.deepEqual(await numbersFrom("0000000000000002"), [3, 4, 5]);

  const { pages, headers } = await readToEnd(api, ANSWER, "-1");
  assert.equal(pages.join(""), "Grüße, the end");
  assert.equal(headers["stream-closed"], "true");
}

async function readToEnd(api: HttpApi, path: string, from: string) {
  const pages: string[] = [];
  for (let offset = from;;) {
    const { status, headers, text } = await api.request(
      `${path}?offset=${offset}`,
    );
    assert.equal(status, 200, text);
    pages.push(text);
    if ("stream-up-to-date" in headers) return { pages, headers };
    const next = headers["stream-next-offset"];
    assert.ok(
      next !== undefined && next !== offset,
      `${path} stops at ${offset}`,
    );
    offset = next;
  }
}

function post(headers: Record<string, string>, body: string): RequestInit {
  return { method: "POST", headers, body };
}

function producer(epoch: number, sequence: number) {
  return {
    ...JSON_TYPE,
    "producer-id": "tab-1",
    "producer-epoch": `${epoch}`,
    "producer-seq": `${sequence}`,
  };
}
