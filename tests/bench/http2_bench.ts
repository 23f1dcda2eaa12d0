/**
 * Benchmarks the HTTP/2 state machine without sockets or gRPC. The server is
 * timed alone by replaying recorded client bytes, and then together with a
 * client.
 *
 * Usage: `deno run -A tests/bench/http2_bench.ts [SECONDS]`. Each case runs for
 * one second by default.
 */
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
import { shiftStreamIds, windowUpdate } from "./recorded_calls.ts";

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
  let count = 0;
  const startMs = performance.now();
  while (performance.now() - startMs < seconds * 1_000) {
    for (const event of server.receive(batch, 0)) {
      if (event.kind === "data") {
        server.releaseCredit(event.streamId, event.creditBytes);
        respond(server, event.streamId);
        count += 1;
      }
    }
    server.takeOutput();
    shiftStreamIds(batch, 2 * BATCH);
    // Replenish the client's flow-control window, which the responses consume.
    server.receive(windowUpdate(BATCH * MESSAGE.length), 0);
  }
  return report("server: unary call", count, performance.now() - startMs);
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
  let count = 0;
  const startMs = performance.now();
  while (performance.now() - startMs < seconds * 1_000) {
    for (let call = 0; call < BATCH; call++) {
      const id = client.request(head(), { endStream: false })!;
      client.sendData(id, MESSAGE, { endStream: true });
    }
    for (const bytes of client.takeOutput()) {
      for (const event of server.receive(bytes, startMs)) {
        if (event.kind !== "data") continue;
        server.releaseCredit(event.streamId, event.creditBytes);
        respond(server, event.streamId);
      }
    }
    for (const bytes of server.takeOutput()) {
      for (const event of client.receive(bytes, startMs)) {
        if (event.kind === "data") {
          client.releaseCredit(event.streamId, event.creditBytes);
        } else if (event.kind === "headers" && event.endStream) count += 1;
      }
    }
  }
  return report(name, count, performance.now() - startMs);
}

/** Measures the throughput of one stream with 1 MiB messages. */
function benchBulk(seconds: number): Result {
  const { client, server } = makeOpenPair();
  client.request(REQUEST_HEAD, { endStream: false });
  const message = new Uint8Array(1024 * 1024);
  let bytesSeen = 0;
  const startMs = performance.now();
  while (performance.now() - startMs < seconds * 1_000) {
    client.sendData(1, message, { endStream: false });
    for (const bytes of client.takeOutput()) {
      for (const event of server.receive(bytes, startMs)) {
        if (event.kind !== "data") continue;
        server.releaseCredit(1, event.creditBytes);
        bytesSeen += event.creditBytes;
      }
    }
    for (const bytes of server.takeOutput()) client.receive(bytes, startMs);
  }
  return report(
    "both roles: MB sent",
    bytesSeen / 1e6,
    performance.now() - startMs,
  );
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
