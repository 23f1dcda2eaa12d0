/**
 * Tests plain HTTP requests to an in-process gRPC server, over HTTP/1.1 and
 * HTTP/2.
 */
import assert from "node:assert/strict";
import { deflateSync, gzipSync } from "node:zlib";
import { GrpcServer } from "../../../../net/protocol/grpc/server.ts";
import {
  createDateFormatter,
  getHeader,
  sendResponse,
  sendText,
} from "../../../../net/protocol/http/response.ts";
import {
  createHttpStreamOpener,
  RequestBody,
} from "../../../../net/protocol/http/http_stream.ts";
import { Http1Connection } from "../../../../net/protocol/http1/http1_connection.ts";
import {
  createClientConnection,
  defaultHttp2Limits,
  type HeaderField,
  type HeaderList,
} from "../../../../net/protocol/http2/mod.ts";
import { HEADERS, RST_STREAM } from "../../../../net/protocol/http2/frame.ts";
import { HpackDecoder } from "../../../../net/protocol/http2/hpack/codec.ts";
import { concat, parseFrames } from "../http2/support/wire.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const PEER = { subject: "x", role: "client", address: "m" } as const;
const BODY_MAX = 100;
const NO_BYTES: Uint8Array = new Uint8Array(0);
const HPACK_LIMITS = { tableBytes: 4_096, listMaxBytes: 4_096, fieldsMax: 9 };
const DATE = "Tue, 14 Nov 2023 22:13:20 GMT";

/**
 * Creates a server that responds with the size of the body, except on a few
 * special paths.
 */
function serve() {
  const time = new VirtualTime();
  const errors: unknown[] = [];
  const date = createDateFormatter(time);
  const server = new GrpcServer({
    methods: new Map(),
    clock: time,
    scheduler: time,
    openHttp: createHttpStreamOpener({
      router: ({ path }) => ({
        bodyBytesMax: path === "/nothing" ? 0 : BODY_MAX,
        handle: (body, response) => {
          if (path === "/fails") return Promise.reject(new Error("bad"));
          if (path === "/nothing") sendText(response, 404, "There is nothing");
          else if (path === "/secret") sendText(response, 401, "Who are you?");
          else if (path.startsWith("/type/")) {
            const type = decodeURIComponent(path.slice("/type/".length));
            sendResponse(response, {
              status: 200,
              headers: [["x-new", path], ["content-type", type]],
              body: new Uint8Array(3),
            });
          } else sendText(response, 200, `${body.length} bytes`);
          return Promise.resolve();
        },
      }),
      responseHeaders: () => [["x-every", "response"]],
      authenticate: (head) => {
        if (getHeader(head, "authorization") === "nobody") {
          throw new Error("Who are you?");
        }
      },
      formatDate: date,
      onError: (error) => errors.push(error),
    }),
  });
  return { time, server, errors, date };
}

const nextTurn = () => new Promise((resolve) => setTimeout(resolve, 0));

/** Opens an HTTP/1.1 connection to a new server. */
function dialHttp1() {
  const { time, server, errors, date } = serve();
  const session = new Http1Connection({ scheme: "https", formatDate: date });
  const wire = server.accept(PEER, () => undefined, { session });
  const take = () =>
    wire.takeOutput().map((part) => new TextDecoder().decode(part)).join("");
  const send = async (text: string, body = NO_BYTES) => {
    wire.receive(new TextEncoder().encode(text), time.monotonicMs());
    wire.receive(body, time.monotonicMs());
    await nextTurn();
    return take();
  };
  /**
   * Sends a request and waits for the response, as decompression takes several
   * event loop turns.
   */
  const sendAndWait = async (text: string, body: Uint8Array) => {
    let output = await send(text, body);
    while (output === "") {
      await nextTurn();
      output = take();
    }
    return output;
  };
  return { time, server, wire, send, sendAndWait, errors };
}

function requestHeaders(method: string, path: string): HeaderField[] {
  return [[":method", method], [":scheme", "https"], [":path", path]];
}

/** Opens an HTTP/2 connection to a new server. */
function dialHttp2() {
  const { time, server, errors } = serve();
  const wire = server.accept(PEER, () => undefined);
  const client = createClientConnection({
    limits: defaultHttp2Limits,
    nowMs: 0,
  });
  /**
   * Exchanges pending frames, and returns the headers and the number of body
   * bytes received.
   */
  const exchange = async () => {
    const heads: Record<string, string>[] = [];
    let bodyBytes = 0;
    for (let round = 0; round < 4; round++) {
      for (const bytes of client.takeOutput()) {
        wire.receive(bytes, time.monotonicMs());
      }
      await nextTurn();
      for (const bytes of wire.takeOutput()) {
        for (const event of client.receive(bytes, 0)) {
          if (event.kind === "data") bodyBytes += event.bytes.length;
          if (event.kind !== "headers") continue;
          heads.push(Object.fromEntries(event.headers));
        }
      }
    }
    return { heads, bodyBytes };
  };
  const send = async (method: string, path: string) => {
    client.request(requestHeaders(method, path), { endStream: true });
    const { heads: [head = {}], bodyBytes } = await exchange();
    return { head, bodyBytes };
  };
  return { time, client, wire, send, exchange, errors };
}

const HEAD = "POST /a HTTP/1.1\r\nHost: h\r\n";

Deno.test("an HTTP/1.1 connection serves several requests in sequence", async () => {
  const { send, wire, server } = dialHttp1();
  for (let n = 0; n < 3; n++) {
    const response = await send(`${HEAD}Content-Length: 3\r\n\r\nabc`);
    assert.match(response, /^HTTP\/1.1 200 OK[\s\S]*\r\n\r\n3 bytes\n$/);
  }
  assert.deepEqual([wire.session.isDone, server.inboundBytes], [false, 0]);
});

Deno.test("an oversized body is rejected with 413 before it has fully arrived", async () => {
  const tooLong = [
    "Content-Length: 1000000\r\n\r\n",
    `Transfer-Encoding: chunked\r\n\r\nff\r\n${"x".repeat(BODY_MAX + 1)}`,
  ];
  for (const rest of tooLong) {
    const { send, wire, server } = dialHttp1();
    const response = await send(`${HEAD}${rest}`);
    assert.match(response, /^HTTP\/1.1 413 [\s\S]*connection: close/);
    assert.deepEqual([wire.session.isDone, server.inboundBytes], [true, 0]);
  }
});

Deno.test("headers or a body that trickle in time out with 408", async () => {
  const slow = [HEAD, `${HEAD}Content-Length: 90\r\n\r\n`];
  for (const first of slow) {
    const { time, wire, send } = dialHttp1();
    let output = await send(first);
    for (let n = 0; n < 5 && !wire.session.isDone; n++) {
      time.advance(15_000);
      output += await send("a");
    }
    assert.match(output, /^HTTP\/1.1 408 /);
    assert.equal(wire.session.isDone, true);
  }
});

Deno.test("a handler error goes to onError, and the client gets a generic 500", async () => {
  const { send, errors } = dialHttp1();
  const response = await send("GET /fails HTTP/1.1\r\nHost: h\r\n\r\n");
  assert.match(response, /^HTTP\/1.1 500 [\s\S]*Internal server error\n$/);
  assert.equal(errors.length, 1);
});

Deno.test("every response has a Date and the common headers, including early rejections", async () => {
  const requests = {
    200: "GET /a HTTP/1.1\r\nHost: h\r\n\r\n",
    404: "GET /nothing HTTP/1.1\r\nHost: h\r\n\r\n",
    413: `${HEAD}Content-Length: 1000\r\n\r\n`,
    415: `${HEAD}Content-Encoding: br\r\nContent-Length: 1\r\n\r\nx`,
    500: "GET /fails HTTP/1.1\r\nHost: h\r\n\r\n",
  };
  for (const [status, request] of Object.entries(requests)) {
    const response = await dialHttp1().send(request);
    assert.match(response, new RegExp(`^HTTP/1.1 ${status} `));
    assert.ok(response.includes(`\r\ndate: ${DATE}\r\n`), response);
    assert.ok(response.includes("\r\nx-every: response\r\n"), response);
  }
  const unreadable = await dialHttp1().send("?\r\n\r\n");
  assert.match(unreadable, new RegExp(`^HTTP/1.1 400 [^]*date: ${DATE}\r\n`));
});

Deno.test("a 401 response carries a WWW-Authenticate challenge", async () => {
  const { head } = await dialHttp2().send("GET", "/secret");
  assert.equal(head["www-authenticate"], 'Bearer realm="proglog"');
});

Deno.test("HEAD gets the headers of GET and no body, for any status", async () => {
  for (const path of ["/a", "/nothing", "/fails"]) {
    const { send } = dialHttp2();
    const { head, bodyBytes } = await send("HEAD", path);
    const get = await send("GET", path);
    assert.deepEqual([head, bodyBytes], [get.head, 0]);
    assert.equal(Number(head["content-length"]), get.bodyBytes);
    const result = await dialHttp1().send(
      `HEAD ${path} HTTP/1.1\r\nHost: h\r\n\r\n`,
    );
    assert.match(result, /\r\n\r\n$/);
  }
});

Deno.test("an invalid response header value fails only its own request", async () => {
  const { send, errors } = dialHttp2();
  for (const type of ["text/世界", "text/plain\r\nx-evil: 1", " text/plain"]) {
    const path = `/type/${encodeURIComponent(type)}`;
    const { head } = await send("GET", path);
    assert.deepEqual([head[":status"], head["x-new"]], ["500", undefined]);
    const good = await send("GET", "/type/text%2Fplain");
    assert.equal(good.head["content-type"], "text/plain");
    const result = await dialHttp1().send(
      `GET ${path} HTTP/1.1\r\nHost: h\r\n\r\n`,
    );
    assert.match(result, /^HTTP\/1.1 500 (?![^]*x-evil)/);
  }
  assert.equal(errors.length, 3);
});

Deno.test("an oversized HTTP/2 request gets the response first and the reset later", async () => {
  const { time, client, wire, exchange } = dialHttp2();
  const head = [
    ...requestHeaders("POST", "/a"),
    ["content-length", "1000"] as const,
  ];
  client.request(head, { endStream: false });
  const { heads } = await exchange();
  assert.deepEqual(heads.map((result) => result[":status"]), ["413"]);
  assert.equal(wire.takeOutput().length, 0);
  time.advance(200);
  const types = parseFrames(concat(...wire.takeOutput()))
    .map(({ type }) => type);
  assert.deepEqual(types, [RST_STREAM]);
});

const EXPECTS = "Expect: 100-continue\r\n";

Deno.test("Expect: 100-continue gets an interim response over HTTP/1.1", async () => {
  const { send } = dialHttp1();
  const first = await send(`${HEAD}${EXPECTS}Content-Length: 1\r\n\r\n`);
  assert.equal(first, "HTTP/1.1 100 Continue\r\n\r\n");
  assert.match(await send("x"), /^HTTP\/1.1 200 [^]*1 bytes\n$/);
});

Deno.test("Expect: 100-continue gets an interim response over HTTP/2", async () => {
  const { client, wire, exchange } = dialHttp2();
  const head: HeaderList = [...requestHeaders("POST", "/a"), [
    "expect",
    "100-continue",
  ]];
  const id = client.request(head, { endStream: false }) ?? 0;
  for (const bytes of client.takeOutput()) wire.receive(bytes, 0);
  const first = concat(...wire.takeOutput());
  const interim = parseFrames(first).find(({ type }) => type === HEADERS);
  const { payload = NO_BYTES } = interim ?? {};
  const decoder = new HpackDecoder(HPACK_LIMITS);
  const decoded = decoder.decode(payload, 0, payload.length);
  assert.ok(decoded.kind === "list");
  assert.deepEqual(decoded.headers, [[":status", "100"]]);
  client.receive(first, 0);
  client.sendData(id, Uint8Array.of(1), { endStream: true });
  const { heads } = await exchange();
  assert.deepEqual(heads.map((result) => result[":status"]), ["200"]);
});

Deno.test("Expect: 100-continue with an oversized body gets 413 immediately", async () => {
  const response = await dialHttp1().send(
    `${HEAD}${EXPECTS}Content-Length: 1000\r\n\r\n`,
  );
  assert.match(response, /^HTTP\/1.1 413 /);
});

const ENCODED_BODIES: readonly [string, Uint8Array, number][] = [
  ["gzip", gzipSync("hello"), 200],
  ["X-GZIP", gzipSync("hello"), 200],
  ["deflate", deflateSync("hello"), 200],
  ["identity", new TextEncoder().encode("hello"), 200],
  ["gzip", gzipSync("hello").subarray(0, 12), 400],
  ["gzip", new TextEncoder().encode("hello"), 400],
  ["gzip", gzipSync(new Uint8Array(BODY_MAX + 1)), 413],
  ["zstd", new Uint8Array(5), 415],
  ["gzip, gzip", gzipSync(gzipSync("hello")), 415],
];

for (const [coding, body, status] of ENCODED_BODIES) {
  Deno.test(`a body of ${body.length} bytes with Content-Encoding ${coding} gets ${status}`, async () => {
    const { sendAndWait, server } = dialHttp1();
    const response = await sendAndWait(
      `${HEAD}Content-Encoding: ${coding}\r\nContent-Length: ${body.length}\r\n\r\n`,
      body,
    );
    assert.match(response, new RegExp(`^HTTP/1.1 ${status} `));
    if (status === 200) assert.match(response, /\n5 bytes\n$/);
    const hasHint = response.includes("\r\naccept-encoding: gzip, deflate\r\n");
    assert.equal(hasHint, status === 415);
    assert.equal(server.inboundBytes, 0);
  });
}

Deno.test("the body of an unauthenticated request is not decompressed", async () => {
  const fields = "Content-Encoding: gzip\r\nAuthorization: nobody\r\n";
  const response = await dialHttp1().send(
    `${HEAD}${fields}Content-Length: 1\r\n\r\nx`,
  );
  assert.match(response, /^HTTP\/1.1 401 [^]*Who are you\?\n$/);
});

Deno.test("RequestBody.add() frees the buffer of a body that exceeds the limit", () => {
  const body = new RequestBody({ bytesMax: 10, nowMs: 0 });
  assert.equal(body.add(new Uint8Array(10)), "added");
  const { buffer } = body.contents();
  assert.equal(body.add(new Uint8Array(1)), "too_large");
  assert.equal(buffer.byteLength, 0);
});
