/**
 * Benchmarks the HTTP/2 state machine without sockets or gRPC. The server is
 * timed alone by replaying recorded client bytes, and then together with a
 * client.
 *
 * Usage: `deno task bench http2 [SECONDS]`. Each case runs for
 * one second by default.
 */
import assert from "node:assert/strict";
import {
  createClientConnection,
  createServerConnection,
  defaultHttp2Limits,
  type HeaderList,
  type Http2Connection,
} from "../../net/protocol/http2/mod.ts";
import {
  makeOpenPair,
  REQUEST_HEAD,
  RESPONSE_HEAD,
  TRAILERS,
} from "../net/protocol/http2/support/pair.ts";
import {
  ResponseCounter,
  shiftStreamIds,
  windowUpdate,
} from "./recorded_calls.ts";

const BATCH = 64;
const MESSAGE = new Uint8Array(64).fill(1);
const OPTIONS = { limits: benchLimits(), nowMs: 0 };

/**
 * Lifts the WINDOW_UPDATE rate limit, which would trigger because the
 * benchmark's clock never advances.
 */
function benchLimits() {
  return { ...defaultHttp2Limits, windowUpdatesPerIntervalMax: 1e9 };
}

interface Result {
  readonly name: string;
  readonly countPerSecond: number;
  readonly microsecondsEach: number;
}

function report(name: string, count: number, elapsedMs: number): Result {
  const countPerSecond = count / elapsedMs * 1_000;
  return { name, countPerSecond, microsecondsEach: 1e6 / countPerSecond };
}

/** The calls that completed, and the message bytes that each side received. */
interface Traffic {
  readonly responses: number;
  readonly requestBytes: number;
  readonly responseBytes: number;
}

/** Throws unless all `calls` completed, with one message in each direction. */
function verifyCalls(traffic: Traffic, calls: number): void {
  const bytes = calls * MESSAGE.length;
  assert.equal(traffic.responses, calls, "responses received");
  assert.equal(traffic.requestBytes, bytes, "request bytes received");
  assert.equal(traffic.responseBytes, bytes, "response bytes received");
}

/** Sends a batch of requests and returns the bytes that the client writes. */
function sendBatch(client: Http2Connection): Uint8Array {
  for (let call = 0; call < BATCH; call++) {
    const id = client.request(REQUEST_HEAD, { endStream: false })!;
    client.sendData(id, MESSAGE, { endStream: true });
  }
  return concat(client.takeOutput());
}

function respond(server: Http2Connection, streamId: number): void {
  server.sendHeaders(streamId, RESPONSE_HEAD, { endStream: false });
  server.sendData(streamId, MESSAGE, { endStream: false });
  server.sendHeaders(streamId, TRAILERS, { endStream: true });
}

function concat(buffers: readonly Uint8Array[]): Uint8Array {
  return new Uint8Array(buffers.flatMap((bytes) => [...bytes]));
}

function benchServer(seconds: number): Result {
  const client = createClientConnection(OPTIONS);
  const server = createServerConnection(OPTIONS);
  for (let round = 0; round < 3; round++) {
    for (const event of server.receive(sendBatch(client), 0)) {
      if (event.kind === "headers") respond(server, event.streamId);
      if (event.kind === "data") {
        server.releaseCredit(event.streamId, event.creditBytes);
      }
    }
    client.receive(concat(server.takeOutput()), 0);
  }
  const batch = sendBatch(client);
  const output = new ResponseCounter();
  let [calls, requestBytes] = [0, 0];
  const startMs = performance.now();
  while (performance.now() - startMs < seconds * 1_000) {
    for (const event of server.receive(batch, 0)) {
      if (event.kind === "data") {
        server.releaseCredit(event.streamId, event.creditBytes);
        respond(server, event.streamId);
        requestBytes += event.bytes.length;
      }
    }
    calls += BATCH;
    output.add(server.takeOutput());
    shiftStreamIds(batch, 2 * BATCH);
    // Replenish the client's flow-control window, which the responses consume.
    server.receive(windowUpdate(BATCH * MESSAGE.length), 0);
  }
  const elapsedMs = performance.now() - startMs;
  const { responses, dataBytes: responseBytes } = output;
  verifyCalls({ responses, requestBytes, responseBytes }, calls);
  return report("server: unary call", calls, elapsedMs);
}

function benchRepeatedHeaders(seconds: number): Result {
  return benchBoth("both roles: unary call", {
    seconds,
    head: () => REQUEST_HEAD,
  });
}

/**
 * Measures requests whose deadline header differs on every call, as with real
 * gRPC clients.
 */
function benchChangingHeaders(seconds: number): Result {
  let call = 0;
  const head = (): HeaderList => [
    ...REQUEST_HEAD,
    ["grpc-timeout", `${1_000_000 + call++}u`],
  ];
  return benchBoth("both roles: new deadline", { seconds, head });
}

function benchBoth(
  name: string,
  options: { seconds: number; head: () => HeaderList },
): Result {
  const { client, server } = makeOpenPair();
  const { seconds, head } = options;
  const traffic = { responses: 0, requestBytes: 0, responseBytes: 0 };
  let calls = 0;
  const startMs = performance.now();
  while (performance.now() - startMs < seconds * 1_000) {
    for (let call = 0; call < BATCH; call++) {
      const id = client.request(head(), { endStream: false })!;
      client.sendData(id, MESSAGE, { endStream: true });
    }
    calls += BATCH;
    for (const bytes of client.takeOutput()) {
      for (const event of server.receive(bytes, startMs)) {
        if (event.kind !== "data") continue;
        traffic.requestBytes += event.bytes.length;
        server.releaseCredit(event.streamId, event.creditBytes);
        respond(server, event.streamId);
      }
    }
    for (const bytes of server.takeOutput()) {
      for (const event of client.receive(bytes, startMs)) {
        if (event.kind === "data") {
          client.releaseCredit(event.streamId, event.creditBytes);
          traffic.responseBytes += event.bytes.length;
        } else if (event.kind === "headers" && event.endStream) {
          traffic.responses += 1;
        }
      }
    }
  }
  const elapsedMs = performance.now() - startMs;
  verifyCalls(traffic, calls);
  return report(name, calls, elapsedMs);
}

/** Measures the throughput of one stream with 1 MiB messages. */
function benchBulk(seconds: number): Result {
  const { client, server } = makeOpenPair();
  client.request(REQUEST_HEAD, { endStream: false });
  const message = new Uint8Array(1024 * 1024);
  let [sentBytes, receivedBytes] = [0, 0];
  const startMs = performance.now();
  // Delivers the pending output of both sides, and reports whether there was any.
  const exchange = (): boolean => {
    const output = client.takeOutput();
    for (const bytes of output) {
      for (const event of server.receive(bytes, startMs)) {
        if (event.kind !== "data") continue;
        server.releaseCredit(1, event.creditBytes);
        receivedBytes += event.bytes.length;
      }
    }
    for (const bytes of server.takeOutput()) client.receive(bytes, startMs);
    return output.length > 0;
  };
  while (performance.now() - startMs < seconds * 1_000) {
    client.sendData(1, message, { endStream: false });
    sentBytes += message.length;
    // Flow control may spread a message over several round trips.
    while (receivedBytes < sentBytes) {
      assert.ok(exchange(), "the stream stalled before the end of a message");
    }
  }
  const elapsedMs = performance.now() - startMs;
  assert.equal(receivedBytes, sentBytes, "bytes received");
  return report("both roles: MB sent", sentBytes / 1e6, elapsedMs);
}

const seconds = Number(Deno.args[0] ?? 1);
const output = [
  `Deno ${Deno.version.deno}, ${Deno.build.target}, ${navigator.hardwareConcurrency} cores`,
];
for (
  const bench of [
    benchServer,
    benchRepeatedHeaders,
    benchChangingHeaders,
    benchBulk,
  ]
) {
  bench(seconds / 2); // warm-up
  const result = bench(seconds);
  const perSecond = Math.round(result.countPerSecond).toLocaleString("en");
  const each = result.microsecondsEach.toFixed(2);
  output.push(
    `${result.name.padEnd(24)} ${perSecond.padStart(12)}/s ${
      each.padStart(8)
    } us`,
  );
}
await Deno.stdout.write(new TextEncoder().encode(output.join("\n") + "\n"));
