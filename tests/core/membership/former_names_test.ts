/**
 * Tests how the former names of renamed nodes are filtered from the gossip
 * members.
 */
import assert from "node:assert/strict";
import { withoutFormerNames } from "../../../core/membership/node_view.ts";

Deno.test("withoutFormerNames() keeps the latest name of each node, and both names of a copied node", () => {
  const members = [
    ["old", "a", "failed", 9],
    ["new", "a", "alive", 5],
    ["older", "b", "left", 1],
    ["stopped", "b", "left", 2],
    ["original", "c", "alive", 1],
    ["copy", "c", "alive", 2],
    ["plain serf agent", undefined, "left", 1],
    ["another serf agent", undefined, "alive", 2],
  ].map(([name, node_id, status, sinceMs]) => ({
    name,
    tags: { node_id },
    status,
    sinceMs,
  }));
  assert.deepEqual(
    withoutFormerNames(members).map(({ name }) => name),
    [
      "new",
      "stopped",
      "original",
      "copy",
      "plain serf agent",
      "another serf agent",
    ],
  );
});
