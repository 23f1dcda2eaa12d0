/**
 * Tests that a node keeps its name when it restarts at another address, and
 * that responses to conflicting claims are rate limited.
 */
import assert from "node:assert/strict";
import { parseIp } from "../../../core/swim/wire/ip.ts";
import { ScriptedNode } from "./scripted_node.ts";

const OLD = parseIp("10.0.0.2")!;
const NEW = parseIp("10.0.0.77")!;
const B = { node_id: "b-of-old" };

function alive(incarnation: number) {
  return { status: "alive", incarnation } as const;
}

function startNode(identity = {}): ScriptedNode {
  const node = new ScriptedNode("a", identity);
  node.takeOutput();
  return node;
}

Deno.test("a member's new address is accepted immediately if its incarnation is higher", () => {
  const node = startNode();
  node.receiveClaim("b", alive(1), OLD, B);
  node.takeOutput();
  node.receiveClaim("b", alive(2), NEW, B);
  assert.deepEqual(node.takeOutput(), [
    "event member_update b 10.0.0.77 alive",
  ]);
});

Deno.test("a member that moved with a lower incarnation is sent its earlier claim once per second", () => {
  const node = startNode();
  node.receiveClaim("b", alive(3), OLD, B);
  node.takeOutput();
  for (let times = 0; times < 3; times++) {
    node.receiveClaim("b", alive(1), NEW, B);
  }
  assert.deepEqual(node.takeOutput(), ["packet to 10.0.0.77: alive b 3"]);
  node.nowMs += 1_000;
  node.receiveClaim("b", alive(1), NEW, B);
  assert.deepEqual(node.takeOutput(), ["packet to 10.0.0.77: alive b 3"]);
});

Deno.test("a node refutes a claim from its previous address without reporting a conflict", () => {
  const node = startNode({ node_id: "a" });
  node.receiveClaim("a", alive(7), NEW, { node_id: "a" });
  assert.deepEqual(node.takeOutput(), [
    "notice Refuting an earlier claim about this node",
  ]);
  assert.deepEqual(node.swimTable(), ["a alive 8"]);
});

Deno.test("a long-running node reports a conflict with another node that has its identity, and rate limits its refutations", () => {
  const node = startNode({ node_id: "a" });
  node.advance(30_000);
  for (
    const [incarnation, expectedIncarnation] of [
      [7, 8],
      [9, 8],
      [11, 8],
    ] as const
  ) {
    node.takeOutput();
    node.receiveClaim("a", alive(incarnation), NEW, { node_id: "a" });
    const conflict = "event name_conflict a 10.0.0.1 10.0.0.77 ours";
    assert.ok(node.takeOutput().includes(conflict));
    assert.deepEqual(node.swimTable(), [`a alive ${expectedIncarnation}`]);
    node.advance(10_000);
  }
  node.receiveClaim("a", alive(11), NEW, { node_id: "a" });
  assert.deepEqual(node.swimTable(), ["a alive 12"]);
});

Deno.test("a claim to another member's name is always reported, and forwarded once per second", () => {
  const node = startNode();
  node.receiveClaim("b", alive(1), OLD, B);
  node.takeOutput();
  for (let times = 0; times < 2; times++) {
    node.receiveClaim("b", alive(2), NEW, { node_id: "another" });
  }
  assert.deepEqual(node.takeOutput().toSorted(), [
    "event name_conflict b 10.0.0.2 10.0.0.77",
    "event name_conflict b 10.0.0.2 10.0.0.77",
    "packet to 10.0.0.2: alive b 2",
  ]);
});

Deno.test("a conflicting claim is not forwarded to the node's own address", () => {
  const node = startNode();
  node.receiveClaim("b", alive(1), parseIp("10.0.0.1")!, B);
  node.takeOutput();
  node.receiveClaim("b", alive(2), NEW, { node_id: "another" });
  assert.deepEqual(node.takeOutput(), [
    "event name_conflict b 10.0.0.1 10.0.0.77",
  ]);
});
