/**
 * Sends Raft transport frames to an agent from a client that is not a cluster
 * member. Without a peer certificate, the client gets no response. With one, no
 * frame may crash the agent or change its term, not even a vote request with
 * the maximum term.
 */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { logIndex, term } from "../../core/ids.ts";
import { encodeMessage } from "../../core/raft/codec.ts";
import type { VoteRequest } from "../../core/raft/messages.ts";
import { createScheduler } from "../../net/os/clock.ts";
import { connect } from "../../net/transport/connector.ts";
import {
  encodeFrame,
  type FrameKind,
} from "../../net/transport/peer/peer_frame.ts";
import { encodeHello } from "../../net/transport/peer/hello.ts";
import { PROTOCOL_RAFT, type TlsMaterial } from "../../net/transport/types.ts";
import { concat } from "./support/raw_h2.ts";
import { type Target, withTarget } from "./support/target.ts";

const NO_BYTES = new Uint8Array(0);
const KIB = 1024;
/** How long the agent may take to close a connection that it rejects. */
const CLOSE_TIMEOUT_MS = 5_000;

function hello(to: string, changes: { from?: string; clusterId?: string }) {
  return encodeFrame(
    "hello",
    encodeHello({
      lane: "control",
      clusterId: "",
      from: "stranger",
      to,
      processId: "1",
      address: "127.0.0.1:9",
      ...changes,
    }),
  );
}

/** Encodes a frame header without its payload. */
function frameHeader(sizeBytes: number, kind: number): Uint8Array {
  const header = new Uint8Array(5);
  new DataView(header.buffer).setUint32(0, sizeBytes);
  header[4] = kind;
  return header;
}

function vote(to: string, changes: Partial<VoteRequest>): Uint8Array {
  const pieces = encodeMessage({
    kind: "vote_request",
    group: "0",
    from: "stranger",
    to,
    term: term(9),
    lastIndex: logIndex(2 ** 40),
    lastTerm: term(2 ** 40),
    cause: "transfer",
    ...changes,
  });
  return encodeFrame("end", concat(pieces));
}

const end = (...bytes: number[]) => encodeFrame("end", Uint8Array.from(bytes));

/**
 * Frame sequences that must close the connection. Each function receives the ID
 * of the target node.
 */
const REJECTED: Record<string, (id: string) => Uint8Array[]> = {
  "a hello for another node": () => [hello("somebody-else", {})],
  "a hello from the target's own ID": (id) => [hello(id, { from: id })],
  "a hello from another cluster": (id) => [hello(id, { clusterId: "other" })],
  "a message before the hello": () => [end(1, 1)],
  "a second hello": (id) => [hello(id, {}), hello(id, {})],
  "an unknown frame": (id) => [hello(id, {}), frameHeader(0, 99)],
  "a frame of 4 GiB": (id) => [hello(id, {}), frameHeader(2 ** 32 - 1, 5)],
  "a frame that is one byte too long": (
    id,
  ) => [hello(id, {}), frameHeader(256 * KIB + 1, 5)],
  "a hello of 1 MiB": () => [frameHeader(KIB * KIB, 1)],
  "an empty message": (id) => [hello(id, {}), encodeFrame("end", NO_BYTES)],
  "a message with an unknown version": (
    id,
  ) => [hello(id, {}), end(99, 1, 0, 0)],
  "a message with a forged sender": (
    id,
  ) => [hello(id, {}), vote(id, { from: "other" })],
  "a vote request with the maximum term": (id) => [
    hello(id, {}),
    vote(id, { term: term(Number.MAX_SAFE_INTEGER - 1) }),
  ],
};

/** Frame sequences that the agent must read and ignore. */
const IGNORED: Record<string, (id: string) => Uint8Array[]> = {
  "a vote request with a higher term": (id) => [hello(id, {}), vote(id, {})],
  "a vote request with a much higher term": (id) => [
    hello(id, {}),
    vote(id, { term: term(2 ** 40) }),
  ],
  "a vote request for an unknown group": (
    id,
  ) => [hello(id, {}), vote(id, { group: "../../x" })],
  "a message of an unknown kind": (
    id,
  ) => [hello(id, {}), end(3, 99, 0, 0)],
  "a vote request for another node": (id) => [hello(id, {}), vote("other", {})],
  "2,000 pings": (id) => [
    hello(id, {}),
    ...Array.from({ length: 2_000 }, () => encodeFrame("ping", NO_BYTES)),
  ],
};

Deno.test("frames from a non-member neither crash a node nor change its term", async (t) => {
  await withTarget(async (target) => {
    const { nodeId, term: termBefore } = await target.status();
    const { peer, root } = target.certificates;
    await t.step("a client certificate gets no response", async () => {
      const socket = await sendFrames(target, root, [hello(nodeId, {})]);
      assert.equal(await untilClosed(socket), "");
    });
    for (const [name, frames] of Object.entries(REJECTED)) {
      await t.step(`${name} closes the connection`, async () => {
        const socket = await sendFrames(target, peer, frames(nodeId));
        await untilClosed(socket);
      });
    }
    for (const [name, frames] of Object.entries(IGNORED)) {
      await t.step(`${name} has no effect`, async () => {
        const pong = [...frames(nodeId), encodeFrame("ping", NO_BYTES)];
        const socket = await sendFrames(target, peer, pong);
        await untilFrame(socket, "pong");
        socket.destroy();
      });
    }
    assert.equal((await target.status()).term, termBefore);
  });
});

async function sendFrames(
  { port }: Target,
  tls: TlsMaterial,
  frames: readonly Uint8Array[],
): Promise<Socket> {
  const socket = await connect({
    host: "127.0.0.1",
    port,
    tls,
    protocol: PROTOCOL_RAFT,
    scheduler: createScheduler(),
    connectTimeoutMs: CLOSE_TIMEOUT_MS,
  });
  socket.on("error", () => undefined);
  for (const frame of frames) socket.write(frame);
  return socket;
}

/**
 * Waits for the agent to close the connection, and returns what it sent before.
 */
function untilClosed(socket: Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    let received = "";
    const id = setTimeout(() => {
      socket.destroy();
      reject(new Error(`still open after receiving ${received}`));
    }, CLOSE_TIMEOUT_MS);
    socket.on("data", (chunk) => received += chunk);
    socket.on("close", () => {
      clearTimeout(id);
      resolve(received);
    });
  });
}

/** Waits for an empty frame of the given kind. */
function untilFrame(socket: Socket, kind: FrameKind): Promise<void> {
  const wanted = encodeFrame(kind, NO_BYTES).join();
  return new Promise((resolve, reject) => {
    socket.on("data", (chunk: Uint8Array) => {
      if (chunk.subarray(-5).join() === wanted) resolve();
    });
    socket.on("close", () => reject(new Error("the connection closed")));
  });
}
