/**
 * Tests the reconnects, timeouts and queueing of one lane, with fake sockets
 * and virtual time.
 */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { ProglogError } from "../../../../core/errors.ts";
import {
  encodeFrame,
  FrameReader,
} from "../../../../net/transport/peer/peer_frame.ts";
import { encodeWelcome } from "../../../../net/transport/peer/hello.ts";
import {
  FRAME_PAYLOAD_MAX_BYTES,
  LINK_LIMITS,
} from "../../../../net/transport/peer/link_limits.ts";
import { LaneLink } from "../../../../net/transport/peer/lane_link.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

class FakeSocket extends EventEmitter {
  readonly frames: string[] = [];
  writableLength = 0;
  isDestroyed = false;
  readonly #reader = new FrameReader({
    payloadMaxBytes: FRAME_PAYLOAD_MAX_BYTES,
  });

  setNoDelay(): this {
    return this;
  }

  write(bytes: Uint8Array): boolean {
    this.#reader.push(bytes, ({ kind }) => this.frames.push(kind));
    return true;
  }

  destroy(): void {
    this.isDestroyed = true;
  }

  /** Simulates a frame from the peer. */
  receive(kind: "welcome" | "pong"): void {
    const payload = kind === "welcome"
      ? encodeWelcome({ clusterId: "", from: "b" })
      : new Uint8Array(0);
    this.emit("data", encodeFrame(kind, payload));
  }
}

function makeLane(addresses = ["b:1"]) {
  const time = new VirtualTime();
  const dialled: string[] = [];
  const sockets: FakeSocket[] = [];
  const events: string[] = [];
  const state: { dialResult: "socket" | "failure" | "never" } = {
    dialResult: "socket",
  };
  const link = new LaneLink({
    self: {
      id: "a",
      clusterId: () => "",
      processId: "1",
      address: () => "a:1",
    },
    onDuplicateId: () => undefined,
    dial: (address) => {
      dialled.push(address);
      if (state.dialResult === "never") return new Promise(() => undefined);
      if (state.dialResult === "failure") {
        const details = { kind: "refused" };
        return Promise.reject(
          new ProglogError("unavailable", "refused", { details }),
        );
      }
      const socket = new FakeSocket();
      sockets.push(socket);
      return Promise.resolve(socket as unknown as Socket);
    },
    preamble: new Uint8Array(0),
    clock: time,
    scheduler: time,
    random: { nextU32: () => 2 ** 32 - 1 },
    limits: LINK_LIMITS,
  }, {
    peerId: "b",
    lane: "control",
    addresses,
    onUp: () => events.push("up"),
    onDown: (reason) => events.push(reason.message),
    onPeerExited: () => events.push("ended"),
  });
  return { time, dialled, sockets, events, state, link };
}

/** Waits for pending promises and socket writes. */
const turn = () => new Promise<void>((resolve) => setImmediate(resolve));

Deno.test("a message sent while connecting is written after the handshake", async () => {
  const { link, sockets, events } = makeLane();
  assert.equal(link.send([Uint8Array.of(1)]), "queued");
  await turn();
  assert.deepEqual(sockets[0]?.frames, ["hello"]);
  sockets[0]?.receive("welcome");
  await turn();
  assert.deepEqual(sockets[0]?.frames, ["hello", "end"]);
  assert.deepEqual(events, ["up"]);
  link.stop();
});

Deno.test("the backoff doubles up to one second, and messages are dropped meanwhile", async () => {
  const { time, dialled, state, link } = makeLane();
  state.dialResult = "failure";
  await turn();
  link.disconnect(new ProglogError("unavailable", "gone"));
  assert.equal(link.send([Uint8Array.of(1)]), "dropped");
  const waits: number[] = [];
  for (let n = 0; n < 7; n++) {
    const before = dialled.length;
    let waitedMs = 0;
    while (dialled.length === before) {
      time.advance(25);
      waitedMs += 25;
    }
    waits.push(waitedMs);
    await turn();
  }
  assert.deepEqual(waits, [50, 100, 200, 400, 800, 1_000, 1_000]);
  link.stop();
});

Deno.test("a lost connection is redialled immediately, and a refused dial reports that the peer exited", async () => {
  const { time, events, sockets, state, link } = makeLane();
  state.dialResult = "socket";
  await turn();
  sockets[0]?.receive("welcome");
  time.advance(1_500);
  state.dialResult = "failure";
  link.disconnect(new ProglogError("unavailable", "gone"));
  time.advance(0);
  await turn();
  assert.deepEqual(events, ["up", "gone", "refused", "ended"]);
  time.advance(1_000);
  await turn();
  assert.deepEqual(
    events.slice(4),
    ["refused"],
    "the exit is reported only once",
  );
  link.stop();
});

Deno.test("a dial times out after ten seconds", async () => {
  const { time, events, state, link } = makeLane();
  await turn();
  state.dialResult = "never";
  link.disconnect(new ProglogError("unavailable", "gone"));
  time.advance(50);
  time.advance(10_000);
  assertText("a dial that times out", events.at(-1));
  link.stop();
});

Deno.test("a handshake without a welcome times out after ten seconds", async () => {
  const { time, events, sockets, link } = makeLane();
  await turn();
  time.advance(9_999);
  assert.deepEqual(events, []);
  time.advance(1);
  assert.match(events.at(-1) ?? "", /^Cannot reach the peer/);
  assert.equal(sockets[0]?.isDestroyed, true);
  link.stop();
});

Deno.test("a silent peer is pinged after two seconds and disconnected after four", async () => {
  const { time, events, sockets, link } = makeLane();
  await turn();
  sockets[0]?.receive("welcome");
  await turn();
  time.advance(2_000);
  await turn();
  assert.deepEqual(sockets[0]?.frames, ["hello", "ping"]);
  sockets[0]?.receive("pong");
  time.advance(2_000);
  await turn();
  assert.deepEqual(events, ["up"]);
  time.advance(4_000);
  await turn();
  assert.deepEqual(events, ["up", "The peer does not respond to pings"]);
  assert.equal(sockets[0]?.isDestroyed, true);
  assert.equal(link.state, "connecting");
  link.stop();
});

Deno.test("retryNow() dials immediately, and a successful connection resets the backoff", async () => {
  const { dialled, sockets, state, link, time } = makeLane();
  state.dialResult = "failure";
  await turn();
  link.disconnect(new ProglogError("unavailable", "gone"));
  for (let n = 0; n < 6; n++) {
    time.advance(1_000);
    await turn();
  }
  const before = dialled.length;
  state.dialResult = "socket";
  link.retryNow();
  assert.equal(dialled.length, before + 1);
  await turn();
  sockets.at(-1)?.receive("welcome");
  link.disconnect(new ProglogError("unavailable", "gone"));
  time.advance(50);
  assert.equal(dialled.length, before + 2);
  link.stop();
});

Deno.test("addresses are tried round-robin, and the backoff grows after each pass", async () => {
  const { time, dialled, state, link, sockets } = makeLane(["b:1", "b:2"]);
  state.dialResult = "failure";
  await turn();
  link.disconnect(new ProglogError("unavailable", "gone"));
  for (const waitMs of [50, 50, 100, 100]) {
    time.advance(waitMs - 1);
    const before = dialled.length;
    time.advance(1);
    assert.equal(dialled.length, before + 1, `after ${waitMs} ms`);
    await turn();
  }
  assert.deepEqual(dialled, ["b:1", "b:2", "b:1", "b:2", "b:1"]);
  state.dialResult = "socket";
  link.retryNow();
  await turn();
  sockets.at(-1)?.receive("welcome");
  assert.equal(link.address, "b:2");
  link.disconnect(new ProglogError("unavailable", "it restarts"));
  link.retryNow();
  assert.equal(
    dialled.at(-1),
    "b:2",
    "the last working address is tried first",
  );
  link.stop();
});

Deno.test("setAddresses() keeps a connection whose address is still listed", async () => {
  const { dialled, sockets, link } = makeLane();
  await turn();
  sockets[0]?.receive("welcome");
  link.setAddresses(["evil:9", "b:1"]);
  assert.equal(sockets[0]?.isDestroyed, false);
  assert.equal(link.address, "b:1");
  link.setAddresses(["b:2"]);
  assert.equal(sockets[0]?.isDestroyed, true);
  assert.deepEqual(dialled, ["b:1", "b:2"]);
  link.stop();
});

Deno.test("moveTo() reconnects to the address that the peer announced", async () => {
  const { dialled, sockets, link } = makeLane();
  await turn();
  sockets[0]?.receive("welcome");
  link.moveTo(["b:2", "b:1"]);
  assert.equal(sockets[0]?.isDestroyed, true);
  assert.deepEqual(dialled, ["b:1", "b:2"]);
  await turn();
  sockets[1]?.receive("welcome");
  link.moveTo(["b:2", "b:1"]);
  assert.equal(dialled.length, 2);
  link.stop();
});

Deno.test("stop() also closes a connection whose dial completes later", async () => {
  const { time, dialled, sockets, link } = makeLane();
  link.stop();
  await turn();
  assert.equal(sockets[0]?.isDestroyed, true);
  time.advance(10_000);
  assert.equal(dialled.length, 1);
  assert.equal(time.timerCount, 0);
  assert.equal(link.send([Uint8Array.of(1)]), "dropped");
});
