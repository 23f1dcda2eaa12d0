/** Tests the conversion of gossip members and their tags to node views. */
import assert from "node:assert/strict";
import {
  createNodeTags,
  parseSupportedLevel,
  toNodeViews,
} from "../../../core/membership/node_view.ts";
import type { MemberView } from "../../../core/swim/serf/events.ts";

function member(
  overrides: { name?: string; id?: string; rpcAddress?: string },
): MemberView {
  const { name = "a", id = "id-a", rpcAddress = "a:1" } = overrides;
  return {
    name,
    host: "127.0.0.1",
    port: 8401,
    tags: createNodeTags({ id, rpcAddress, clusterId: "" }),
    status: "alive",
    sinceMs: 0,
  };
}

Deno.test("toNodeViews() accepts members with valid proglog tags", () => {
  for (const rpcAddress of ["a:1", "10.0.0.1:65535", "[::1]:8400"]) {
    assert.equal(
      toNodeViews([member({ rpcAddress })])[0]?.rpcAddress,
      rpcAddress,
    );
  }
});

Deno.test("toNodeViews() omits members with an invalid name, ID or address", () => {
  const long = "x".repeat(256);
  const rows = [
    { id: "" },
    { id: long },
    { name: long },
    { name: "\u00e4".repeat(128) },
    { rpcAddress: "" },
    { rpcAddress: "a" },
    { rpcAddress: "a:0" },
    { rpcAddress: "a:99999" },
    { rpcAddress: "a:-1" },
    { rpcAddress: "\0:1" },
    { rpcAddress: `${long}:1` },
  ];
  for (const row of rows) {
    assert.deepEqual(toNodeViews([member(row)]), [], JSON.stringify(row));
  }
});

Deno.test("parseSupportedLevel() prefers the announced level to the version", () => {
  assert.equal(parseSupportedLevel({}), 1);
  assert.equal(parseSupportedLevel({ version: "0.2.0" }), 2);
  assert.equal(
    parseSupportedLevel({ version: "9.0.0", feature_level: "12" }),
    12,
  );
  for (const feature_level of ["", "0", "-3", "3.5", "1e3", "9".repeat(40)]) {
    assert.equal(parseSupportedLevel({ version: "9.0.0", feature_level }), 2);
  }
});
