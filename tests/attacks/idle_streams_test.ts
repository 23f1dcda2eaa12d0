/**
 * Tests an agent's memory use with the maximum number of idle HTTP/2 streams:
 * streams that wait on an idle log, and streams whose responses the client
 * blocks through flow control.
 */
import assert from "node:assert/strict";
import { LIVE_READERS_PER_SUBJECT_MAX } from "../../core/limits.ts";
import {
  concat,
  field,
  frame,
  grpcHeaders,
  message,
  numberField,
  RawH2,
} from "./support/raw_h2.ts";
import { MEMORY_MAX_MB, pause, withVictim } from "./support/victim.ts";

/** Enough connections to exceed the agent's limit on open streams. */
const CONNECTIONS = 30;
const STREAMS_PER_CONNECTION = 4_096;
const BATCH_SIZE = 512;
/** The memory of all live readers of one subject, at the documented 20 KB each. */
const LIVE_READERS_MB = Math.ceil(LIVE_READERS_PER_SUBJECT_MAX * 0.02);

/**
 * A SETTINGS payload that sets INITIAL_WINDOW_SIZE to 0, which blocks all
 * response data.
 */
const WINDOW_0 = Uint8Array.of(0, 4, 0, 0, 0, 0);

interface Call {
  readonly head: Uint8Array;
  readonly body: Uint8Array;
}

const CONSUME: Call = {
  head: grpcHeaders("/log.v1.Log/ConsumeStream"),
  body: message(numberField(11, 1_024)),
};
/** A subscription to server-sent events. */
const EVENTS: Call = {
  head: httpHeaders("GET", "/v1/stream/default?offset=now&live=sse"),
  body: new Uint8Array(0),
};
const JSON_RECORDS: Call = {
  head: httpHeaders("POST", "/log.v1.Log/ConsumeStream"),
  body: new TextEncoder().encode("{}"),
};
const WATCH: Call = {
  head: grpcHeaders("/grpc.health.v1.Health/Watch"),
  body: message(new Uint8Array(0)),
};
const CHECK: Call = {
  head: grpcHeaders("/grpc.health.v1.Health/Check"),
  body: message(new Uint8Array(0)),
};

function httpHeaders(method: string, path: string): Uint8Array {
  return concat([
    field(":method", method),
    field(":scheme", "https"),
    field(":path", path),
    field(":authority", "x"),
    field("content-type", "application/json"),
  ]);
}

function openStreams(raw: RawH2, { head, body }: Call): void {
  for (let first = 0; first < STREAMS_PER_CONNECTION; first += BATCH_SIZE) {
    const calls = Array.from({ length: BATCH_SIZE }, (_, n) => {
      const streamId = 2 * (first + n) + 1;
      return concat([frame(1, 4, streamId, head), frame(0, 1, streamId, body)]);
    });
    raw.send(concat(calls));
  }
}

for (
  const [name, call] of Object.entries({ CONSUME, WATCH, EVENTS, JSON_RECORDS })
) {
  const count = CONNECTIONS * STREAMS_PER_CONNECTION;
  const maxMb = MEMORY_MAX_MB + (call === EVENTS ? LIVE_READERS_MB : 0);
  Deno.test(`an agent stays below ${maxMb} MB with ${count} idle streams: ${name}`, () =>
    withVictim(async (victim) => {
      const open: RawH2[] = [];
      const { residentMb } = await victim.measure(async () => {
        while (open.length < CONNECTIONS) {
          const raw = await RawH2.connect(victim.port, victim.identities.root);
          open.push(raw);
          openStreams(raw, call);
        }
        await pause(1_000);
      });
      console.log(`${residentMb.toFixed(0)} MB`);
      for (const raw of open) raw.close();
      assert.ok(residentMb < maxMb, `${residentMb} MB`);
    }));
}

Deno.test("an agent closes connections that block their responses, even small ones", () =>
  withVictim(async (victim) => {
    const { port, identities } = victim;
    const open: RawH2[] = [];
    const { residentMb } = await victim.measure(async () => {
      while (open.length < CONNECTIONS) {
        const raw = await RawH2.connect(port, identities.nobody, WINDOW_0);
        open.push(raw);
        openStreams(raw, CHECK);
      }
      await pause(1_000);
    });
    const left = open.filter(({ isOpen }) => isOpen).length;
    console.log(`${residentMb.toFixed(0)} MB, ${left} connections left`);
    for (const raw of open) raw.close();
    assert.ok(left < CONNECTIONS, `${left} connections are left`);
    assert.ok(residentMb < MEMORY_MAX_MB, `${residentMb} MB`);
  }));
