/**
 * Sends hostile gossip packets to a real agent: crafted packets encrypted with
 * the gossip key, junk without the key, and randomly mutated packets.
 * `ATTACK_SECONDS` sets the duration of the fuzzing and `TEST_SEED` its seed.
 */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import type { Random } from "../../core/env.ts";
import { randomBelow } from "../../core/swim/random.ts";
import { encodeCompound } from "../../core/swim/wire/compound.ts";
import {
  decodeMessage,
  encodeAccusation,
  encodeAlive,
  encodeUserPacket,
} from "../../core/swim/wire/swim_messages.ts";
import {
  decodeSerfMessage,
  encodeJoinIntent,
  encodeLeaveIntent,
  encodeQuery,
  encodeUserEvent,
} from "../../core/swim/wire/serf_messages.ts";
import { MsgpackWriter } from "../../core/swim/wire/msgpack_writer.ts";
import { encodePacket } from "../../core/swim/wire/packet.ts";
import { encodeTags } from "../../core/swim/wire/tags.ts";
import { Keyring } from "../../net/gossip/keyring.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { freePort } from "../support/free_port.ts";
import { SEED, seededBytes } from "../support/seed.ts";
import {
  MEMORY_MAX_MB,
  pause,
  type Victim,
  WAIT_MAX_MS,
  withVictim,
} from "./support/victim.ts";

const SECONDS = Number(Deno.env.get("ATTACK_SECONDS") ?? 6);
const U32_MAX = 2 ** 32 - 1;
const LAMPORT_END = Number.MAX_SAFE_INTEGER - 1;
const LOOPBACK = Uint8Array.of(127, 0, 0, 1);
const VERSIONS = Uint8Array.of(1, 5, 2, 2, 5, 5);
const NAME = "node1";
/** The port of the test's own socket, which receives whatever the agent sends. */
const OWN_PORT = await freePort();
const JUNK_COUNT = 40_000;
/** Maximum number of log lines per second that junk packets may cause. */
const JUNK_LINES_MAX = 25;

/** Sends UDP packets to the gossip port of an agent. */
class PacketSender {
  readonly #socket = dgram.createSocket("udp4");
  readonly #cipher: Keyring;
  readonly #port: number;

  constructor({ agent, workspace }: Victim) {
    const key = Deno.readTextFileSync(workspace.path("config/gossip.key"));
    this.#cipher = new Keyring([key.trim()]);
    this.#port = agent.gossipPort;
    this.#socket.on("error", (error) => console.error(error.message));
    this.#socket.bind(OWN_PORT, "127.0.0.1");
  }

  /** Sends a packet unencrypted. */
  sendPlain(packet: Uint8Array): void {
    this.#socket.send(packet, this.#port, "127.0.0.1");
  }

  /** Encrypts a message with the gossip key and sends it. */
  send(message: Uint8Array): void {
    const envelope = {
      label: new Uint8Array(0),
      cipher: this.#cipher,
      plainInput: "refused",
    } as const;
    const packet = encodePacket(message, { envelope, checksum: "without" });
    this.sendPlain(packet);
  }

  close(): void {
    this.#socket.close();
  }
}

function query(options: {
  readonly name?: string;
  readonly port?: number;
  readonly filters?: Uint8Array[];
  readonly lamportTime?: number;
}): Uint8Array {
  return encodeUserPacket(
    encodeQuery({
      lamportTime: options.lamportTime ?? 5,
      id: 7,
      address: LOOPBACK,
      port: options.port ?? OWN_PORT,
      sourceNode: "x",
      filters: options.filters ?? [],
      flags: 1,
      relayFactor: 0,
      timeoutMs: 15_000,
      name: options.name ?? "q",
      payload: new Uint8Array(0),
    }),
  );
}

function tagFilter(expression: string): Uint8Array {
  return new MsgpackWriter().byte(1).map(2).text("Tag").text("rpc_addr")
    .text("Expr").text(expression).finish();
}

function leave(node: string, lamportTime: number): Uint8Array {
  const intent = { lamportTime, node, isPrune: false };
  return encodeUserPacket(encodeLeaveIntent(intent));
}

function left(node: string, incarnation: number): Uint8Array {
  return encodeAccusation({ kind: "dead", incarnation, node, from: node });
}

function alive(node: string, incarnation: number, port: number): Uint8Array {
  const meta = encodeTags({
    node_id: node,
    rpc_addr: `127.0.0.1:${OWN_PORT}`,
  })!;
  const address = LOOPBACK;
  return encodeAlive({
    node,
    incarnation,
    address,
    port,
    meta,
    versions: VERSIONS,
  });
}

const PACKETS: readonly [name: string, message: Uint8Array][] = [
  [
    "a tag filter with catastrophic backtracking",
    query({ filters: [tagFilter(".?".repeat(50) + "Z")] }),
  ],
  [
    "a key query with reply port 0",
    query({ name: "_serf_list-keys", port: 0 }),
  ],
  ["a leave intent with the maximum Lamport time", leave(NAME, LAMPORT_END)],
  [
    "a query with the maximum Lamport time",
    query({ lamportTime: LAMPORT_END }),
  ],
  [
    "a left message with the maximum incarnation",
    encodeCompound([leave(NAME, 1_000), left(NAME, U32_MAX)]),
  ],
  [
    "an alive message for another address with the maximum incarnation",
    alive(NAME, U32_MAX, OWN_PORT),
  ],
];

Deno.test("hostile gossip packets do not crash, block or remove an agent", async (t) => {
  await withVictim(async (victim) => {
    const sender = new PacketSender(victim);
    for (const [name, message] of PACKETS) {
      await t.step(name, async () => {
        const { waitMs } = await victim.measure(async () => {
          for (let n = 0; n < 3; n++) sender.send(message);
          await pause(300);
        });
        assert.ok(waitMs < WAIT_MAX_MS, `a client waited ${waitMs} ms`);
      });
    }
    await t.step(`${JUNK_COUNT} packets without the key`, async () => {
      const linesBefore = victim.agent.log.split("\n").length;
      const startedMs = performance.now();
      const usage = await victim.measure(async () => {
        const junk = seededBytes(60);
        for (let n = 0; n < JUNK_COUNT; n++) {
          sender.sendPlain(junk);
          if (n % 200 === 0) await pause(5);
        }
      });
      const seconds = Math.ceil((performance.now() - startedMs) / 1_000);
      const lines = victim.agent.log.split("\n").length - linesBefore;
      assert.ok(lines <= JUNK_LINES_MAX * (seconds + 1), `${lines} lines`);
      assert.ok(usage.residentMb < MEMORY_MAX_MB, `${usage.residentMb} MB`);
      assert.ok(
        usage.waitMs < WAIT_MAX_MS,
        `a client waited ${usage.waitMs} ms`,
      );
    });
    await t.step("the agent is still an alive member", async () => {
      const result = await victim.workspace.run([
        "cluster",
        "members",
        "--json",
        ...victim.agent.address,
      ]);
      assert.equal(result.code, 0, result.stderr);
      const { members } = JSON.parse(result.stdout);
      assert.equal(members.length, 1);
      assert.equal(members[0].status, "alive");
      assert.ok(members[0].addr.endsWith(`:${victim.agent.gossipPort}`));
    });
    await t.step(`${SECONDS} s of mutated packets, seed ${SEED}`, async () => {
      const random = new SeededRandom(SEED);
      let count = 0;
      const usage = await victim.measure(async () => {
        const endMs = performance.now() + SECONDS * 1_000;
        while (performance.now() < endMs) {
          for (let n = 0; n < 5; n++) sender.send(randomMessage(random));
          count += 5;
          await pause(5);
        }
      });
      console.log(
        `${count} packets, ${usage.residentMb.toFixed(0)} MB, ` +
          `longest wait ${usage.waitMs.toFixed(0)} ms`,
      );
      assert.ok(usage.residentMb < MEMORY_MAX_MB);
      assert.ok(
        usage.waitMs < WAIT_MAX_MS,
        `a client waited ${usage.waitMs} ms`,
      );
    });
    sender.close();
  });
});

const NUMBERS = [
  0,
  1,
  127,
  128,
  65_535,
  2 ** 31,
  U32_MAX,
  2 ** 33,
  LAMPORT_END,
];
const NAMES = [NAME, "x", "", "é", "\0", "\ufeffx", "n".repeat(129)];

function randomMessage(random: Random): Uint8Array {
  const pick = <T>(all: readonly T[]) => all[randomBelow(random, all.length)]!;
  const node = random.nextU32() % 3 === 0
    ? `n${random.nextU32() % 50}`
    : pick(NAMES);
  const number = pick(NUMBERS);
  const u32 = Math.min(number, U32_MAX);
  const port = number === 0 ? 0 : OWN_PORT;
  const message = pick<() => Uint8Array>([
    () => leave(node, number),
    () => left(node, u32),
    () => alive(node, u32, port),
    () =>
      encodeAccusation({ kind: "suspect", incarnation: u32, node, from: "x" }),
    () => encodeUserPacket(encodeJoinIntent({ lamportTime: number, node })),
    () =>
      query({
        lamportTime: number,
        port,
        filters: [tagFilter(pick([".*", "(a|b)*c", "[a"]))],
      }),
    () =>
      query({
        name: pick(["_serf_ping", "_serf_conflict", "_serf_list-keys"]),
        port,
      }),
    () =>
      encodeUserPacket(
        encodeUserEvent({
          lamportTime: number,
          name: node,
          payload: new Uint8Array(pick([0, 500])),
          canCoalesce: true,
        }),
      ),
  ])();
  const bytes = damage(message, random);
  return random.nextU32() % 4 === 0 ? encodeCompound([bytes, message]) : bytes;
}

/** The type bytes of the SWIM message and of the Serf message inside it. */
const TYPE_BYTES = 2;

/**
 * Overwrites up to two bytes of a message. It never changes the type or an address,
 * because the agent would then send packets to hosts that the test does not own.
 */
function damage(message: Uint8Array, random: Random): Uint8Array {
  const bytes = message.slice();
  for (let n = random.nextU32() % 3; n > 0; n--) {
    const at = TYPE_BYTES + randomBelow(random, bytes.length - TYPE_BYTES);
    bytes[at] = random.nextU32() & 0xff;
  }
  const addresses = extractAddresses(bytes);
  const isSafe = addresses === undefined ||
    addresses === extractAddresses(message);
  return isSafe ? bytes : message;
}

/** Returns the addresses in a message as text, or undefined if it names none. */
function extractAddresses(bytes: Uint8Array): string | undefined {
  const message = decodeMessage(bytes);
  if (message?.kind === "alive") {
    return `${message.address} ${message.port} ${message.meta}`;
  }
  if (message?.kind !== "user") return undefined;
  const inner = decodeSerfMessage(message.payload);
  return inner?.kind === "query" ? `${inner.address} ${inner.port}` : undefined;
}
