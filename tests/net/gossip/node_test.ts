/** Tests gossip nodes over real loopback sockets. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import net from "node:net";
import { TIMINGS_LOCAL } from "../../../core/swim/swim_timings.ts";
import { Keyring } from "../../../net/gossip/keyring.ts";
import { freePort } from "../../support/free_port.ts";
import { TestNode } from "../../support/gossip_env.ts";
import { errorWith } from "../../support/errors.ts";

const KEY = new Uint8Array(32).fill(7).toBase64();
const timings = TIMINGS_LOCAL;

Deno.test("GossipNode joins, updates its tags and leaves", async () => {
  const a = new TestNode({ name: "a", timings, tags: { zone: "1" } });
  const b = new TestNode({ name: "b", timings });
  await a.node.start();
  await b.node.start();
  try {
    assert.deepEqual(await b.node.join([a.address]), {
      ok: true,
      answered: [a.node.local],
    });
    await a.event(
      "b joins",
      (e) => e.kind === "member_join" && e.member.name === "b",
    );
    assert.deepEqual(b.node.members().map(({ name }) => name), ["a", "b"]);
    a.node.setTags({ zone: "2" });
    const update = await b.event(
      "a changes",
      (e) => e.kind === "member_update",
    );
    assert.ok(update.kind === "member_update");
    assert.deepEqual(update.member.tags, { zone: "2" });
    await a.node.leave();
    const leave = await b.event("a leaves", (e) => e.kind === "member_leave");
    assert.ok(leave.kind === "member_leave" && leave.member.status === "left");
  } finally {
    await a.node.stop();
    await b.node.stop();
  }
});

Deno.test("GossipNode survives closed ports, garbage packets and stalled streams", async () => {
  const a = new TestNode({ name: "a", timings });
  await a.node.start();
  const { host, port } = a.node.local;
  const noise = dgram.createSocket("udp4");
  const stalled = net.connect(port, host);
  try {
    for (let i = 0; i < 100; i++) noise.send(new Uint8Array(i), port, host);
    stalled.write(Uint8Array.fromHex("0683a44a6f"));
    // Nothing listens on this seed's port, so the join retries until it times
    // out.
    const outcome = await a.node.join([`127.0.0.1:${await freePort()}`], {
      timeoutMs: 300,
    });
    assert.deepEqual(outcome, { ok: false, reason: "timed_out" });
    await a.event(
      "the join failure notice",
      (e) => e.kind === "notice" && e.text.startsWith("Cannot join yet"),
    );
    // With the local timings, a stream times out after one second.
    await a.event(
      "the timeout of the stalled stream",
      (e) => e.kind === "notice" && e.text.endsWith("timed out"),
    );
    assert.equal(a.node.members().length, 1);
  } finally {
    noise.close();
    stalled.destroy();
    await a.node.stop();
  }
});

Deno.test("GossipNode with a key rejects an unencrypted peer", async () => {
  const sealed = new TestNode({
    name: "a",
    timings,
    cipher: new Keyring([KEY]),
  });
  const plain = new TestNode({ name: "b", timings });
  await sealed.node.start();
  await plain.node.start();
  try {
    const outcome = await plain.node.join([sealed.address], { timeoutMs: 500 });
    assert.equal(outcome.ok, false);
    assert.equal(sealed.node.members().length, 1);
  } finally {
    await sealed.node.stop();
    await plain.node.stop();
  }
});

Deno.test("start() fails if the address is in use or cannot be advertised", async () => {
  const a = new TestNode({ name: "a" });
  await a.node.start();
  try {
    const b = new TestNode({ name: "b", bindAddr: a.address });
    await assert.rejects(
      b.node.start(),
      errorWith({
        code: "unavailable",
        details: { kind: "listen" },
        message: new RegExp(`gossip on ${a.address}: another process`),
      }),
    );
  } finally {
    await a.node.stop();
  }
  const c = new TestNode({ name: "c", bindAddr: "0.0.0.0:0" });
  await assert.rejects(c.node.start(), { code: "invalid_argument" });
  await c.node.stop();
});

Deno.test("stop() ends a join that is still retrying", async () => {
  const a = new TestNode({ name: "a" });
  await a.node.start();
  const join = a.node.join([`127.0.0.1:${await freePort()}`]);
  await a.event("the first join failure", (e) => e.kind === "notice");
  await a.node.stop();
  assert.deepEqual(await join, { ok: false, reason: "stopped" });
});
