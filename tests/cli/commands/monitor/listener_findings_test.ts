/** Tests the findings about nodes whose Kafka listeners differ. */
import assert from "node:assert/strict";
import { findProblems } from "../../../../cli/commands/monitor/cluster_findings.ts";
import { isReady } from "../../../../cli/commands/monitor/health.ts";
import { checkListeners } from "../../../../cli/commands/monitor/listener_findings.ts";
import { GetStatusResponseSchema } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { create } from "../../../../net/rpc/protobuf.ts";

/** Returns a snapshot of the nodes a, b and c with these Kafka addresses, in which a leads. */
function createSnapshot(...addresses: (string | undefined)[]) {
  const nodes = addresses.map((address, n) => {
    const listener = { name: "ssl", protocol: "ssl", isPrimary: true, address };
    const status = create(GetStatusResponseSchema, {
      kafka: address === undefined ? undefined : { listeners: [listener] },
    });
    const name = "abc"[n];
    const role = n === 0 ? "leader" : "voter";
    return { name, id: name, address: `10.0.0.${n}:8400`, role, status };
  });
  const members = addresses.map((address, n) => ({
    tags: { node_id: "abc"[n], ...address && { kafka_addr: address } },
  }));
  return { nodes, members, leader: "a", logs: [] };
}

const [REMOTE, LOOPBACK] = ["10.0.0.9:9092", "127.0.0.1:9092"];

Deno.test("findProblems() reports a leader that Kafka clients cannot reach, which --wait ignores", () => {
  const find = (...addresses: (string | undefined)[]) =>
    findProblems(createSnapshot(...addresses), 0)
      .filter(({ problem }) => problem.includes("Kafka listener"));
  const findings = [
    ...find(undefined, REMOTE, REMOTE),
    ...find(LOOPBACK, REMOTE, REMOTE),
  ];
  assert.equal(findings.length, 2);
  assert.match(findings[0].problem, /^lacks the Kafka listener ssl=ssl:/);
  assert.match(findings[1].problem, /^advertises .* on 127\.0\.0\.1,/);
  assert.ok(isReady({ status: "care", findings }));
  assert.deepEqual(find(REMOTE, undefined, LOOPBACK), []);
});

Deno.test("checkListeners() also reports followers, but no listener that all nodes have on loopback", () => {
  const list = (...addresses: (string | undefined)[]) =>
    checkListeners(createSnapshot(...addresses)).map(({ node }) => node);
  assert.deepEqual(list(REMOTE, undefined, LOOPBACK), ["b", "c"]);
  assert.deepEqual(list(LOOPBACK, LOOPBACK, LOOPBACK), []);
});
