/**
 * Fuzzes a running node with mutated packets and streams. No input may throw,
 * cause unbounded growth or take long. `SWIM_FUZZ=full` raises the number of
 * packets to a million, and `TEST_SEED` replays a run.
 */
import assert from "node:assert/strict";
import type { Random } from "../../../core/env.ts";
import { randomBelow } from "../../../core/swim/random.ts";
import { encodeCompound } from "../../../core/swim/wire/compound.ts";
import { encodeCompressed } from "../../../core/swim/wire/compress.ts";
import { addChecksum } from "../../../core/swim/wire/packet.ts";
import {
  encodeAccusation,
  encodeAck,
  encodeAlive,
  encodeIndirectPing,
  encodePing,
  encodeUserPacket,
} from "../../../core/swim/wire/swim_messages.ts";
import { encodePushPull } from "../../../core/swim/wire/push_pull_codec.ts";
import {
  encodeJoinIntent,
  encodeLeaveIntent,
  encodeQuery,
  encodeQueryResponse,
  encodeRelay,
  encodeSerfState,
  encodeUserEvent,
} from "../../../core/swim/wire/serf_messages.ts";
import { encodeTags } from "../../../core/swim/wire/tags.ts";
import { MEMBERS_MAX } from "../../../core/swim/swim_limits.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";
import { nodeAddress, ScriptedNode } from "./scripted_node.ts";
import { encodeUserStream } from "./wire/user_stream.ts";

const isFull = Deno.env.get("SWIM_FUZZ") === "full";
const PACKETS = isFull ? 1_000_000 : scale({ small: 4_000, full: 20_000 });
const STREAMS = isFull ? 200_000 : 4000;
const INPUT_MS_MAX = 500;
const HEAP_GROWTH_BYTES_MAX = 256 * 1024 * 1024;

const NO_BYTES = new Uint8Array(0);
const SOURCE = { address: nodeAddress("b"), port: 7946, name: "b" };
const ALIVE = {
  node: "b",
  incarnation: 3,
  address: nodeAddress("b"),
  port: 7946,
  meta: encodeTags({ k: "v" })!,
  versions: Uint8Array.of(1, 5, 2, 2, 5, 5),
};
const INTENT = { lamportTime: 9, node: "b", isPrune: false };
const EVENT = { lamportTime: 4, name: "e", payload: Uint8Array.of(1) };
const QUERY = {
  lamportTime: 5,
  id: 7,
  address: nodeAddress("b"),
  port: 7946,
  sourceNode: "b",
  filters: [Uint8Array.fromHex("0182a3546167a16ba445787072a22e2a")],
  flags: 1,
  relayFactor: 2,
  timeoutMs: 1000,
  name: "q",
  payload: NO_BYTES,
};
const RESPONSE = {
  lamportTime: 5,
  id: 7,
  from: "b",
  flags: 1,
  payload: NO_BYTES,
};
const RELAYED = { address: nodeAddress("b"), port: 7946, node: "b" };

const serfMessages = [
  encodeJoinIntent(INTENT),
  encodeLeaveIntent(INTENT),
  encodeUserEvent({ ...EVENT, canCoalesce: false }),
  encodeQuery(QUERY),
  encodeQueryResponse(RESPONSE),
  encodeRelay({ ...RELAYED, message: encodeQueryResponse(RESPONSE) }),
];

const messages = [
  encodePing({ seqNo: 1, node: "a", source: SOURCE }),
  encodeIndirectPing({
    seqNo: 2,
    target: nodeAddress("c"),
    port: 7946,
    node: "c",
    wantsNack: true,
    source: SOURCE,
  }),
  encodeAck({ seqNo: 1, payload: NO_BYTES }),
  encodeAlive(ALIVE),
  encodeAccusation({ kind: "suspect", incarnation: 3, node: "b", from: "c" }),
  encodeAccusation({ kind: "dead", incarnation: 3, node: "b", from: "c" }),
  encodeAccusation({ kind: "suspect", incarnation: 3, node: "a", from: "c" }),
  ...serfMessages.map(encodeUserPacket),
];

const packets = [
  ...messages,
  ...messages.map(addChecksum),
  ...messages.map(encodeCompressed),
  encodeCompound(messages),
  encodeCompressed(encodeCompound(messages)),
];

const pushPull = encodePushPull({
  isJoin: true,
  nodes: ["b", "c", "d"].map((name) => ({
    ...ALIVE,
    name,
    status: "alive" as const,
  })),
  userState: encodeSerfState({
    lamportTime: 9,
    statusTimes: new Map([["b", 3], ["c", 4]]),
    leftMembers: ["c"],
    eventTime: 4,
    events: [{ lamportTime: 3, events: [EVENT] }],
    queryTime: 2,
  }),
});

const streams = [
  pushPull,
  encodeCompressed(pushPull),
  messages[0]!,
  encodeUserStream(serfMessages[2]!),
];

Deno.test(`receive() survives ${PACKETS} mutated packets`, () => {
  const random = new SeededRandom(SEED);
  const target = new ScriptedNode("a");
  const from = { host: "10.0.0.2", port: 7946 };
  const heapBefore = Deno.memoryUsage().heapUsed;
  for (let i = 0; i < PACKETS; i++) {
    const packet = mutate(
      random,
      packets[randomBelow(random, packets.length)]!,
    );
    const tookMs = timed(() => {
      target.serf.receive(from, packet, target.nowMs);
      target.nowMs += 5;
      target.serf.tick(target.nowMs);
      target.serf.takeWork();
      target.serf.takeEvents();
    });
    if (tookMs > INPUT_MS_MAX) fail(packet, `took ${tookMs} ms`);
  }
  assert.ok(target.serf.members().length <= MEMBERS_MAX);
  assert.ok(Deno.memoryUsage().heapUsed - heapBefore < HEAP_GROWTH_BYTES_MAX);
  assert.equal(
    target.serf.members().find(({ name }) => name === "a")?.status,
    "alive",
  );
});

Deno.test(`receiveStream() survives ${STREAMS} mutated streams`, () => {
  const random = new SeededRandom(SEED);
  const target = new ScriptedNode("a");
  const from = { host: "10.0.0.2", port: 7946 };
  for (let i = 0; i < STREAMS; i++) {
    const bytes = mutate(random, streams[randomBelow(random, streams.length)]!);
    target.nowMs += 50;
    const streamId = target.serf.acceptStream(from, target.nowMs);
    const middle = randomBelow(random, bytes.length + 1);
    const tookMs = timed(() => {
      if (streamId === undefined) return;
      target.serf.receiveStream(
        streamId,
        bytes.subarray(0, middle),
        target.nowMs,
      );
      target.serf.receiveStream(streamId, bytes.subarray(middle), target.nowMs);
      if (i % 2 === 0) target.serf.endStream(streamId, "closed", target.nowMs);
      target.serf.tick(target.nowMs);
      target.serf.takeWork();
      target.serf.takeEvents();
    });
    if (tookMs > INPUT_MS_MAX) fail(bytes, `took ${tookMs} ms`);
  }
  assert.ok(target.serf.members().length <= MEMBERS_MAX);
});

Deno.test("receiveStream() times out a stream whose message never completes", () => {
  const target = new ScriptedNode("a");
  const from = { host: "10.0.0.2", port: 7946 };
  const streamId = target.serf.acceptStream(from, 0)!;
  target.serf.receiveStream(streamId, pushPull.subarray(0, 40), 0);
  for (let second = 1; second < 10; second++) {
    target.advance(1000);
    target.serf.receiveStream(
      streamId,
      pushPull.subarray(40, 41),
      target.nowMs,
    );
  }
  assert.ok(!target.takeOutput().some((line) => line.includes("closes")));
  target.advance(1000);
  const output = target.takeOutput().join("\n");
  assert.match(output, /stream \d+ sends error "timed out"/);
  assert.match(output, /stream \d+ closes/);
});

Deno.test("receiveStream() closes a stream that exceeds the size limit", () => {
  const target = new ScriptedNode("a");
  const from = { host: "10.0.0.2", port: 7946 };
  const streamId = target.serf.acceptStream(from, 0)!;
  // The header announces a user message of 20 MiB, and more than that is sent.
  const head = Uint8Array.fromHex("0881aa557365724d73674c656ece01400000");
  target.serf.receiveStream(streamId, head, 0);
  const chunk = new Uint8Array(1024 * 1024);
  let sent = 0;
  while (sent < 40 && !target.takeOutput().join().includes("closes")) {
    target.serf.receiveStream(streamId, chunk, 0);
    sent++;
  }
  assert.ok(sent <= 20, `${sent} MiB were accepted`);
});

Deno.test("acceptStream() rejects the 129th concurrent stream", () => {
  const target = new ScriptedNode("a");
  const from = { host: "10.0.0.2", port: 7946 };
  for (let i = 0; i < 128; i++) {
    assert.notEqual(target.serf.acceptStream(from, 0), undefined);
  }
  assert.equal(target.serf.acceptStream(from, 0), undefined);
  target.advance(10_000);
  assert.notEqual(target.serf.acceptStream(from, target.nowMs), undefined);
});

Deno.test("receive() emits at most 20 notices per second for a flood of bad packets", () => {
  const target = new ScriptedNode("a");
  target.takeOutput();
  const bad = Uint8Array.of(99);
  for (let i = 0; i < 1000; i++) target.receive("b", bad);
  assert.equal(target.takeOutput().length, 20);
  target.nowMs = 1000;
  target.receive("b", bad);
  const [summary, next] = target.takeOutput();
  assert.equal(summary, "notice 980 further notices were suppressed");
  assert.equal(
    next,
    "notice Dropped 1 message(s) from 10.0.0.2:7946: bad message",
  );
});

Deno.test("receiveStream() rejects a Serf state with a million empty event slots", () => {
  const target = new ScriptedNode("a");
  const from = { host: "10.0.0.2", port: 7946 };
  // {Events: an array of a million empty maps}
  const head = Uint8Array.fromHex("0281a64576656e7473dd000f4240");
  const userState = new Uint8Array(head.length + 1_000_000).fill(0x80);
  userState.set(head);
  const streamId = target.serf.acceptStream(from, 0)!;
  const bytes = encodePushPull({ isJoin: false, nodes: [], userState });
  target.serf.receiveStream(streamId, bytes, 0);
  assert.match(
    target.takeOutput().join(),
    /Serf state of a peer: it is malformed/,
  );
});

/**
 * Applies up to three mutations: replacing, inserting, truncating or repeating
 * bytes, or widening a length field.
 */
function mutate(random: Random, original: Uint8Array): Uint8Array {
  let bytes = original.slice();
  const changes = randomBelow(random, 4);
  for (let i = 0; i < changes; i++) bytes = mutateOnce(random, bytes);
  return bytes;
}

function mutateOnce(
  random: Random,
  bytes: Uint8Array<ArrayBuffer>,
): Uint8Array<ArrayBuffer> {
  const at = randomBelow(random, bytes.length + 1);
  const value = random.nextU32() & 0xff;
  switch (randomBelow(random, 5)) {
    case 0:
      if (at < bytes.length) bytes[at] = value;
      return bytes;
    case 1:
      return bytes.slice(0, at);
    case 2: {
      const head = bytes.subarray(0, at);
      return Uint8Array.from([...head, value, ...bytes.subarray(at)]);
    }
    case 3: {
      const wide = [0xdb, 0xdd, 0xdf, 0xc6][value & 3]!;
      if (at < bytes.length) bytes[at] = wide;
      return bytes;
    }
    default: {
      const tail = bytes.subarray(at, at + 40);
      return Uint8Array.from([...bytes, ...tail]);
    }
  }
}

function timed(action: () => void): number {
  const startedAtMs = threadCpuMs();
  action();
  return threadCpuMs() - startedAtMs;
}

function fail(input: Uint8Array, problem: string): never {
  throw new Error(`TEST_SEED=${SEED}: ${problem}: ${input.toHex()}`);
}
