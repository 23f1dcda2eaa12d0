/**
 * Tests which HTTP/1.1 requests are accepted, and which are rejected as
 * malformed or ambiguous. Each row is fed both at once and byte by byte.
 */
import assert from "node:assert/strict";
import { Http1Connection } from "../../../../net/protocol/http1/http1_connection.ts";
import {
  ADVERTISED_IDLE_SECONDS,
  IDLE_CHECKS_MAX,
} from "../../../../net/protocol/http1/head.ts";
import { SERVER_PUMP_LIMITS } from "../../../../net/transport/socket_pump.ts";
import type { Http2Event } from "../../../../net/protocol/http2/types.ts";

const latin1 = (bytes: readonly Uint8Array[]) =>
  bytes.map((part) => new TextDecoder("latin1").decode(part)).join("");
const toBytes = (text: string) =>
  Uint8Array.from(text, (char) => char.charCodeAt(0));

const OPTIONS = { scheme: "https", formatDate: () => "now" } as const;

/** A server that responds to each request with its method, path and body. */
class Echo {
  readonly session = new Http1Connection(OPTIONS);
  /** The headers of the latest request. */
  head: Record<string, string> = {};
  readonly requests: string[] = [];
  output = "";
  #request = "";
  #body = "";

  feed(chunk: Uint8Array): void {
    this.#handle(this.session.receive(chunk));
    for (;;) {
      const output = this.session.takeOutput();
      const events = this.session.takeEvents();
      if (output.length === 0 && events.length === 0) return;
      this.output += latin1(output);
      this.#handle(events);
    }
  }

  #handle(events: readonly Http2Event[]): void {
    for (const event of events) {
      if (event.kind === "headers") {
        this.head = Object.fromEntries(event.headers);
        this.#request = `${this.head[":method"]} ${this.head[":path"]}`;
        this.#body = "";
      }
      if (event.kind !== "data") continue;
      this.#body += latin1([event.bytes]);
      if (event.endStream) this.#respond(event.streamId);
    }
  }

  #respond(streamId: number): void {
    const text = `${this.#request} ${this.#body}`.trim();
    this.requests.push(text);
    const headers = [[":status", "200"]] as const;
    this.session.sendHeaders(streamId, headers, { endStream: false });
    this.session.sendData(streamId, toBytes(text), { endStream: true });
  }
}

/**
 * Feeds the input both at once and byte by byte, and asserts that the results
 * are equal.
 */
function exchange(text: string): Echo {
  const atOnce = new Echo();
  atOnce.feed(toBytes(text));
  const bytewise = new Echo();
  for (const byte of toBytes(text)) bytewise.feed(Uint8Array.of(byte));
  assert.deepEqual(bytewise.requests, atOnce.requests);
  assert.equal(bytewise.output, atOnce.output);
  return atOnce;
}

const HEAD = "POST /a HTTP/1.1\r\nHost: h\r\n";
const NEXT = "GET /next HTTP/1.1\r\nHost: h\r\n\r\n";

const ACCEPTED: readonly [name: string, text: string, requests: string[]][] = [
  ["a request without a body", NEXT, ["GET /next"]],
  ["two pipelined requests", NEXT + NEXT, ["GET /next", "GET /next"]],
  ["a body with Content-Length", `${HEAD}Content-Length: 3\r\n\r\nabc${NEXT}`, [
    "POST /a abc",
    "GET /next",
  ]],
  [
    "a chunked body with an extension and a trailer",
    `${HEAD}Transfer-Encoding: Chunked\r\n\r\n2;x="y"\r\nab\r\n1\r\nc\r\n0\r\nX: y\r\n\r\n${NEXT}`,
    ["POST /a abc", "GET /next"],
  ],
  ["an empty line before the request", `\r\n${NEXT}`, ["GET /next"]],
  ["an absolute-form target", "GET http://h/p?q HTTP/1.1\r\nHost: h\r\n\r\n", [
    "GET /p?q",
  ]],
  [
    "an absolute-form target without a path",
    "GET http://h HTTP/1.1\r\nHost: h\r\n\r\n",
    [
      "GET /",
    ],
  ],
  [
    "an absolute-form target with only a query",
    "GET http://h?q HTTP/1.1\r\nHost: h\r\n\r\n",
    [
      "GET /?q",
    ],
  ],
  [
    "OPTIONS with an asterisk-form target",
    "OPTIONS * HTTP/1.1\r\nHost: h\r\n\r\n",
    [
      "OPTIONS *",
    ],
  ],
  [
    "OPTIONS with an absolute-form target",
    "OPTIONS http://h HTTP/1.1\r\nHost: h\r\n\r\n",
    [
      "OPTIONS *",
    ],
  ],
  ["a higher minor version", "GET /a HTTP/1.2\r\nHost: h\r\n\r\n", ["GET /a"]],
  [
    "no request after Connection: close",
    `${HEAD}Connection: x, Close\r\n\r\n${NEXT}`,
    ["POST /a"],
  ],
  ["only one request over HTTP/1.0", `GET /a HTTP/1.0\r\n\r\n${NEXT}`, [
    "GET /a",
  ]],
];
const CLOSING = [
  "no request after Connection: close",
  "only one request over HTTP/1.0",
];

for (const [name, text, requests] of ACCEPTED) {
  Deno.test(`Http1Connection accepts ${name}`, () => {
    const { requests: seen, output, session } = exchange(text);
    assert.deepEqual(seen, requests);
    assert.equal(output.split("HTTP/1.1 200 OK").length - 1, requests.length);
    assert.equal(session.isDone, CLOSING.includes(name));
  });
}

const long = "a".repeat(20_000);
const REJECTED: readonly [name: string, text: string, status: number][] = [
  [
    "both Content-Length and Transfer-Encoding",
    `${HEAD}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
    400,
  ],
  [
    "two lengths",
    `${HEAD}Content-Length: 0\r\nContent-Length: 5\r\n\r\n`,
    400,
  ],
  ["the same length twice", `${HEAD}Content-Length: 0, 0\r\n\r\n`, 400],
  ["a signed length", `${HEAD}Content-Length: +5\r\n\r\n`, 400],
  ["a hexadecimal length", `${HEAD}Content-Length: 0x5\r\n\r\n`, 400],
  [
    "an unknown transfer coding",
    `${HEAD}Transfer-Encoding: xchunked\r\n\r\n`,
    400,
  ],
  [
    "two transfer codings",
    `${HEAD}Transfer-Encoding: gzip, chunked\r\n\r\n`,
    400,
  ],
  ["a space before a colon", `${HEAD}Transfer-Encoding : chunked\r\n\r\n`, 400],
  ["a folded line", `${HEAD}X: a\r\n Content-Length: 5\r\n\r\n`, 400],
  ["a bare line feed", `${HEAD}X: a\nContent-Length: 5\r\n\r\n`, 400],
  ["a head with only bare line feeds", "GET / HTTP/1.1\nHost: h\n\n", 400],
  [
    "a head that ends with a bare line feed",
    `${HEAD}Content-Length: 10\r\n\nabcdefghij`,
    400,
  ],
  [
    "a last field that ends with a bare line feed",
    `${HEAD}Content-Length: 10\n\r\nabc`,
    400,
  ],
  ["a control character", `${HEAD}X: a\0b\r\n\r\n`, 400],
  ["a missing Host header", "GET / HTTP/1.1\r\n\r\n", 400],
  ["two Host headers", `${HEAD}Host: other\r\n\r\n`, 400],
  ["a target without a slash", "GET a HTTP/1.1\r\nHost: h\r\n\r\n", 400],
  ["CONNECT", "CONNECT h:1 HTTP/1.1\r\nHost: h\r\n\r\n", 400],
  [
    "GET with an asterisk-form target",
    "GET * HTTP/1.1\r\nHost: h\r\n\r\n",
    400,
  ],
  ["the version HTTP/2.0", "GET / HTTP/2.0\r\nHost: h\r\n\r\n", 505],
  [
    "chunked coding in HTTP/1.0",
    "POST /a HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    400,
  ],
  [
    "a length followed by a non-breaking space",
    `${HEAD}Content-Length: 2\xa0\r\n\r\nab`,
    400,
  ],
  [
    "a transfer coding followed by a non-breaking space",
    `${HEAD}Transfer-Encoding: chunked\xa0\r\n\r\n0\r\n\r\n`,
    400,
  ],
  ["gRPC", `${HEAD}Content-Type: application/grpc\r\n\r\n`, 505],
  ["an oversized field", `${HEAD}X: ${long}\r\n\r\n`, 431],
  ["an oversized, unterminated head", `${HEAD}X: ${long}`, 431],
  ["too many fields", `${HEAD}${"a: b\r\n".repeat(101)}\r\n`, 431],
  [
    "a chunk size with a 0x prefix",
    `${HEAD}Transfer-Encoding: chunked\r\n\r\n0x3\r\nabc`,
    400,
  ],
  [
    "a chunk longer than its declared size",
    `${HEAD}Transfer-Encoding: chunked\r\n\r\n3\r\nabcd\r\n`,
    400,
  ],
  [
    "a chunk of 2^36 bytes",
    `${HEAD}Transfer-Encoding: chunked\r\n\r\n1000000000\r\n`,
    400,
  ],
  [
    "an unterminated chunk extension",
    `${HEAD}Transfer-Encoding: chunked\r\n\r\n3;${long}`,
    400,
  ],
];

for (const [name, text, status] of REJECTED) {
  Deno.test(`Http1Connection rejects ${name} and closes the connection`, () => {
    const { requests, output, session } = exchange(text);
    assert.match(output, new RegExp(`^HTTP/1.1 ${status} `));
    assert.match(output, /\r\nconnection: close\r\n/);
    assert.equal(session.isDone, true);
    const after = new Echo();
    after.feed(toBytes(text + NEXT));
    assert.deepEqual([requests, after.requests], [[], []]);
  });
}

Deno.test("Http1Connection responds to HTTP/1.0 without chunked coding and closes", () => {
  const { output } = exchange("GET /a HTTP/1.0\r\n\r\n");
  assert.equal(
    output,
    "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nGET /a",
  );
});

Deno.test("Http1Connection prefers the authority of the target to the Host header", () => {
  const { head } = exchange("GET http://a:1/p HTTP/1.1\r\nHost: b\r\n\r\n");
  assert.deepEqual([head[":scheme"], head[":authority"]], ["https", "a:1"]);
});

Deno.test("Http1Connection closes if a client pipelines too much data", () => {
  const session = new Http1Connection(OPTIONS);
  session.receive(toBytes(NEXT));
  for (let n = 0; n < 70; n++) session.receive(new Uint8Array(1_000));
  assert.equal(session.isDone, true);
});

Deno.test("Http1Connection keeps an idle connection longer than its advertised timeout", () => {
  const { session, output } = exchange(NEXT);
  assert.match(
    output,
    new RegExp(`keep-alive: timeout=${ADVERTISED_IDLE_SECONDS}\r\n`),
  );
  for (let ping = 1; ping < IDLE_CHECKS_MAX; ping++) session.ping();
  assert.equal(session.isDone, false);
  session.ping();
  assert.equal(session.isDone, true);
  // The response may have ended just before the first keepalive check.
  const idleMs = (IDLE_CHECKS_MAX - 1) * SERVER_PUMP_LIMITS.keepaliveIntervalMs;
  assert.ok(idleMs > ADVERTISED_IDLE_SECONDS * 1_000);
});

Deno.test("Http1Connection does not time out while a request is in flight", () => {
  const session = new Http1Connection(OPTIONS);
  session.receive(toBytes(NEXT));
  for (let ping = 0; ping < 10; ping++) session.ping();
  assert.equal(session.isDone, false);
});
