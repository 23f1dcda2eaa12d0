/**
 * Writes sample streams for an archive through the Durable Streams HTTP API,
 * and checks that a later version can read and continue them.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import type { ClusterContents } from "./contents.ts";
import type { HttpApi } from "./http_api.ts";

const JSON_STREAM = "v1/stream/chat/room-1";
const TEXT_STREAM = "v1/stream/answers/1";
const DELTA_LOG = "chat/room-2";
const DELTA_STREAM = `v1/stream/${DELTA_LOG}`;
const DELTA_PRODUCERS = [..."abcdef"].map((letter) => letter.repeat(60));
const EXPIRY = "2100-01-01T00:00:00Z";
const JSON_TYPE = { "content-type": "application/json" };
const TEXT_TYPE = { "content-type": "text/plain" };

/** The logs of the streams. `checkStreams` checks their records. */
export const STREAM_LOGS: ClusterContents["logs"] = {
  "chat/room-1": { nextOffset: 4 },
  "answers/1": {},
  [DELTA_LOG]: { lowestOffset: 4, nextOffset: 6 },
};

/**
 * Writes two streams: a JSON stream that uses an idempotent producer, a
 * Stream-Seq header and an expiry time, and a closed text stream.
 */
export async function writeStreams(api: HttpApi): Promise<void> {
  const requests: [path: string, RequestInit][] = [
    [JSON_STREAM, {
      method: "PUT",
      headers: { ...JSON_TYPE, "stream-expires-at": EXPIRY },
    }],
    [JSON_STREAM, postRequest(producerHeaders(2, 0), '[{"n":1},{"n":2}]')],
    [JSON_STREAM, postRequest(producerHeaders(2, 1), '{"n":3}')],
    [
      JSON_STREAM,
      postRequest({ ...JSON_TYPE, "stream-seq": "005" }, '{"n":4}'),
    ],
    [TEXT_STREAM, { method: "PUT", headers: TEXT_TYPE, body: "Grüße, " }],
    [
      TEXT_STREAM,
      postRequest({ ...TEXT_TYPE, "stream-closed": "true" }, "the end"),
    ],
  ];
  for (const [path, request] of requests) {
    const { status, text } = await api.request(path, request);
    assert.ok(status < 300, `${path}: ${text}`);
  }
}

/** Writes a stream that has four producers in its base, and two in deltas. */
export async function writeDeltaStream(
  api: HttpApi,
  client: ProglogClient,
): Promise<void> {
  await api.request(DELTA_STREAM, { method: "PUT", headers: JSON_TYPE });
  await appendWithEachProducer(api, { epoch: 2, sequence: 0, status: 200 });
  await client.trim({ log: DELTA_LOG, before: 4 });
  const { state } = await client.logs.getStreamBase(DELTA_LOG);
  assert.equal(JSON.parse(new TextDecoder().decode(state)).producers.length, 4);
}

/**
 * Checks the contents of the streams, and that their writers' state survived.
 * The archive of 0.5.0 lacks the text stream, and deltas need level 13.
 */
export async function checkStreams(
  api: HttpApi,
  { logs }: ClusterContents,
): Promise<void> {
  await checkJsonStream(api);
  if ("answers/1" in logs) await checkTextStream(api);
  if (DELTA_LOG in logs) await checkDeltaStream(api);
}

async function checkDeltaStream(api: HttpApi): Promise<void> {
  await appendWithEachProducer(api, { epoch: 2, sequence: 0, status: 204 });
  await appendWithEachProducer(api, { epoch: 1, sequence: 0, status: 403 });
  await appendWithEachProducer(api, { epoch: 2, sequence: 1, status: 200 });
}

/** Sends one append of each producer of the delta stream, and checks its status. */
async function appendWithEachProducer(
  api: HttpApi,
  { epoch, sequence, status }: {
    epoch: number;
    sequence: number;
    status: number;
  },
): Promise<void> {
  for (const id of DELTA_PRODUCERS) {
    const headers = { ...producerHeaders(epoch, sequence), "producer-id": id };
    const response = await api.request(DELTA_STREAM, postRequest(headers, "1"));
    assert.equal(response.status, status, `${id}: ${response.text}`);
  }
}

async function checkJsonStream(api: HttpApi): Promise<void> {
  const readNumbers = async (offset: string) => {
    const { pages, headers } = await readToEnd(api, JSON_STREAM, offset);
    assert.equal(headers["content-type"], "application/json");
    return pages.flatMap((page) => JSON.parse(page)).map(({ n }) => n);
  };
  const requestStatus = async (path: string, request: RequestInit) =>
    (await api.request(path, request)).status;

  assert.deepEqual(await readNumbers("-1"), [1, 2, 3, 4]);
  assert.partialDeepStrictEqual(
    await api.request(JSON_STREAM, { method: "HEAD" }),
    {
      status: 200,
      headers: {
        "stream-next-offset": "0000000000000004",
        "stream-expires-at": EXPIRY,
      },
    },
  );
  assert.deepEqual({
    duplicate: await requestStatus(
      JSON_STREAM,
      postRequest(producerHeaders(2, 1), '{"n":3}'),
    ),
    staleEpoch: await requestStatus(
      JSON_STREAM,
      postRequest(producerHeaders(1, 0), '{"n":0}'),
    ),
    staleSeq: await requestStatus(
      JSON_STREAM,
      postRequest({ ...JSON_TYPE, "stream-seq": "004" }, '{"n":0}'),
    ),
    next: await requestStatus(
      JSON_STREAM,
      postRequest(producerHeaders(2, 2), '{"n":5}'),
    ),
  }, {
    duplicate: 204,
    staleEpoch: 403,
    staleSeq: 409,
    next: 200,
  });
  assert.deepEqual(await readNumbers("0000000000000002"), [3, 4, 5]);
}

async function checkTextStream(api: HttpApi): Promise<void> {
  const append = await api.request(TEXT_STREAM, postRequest(TEXT_TYPE, "more"));
  assert.equal(append.status, 409);
  const { pages, headers } = await readToEnd(api, TEXT_STREAM, "-1");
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

function postRequest(
  headers: Record<string, string>,
  body: string,
): RequestInit {
  return { method: "POST", headers, body };
}

function producerHeaders(epoch: number, sequence: number) {
  return {
    ...JSON_TYPE,
    "producer-id": "tab-1",
    "producer-epoch": `${epoch}`,
    "producer-seq": `${sequence}`,
  };
}
