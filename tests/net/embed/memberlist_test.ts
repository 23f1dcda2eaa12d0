/**
 * Tests the public memberlist API with real nodes on the loopback interface.
 */
import assert from "node:assert/strict";
import { createMemberlist } from "../../../net/embed/memberlist.ts";
import { until } from "../../support/serf_agent.ts";

const KEY = btoa("0123456789abcdef");

Deno.test("createMemberlist() nodes discover each other and report joins and leaves", async () => {
  const seen: string[] = [];
  const options = { bindAddr: "127.0.0.1:0", network: "local" } as const;
  const a = await createMemberlist({
    ...options,
    name: "a",
    secretKey: KEY,
    onEvent: (event) => {
      if ("member" in event) seen.push(`${event.kind} ${event.member.name}`);
    },
  });
  const b = await createMemberlist({
    ...options,
    name: "b",
    secretKey: KEY,
    tags: { role: "web" },
  });
  const { host, port } = a.local;
  await b.join([`${host}:${port}`]);
  assert.deepEqual(b.members().map(({ name }) => name), ["a", "b"]);
  const known = a.members().find(({ name }) => name === "b");
  assert.deepEqual(known?.tags, { role: "web" });
  await b.leave();
  await b.stop();
  for (let n = 0; n < 100 && !seen.includes("member_leave b"); n++) {
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  await a.stop();
  assert.deepEqual(seen.filter((line) => line.endsWith("b")).slice(0, 1), [
    "member_join b",
  ]);
  assert.ok(seen.includes("member_leave b"), seen.join());
});

Deno.test("userEvent() accepts a string payload and rejects a number", async () => {
  const payloads: string[] = [];
  const list = await createMemberlist({
    name: "a",
    bindAddr: "127.0.0.1:0",
    network: "local",
    onEvent: (event) => {
      if (event.kind !== "user_event") return;
      payloads.push(new TextDecoder().decode(event.payload));
    },
  });
  try {
    list.userEvent({ name: "deploy", payload: "v2", canCoalesce: false });
    assert.deepEqual(payloads, ["v2"]);
    const wrong = { name: "deploy", payload: 2 as never, canCoalesce: false };
    assert.throws(() => list.userEvent(wrong), {
      code: "invalid_argument",
      message: /^Invalid payload: .*, got a number$/,
    });
  } finally {
    await list.stop();
  }
});

Deno.test("createMemberlist() refuses an unknown option", async () => {
  const options = { name: "a", bindAddr: "127.0.0.1:0" };
  const misspelt = { ...options, secretkey: btoa("k".repeat(16)) };
  await assert.rejects(createMemberlist(misspelt), /did you mean "secretKey"/);
});

Deno.test("changeKeys() installs and activates a key on all members", async () => {
  const options = { bindAddr: "127.0.0.1:0", network: "local" } as const;
  const a = await createMemberlist({ ...options, name: "a", secretKey: KEY });
  const b = await createMemberlist({ ...options, name: "b", secretKey: KEY });
  try {
    await b.join([`127.0.0.1:${a.local.port}`]);
    const key = new TextEncoder().encode("fedcba9876543210");
    for (const operation of ["install", "use"] as const) {
      const { answerCount, failures } = await a.changeKeys({ operation, key });
      assert.deepEqual([answerCount, failures], [2, []]);
    }
  } finally {
    await a.stop();
    await b.stop();
  }
});

Deno.test("a user event is delivered right after a node with a later Lamport clock has joined", async () => {
  const delivered: string[] = [];
  const options = { bindAddr: "127.0.0.1:0", network: "local" } as const;
  const a = await createMemberlist({
    ...options,
    name: "a",
    onEvent: (event) => {
      if (event.kind === "user_event") delivered.push(event.name);
    },
  });
  const b = await createMemberlist({ ...options, name: "b" });
  const late = await createMemberlist({ ...options, name: "late" });
  const send = (node: typeof a, name: string) =>
    node.userEvent({ name, payload: new Uint8Array(0), canCoalesce: false });
  try {
    const address = `127.0.0.1:${a.local.port}`;
    await b.join([address]);
    for (let n = 0; n < 20; n++) send(late, `old ${n}`);
    await late.join([address]);
    send(b, "news");
    await until("the event is delivered", () => delivered.includes("news"));
  } finally {
    for (const node of [a, b, late]) await node.stop();
  }
});
