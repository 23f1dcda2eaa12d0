/**
 * Tests extreme numbers, names and expressions from a malicious peer that has
 * the gossip key. None may crash the node, stall it, or create a claim that
 * cannot be refuted.
 */
import assert from "node:assert/strict";
import type { Random } from "../../../core/env.ts";
import { incarnationMax, lamportMax } from "../../../core/swim/ceilings.ts";
import { randomBelow } from "../../../core/swim/random.ts";
import {
  encodeAccusation,
  encodeAlive,
  encodeIndirectPing,
  encodePing,
  encodeUserPacket,
} from "../../../core/swim/wire/swim_messages.ts";
import { MsgpackWriter } from "../../../core/swim/wire/msgpack_writer.ts";
import {
  encodeJoinIntent,
  encodeLeaveIntent,
  encodeQuery,
  encodeQueryResponse,
  encodeRelay,
  encodeUserEvent,
} from "../../../core/swim/wire/serf_messages.ts";
import { encodeTags } from "../../../core/swim/wire/tags.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { scale } from "../../support/scale.ts";
import { SEED } from "../../support/seed.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";
import { nodeAddress, SCRIPT_WALL_MS, ScriptedNode } from "./scripted_node.ts";

const U32_MAX = 2 ** 32 - 1;
const QUERY = {
  lamportTime: 5,
  id: 7,
  address: nodeAddress("b"),
  port: 7946,
  sourceNode: "b",
  filters: [],
  flags: 1,
  relayFactor: 0,
  timeoutMs: 1000,
  name: "q",
  payload: new Uint8Array(0),
};

function nodeWith(...names: string[]): ScriptedNode {
  const node = new ScriptedNode("a", { node_id: "A" });
  for (const name of names) {
    node.receiveClaim(name, { status: "alive", incarnation: 1 });
  }
  node.takeOutput();
  return node;
}

function memberStatus(node: ScriptedNode, name: string): string | undefined {
  return node.serf.members().find((member) => member.name === name)?.status;
}

function leave(node: ScriptedNode, name: string, lamportTime: number): void {
  const intent = { lamportTime, node: name, isPrune: false };
  node.receive("b", encodeUserPacket(encodeLeaveIntent(intent)));
}

Deno.test("an incarnation too high to be refuted is rejected", () => {
  const node = nodeWith("b", "c");
  for (const status of ["left", "dead", "suspect"] as const) {
    node.receiveClaim("c", { status, incarnation: U32_MAX });
    node.receiveClaim("a", { status, incarnation: U32_MAX });
  }
  node.receiveClaim("c", { status: "alive", incarnation: U32_MAX });
  assert.equal(memberStatus(node, "c"), "alive");
  assert.ok(node.swimTable().includes("c alive 1"), node.swimTable().join());
  assert.ok(node.swimTable().includes("a alive 1"), node.swimTable().join());
});

Deno.test("an accusation at the incarnation ceiling can be refuted immediately", () => {
  const highest = incarnationMax(SCRIPT_WALL_MS, "accusation");
  const node = nodeWith("b", "c");
  node.receiveClaim("c", { status: "left", incarnation: highest });
  assert.ok(node.swimTable().includes(`c left ${highest}`));
  node.receiveClaim("c", { status: "alive", incarnation: highest + 1 });
  assert.ok(node.swimTable().includes(`c alive ${highest + 1}`));
  // The local node also refutes such an accusation.
  node.receiveClaim("a", { status: "left", incarnation: highest });
  assert.ok(node.swimTable().includes(`a alive ${highest + 1}`));
});

Deno.test("a forged address change at the incarnation ceiling can be refuted a second later", () => {
  const highest = incarnationMax(SCRIPT_WALL_MS, "alive");
  const node = nodeWith("b");
  const tags = { node_id: "C" };
  node.receiveClaim("c", { status: "alive", incarnation: 1 }, undefined, tags);
  const forged = { status: "alive", incarnation: highest } as const;
  node.receiveClaim("c", forged, nodeAddress("z"), tags);
  node.advance(1_000);
  const refuted = { status: "alive", incarnation: highest + 1 } as const;
  node.receiveClaim("c", refuted, nodeAddress("c"), tags);
  const [c] = node.serf.members().filter(({ name }) => name === "c");
  assert.equal(c?.host, "10.0.0.3");
});

Deno.test("a Lamport time above the ceiling is rejected, and the clock keeps working", () => {
  const node = nodeWith("b", "c");
  for (
    const time of [
      Number.MAX_SAFE_INTEGER - 1,
      2 ** 52,
      lamportMax(SCRIPT_WALL_MS) + 1,
    ]
  ) {
    for (const name of ["a", "b", "c", "x"]) leave(node, name, time);
    const query = { ...QUERY, lamportTime: time };
    node.receive("b", encodeUserPacket(encodeQuery(query)));
    const event = {
      lamportTime: time,
      name: "e",
      payload: new Uint8Array(0),
      canCoalesce: false,
    };
    node.receive("b", encodeUserPacket(encodeUserEvent(event)));
  }
  assert.equal(memberStatus(node, "c"), "alive");
  leave(node, "c", lamportMax(SCRIPT_WALL_MS));
  assert.equal(memberStatus(node, "c"), "leaving");
  // The local node still refutes an intent about itself, and can still leave.
  leave(node, "a", lamportMax(SCRIPT_WALL_MS));
  assert.equal(memberStatus(node, "a"), "alive");
  node.serf.leave(node.nowMs);
  node.advance(1_000);
});

Deno.test("no packet is sent to port 0", () => {
  const node = nodeWith("b");
  const query = { ...QUERY, port: 0, name: "_serf_list-keys" };
  node.receive("b", encodeUserPacket(encodeQuery(query)));
  const relay = { address: nodeAddress("b"), port: 0, node: "b" };
  const message = encodeQueryResponse({
    lamportTime: 1,
    id: 1,
    from: "b",
    flags: 0,
    payload: new Uint8Array(0),
  });
  node.receive("b", encodeUserPacket(encodeRelay({ ...relay, message })));
  const { packets } = node.serf.takeWork();
  assert.ok(packets.every(({ to }) => to.port > 0));
});

Deno.test("a tag filter that causes catastrophic backtracking does not stall the node", () => {
  const node = nodeWith("b");
  const filter = (expression: string) => {
    const body = new MsgpackWriter().byte(1).map(2).text("Tag").text("rpc_addr")
      .text("Expr").text(expression).finish();
    return body;
  };
  const startMs = threadCpuMs();
  for (const expression of [".?".repeat(50) + "Z", "(.|.)".repeat(20) + "Z"]) {
    const query = { ...QUERY, filters: [filter(expression)] };
    node.receive("b", encodeUserPacket(encodeQuery(query)));
  }
  assert.ok(threadCpuMs() - startMs < 1_000);
});

Deno.test("a member with invisible or control characters in its name is not added", () => {
  const node = nodeWith("b");
  for (const name of ["\ufeffb", "b\u202e", "b\x1b[2J", "b\nc", "b\u009b"]) {
    node.receiveClaim(
      name,
      { status: "alive", incarnation: 1 },
      nodeAddress("d"),
    );
  }
  assert.deepEqual(node.serf.members().map(({ name }) => name), ["a", "b"]);
});

const MESSAGE_COUNT = scale({ small: 5_000, full: 30_000 });

Deno.test(`${MESSAGE_COUNT} messages with extreme numbers cause no crash and leave every claim refutable`, () => {
  const random = new SeededRandom(SEED);
  const node = nodeWith("b", "c");
  for (let n = 0; n < MESSAGE_COUNT; n++) {
    node.receive("b", extremeMessage(random));
    if (n % 16 === 0) node.advance(20);
    node.serf.takeWork();
    node.serf.takeEvents();
  }
  assert.equal(memberStatus(node, "a"), "alive", `TEST_SEED=${SEED}`);
  const wallMs = SCRIPT_WALL_MS + node.nowMs;
  const highest = incarnationMax(wallMs, "alive");
  for (const line of node.swimTable()) {
    const incarnation = Number(line.split(" ").at(-1));
    assert.ok(incarnation <= highest + 1, line);
  }
});

const NUMBERS = [
  ...[0, 1, 2, 127, 128, 255, 256, 65_535, 65_536, 2 ** 31 - 1, 2 ** 31],
  ...[U32_MAX, 2 ** 32, 2 ** 33, 2 ** 53 - 2, 2 ** 53 - 1],
];
const NAMES = ["a", "b", "c", "", "x".repeat(128), "x".repeat(129), "é", "\0"];

function extremeMessage(random: Random): Uint8Array {
  const pick = <T>(all: readonly T[]) => all[randomBelow(random, all.length)]!;
  const number = (max = Infinity) =>
    pick(NUMBERS.filter((value) => value <= max));
  const name = () => pick(NAMES);
  const port = () => number(65_535);
  const address = () =>
    pick([nodeAddress("b"), new Uint8Array(3), new Uint8Array(16)]);
  const incarnation = number(U32_MAX);
  const from = name();
  const source = { address: address(), port: port(), name: name() };
  const seqNo = number(U32_MAX);
  const generators: (() => Uint8Array)[] = [
    () => encodePing({ seqNo, node: name(), source }),
    () =>
      encodeIndirectPing({
        seqNo,
        target: address(),
        port: port(),
        node: name(),
        wantsNack: true,
        source,
      }),
    () =>
      encodeAlive({
        node: name(),
        incarnation,
        address: address(),
        port: port(),
        meta: pick([encodeTags({ node_id: name() })!, new Uint8Array(3)]),
        versions: pick([Uint8Array.of(1, 5, 2, 2, 5, 5), new Uint8Array(6)]),
      }),
    () =>
      encodeAccusation({ kind: "suspect", incarnation, node: name(), from }),
    () => encodeAccusation({ kind: "dead", incarnation, node: from, from }),
    () =>
      encodeUserPacket(
        encodeLeaveIntent({
          lamportTime: number(),
          node: name(),
          isPrune: pick([true, false]),
        }),
      ),
    () =>
      encodeUserPacket(
        encodeJoinIntent({ lamportTime: number(), node: name() }),
      ),
    () =>
      encodeUserPacket(
        encodeUserEvent({
          lamportTime: number(),
          name: name(),
          payload: new Uint8Array(pick([0, 600, 9_000])),
          canCoalesce: false,
        }),
      ),
    () =>
      encodeUserPacket(
        encodeQuery({
          ...QUERY,
          lamportTime: number(),
          id: number(U32_MAX),
          port: port(),
          address: address(),
          flags: number(U32_MAX),
          relayFactor: number(255),
          timeoutMs: number(2 ** 31),
          name: pick(["q", "_serf_ping", "_serf_conflict", "_serf_list-keys"]),
        }),
      ),
  ];
  return pick(generators)();
}
