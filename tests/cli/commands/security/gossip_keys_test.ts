/**
 * Tests of the gossip key operations of `certs rotate-ca`, against a fake
 * cluster.
 */
import assert from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  removeUnusedKeys,
  rotateGossipKey,
} from "../../../../cli/commands/security/gossip_keys.ts";
import { describeFailure } from "../../../../cli/terminal/output.ts";
import { ProglogError } from "../../../../core/errors.ts";
import {
  GossipKeyResponseSchema,
  KeyOperation,
} from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";

/**
 * Returns a fake client. Each node is a list of keys, with the primary key
 * first.
 */
function createFakeClient(nodes: string[][], { isStuck = false } = {}) {
  return {
    gossipKey: (
      { operation, key }: { operation: KeyOperation; key: string },
    ) => {
      const failures = [];
      for (const [n, keys] of nodes.entries()) {
        const at = keys.indexOf(key);
        if (operation === KeyOperation.INSTALL) keys.push(key);
        if (operation === KeyOperation.USE) keys.unshift(...keys.splice(at, 1));
        if (operation !== KeyOperation.REMOVE) continue;
        if (at < 0) failures.push({ node: `${n}`, message: "key not found" });
        else if (!isStuck) keys.splice(at, 1);
      }
      const all = [...new Set(nodes.flat())].map((key) => ({
        key,
        installedCount: nodes.filter((keys) => keys.includes(key)).length,
        primaryCount: nodes.filter(([first]) => first === key).length,
      }));
      const response = { nodeCount: nodes.length, keys: all, failures };
      return Promise.resolve(create(GossipKeyResponseSchema, response));
    },
  };
}

Deno.test("rotateGossipKey() keeps the old keys, and removeUnusedKeys() removes them", async () => {
  const nodes = [["old"], ["old", "only here"]];
  const client = createFakeClient(nodes);
  const key = await rotateGossipKey(client);
  assert.deepEqual(nodes, [[key, "old"], [key, "old", "only here"]]);
  await removeUnusedKeys(client);
  assert.deepEqual(nodes, [[key], [key]]);
});

Deno.test("removeUnusedKeys() fails if a node still has an old key", async () => {
  const client = createFakeClient([["new", "old"]], { isStuck: true });
  await assert.rejects(removeUnusedKeys(client), (error) => {
    const { text } = describeFailure(error, "certs");
    return /old gossip key.* Run .* again/.test(text);
  });
});

Deno.test("rotateGossipKey() does nothing if gossip is not encrypted", async () => {
  const error = new ProglogError("invalid_argument", "not encrypted");
  const client = { gossipKey: () => Promise.reject(error) };
  assert.equal(await rotateGossipKey(client), undefined);
  await removeUnusedKeys(client);
});
