/** Tests the health summary in the console's header. */
import assert from "node:assert/strict";
import { healthOf } from "../../../cli/console/ui/health.ts";

/**
 * Returns the summary for a cluster led by node a. A node that is starting is
 * reachable only from the leader.
 */
function healthWhere(
  others: Record<string, "answers" | "starts" | "silent">,
): string {
  const node = (id: string, state: string) => ({
    server: { id },
    status: state === "answers" ? {} : undefined,
    isSilent: state === "silent",
  });
  const silent = Object.values(others).filter((one) => one === "silent").length;
  return healthOf({
    nodes: [
      node("a", "answers"),
      ...Object.entries(others).map(([id, state]) => node(id, state)),
    ],
    leader: {},
    logs: [{
      appendBlocked: "",
      atRisk: "",
      raft: { isLeader: true, faultToleranceLeft: 1 - silent, replicas: [] },
    } as never],
    failure: "",
  }).text;
}

Deno.test("healthOf() reports a node as unreachable only if the leader cannot reach it either", () => {
  assert.equal(
    healthWhere({ b: "starts", c: "starts" }),
    "Waiting for b, c; tolerates 1 more failure",
  );
  assert.equal(
    healthWhere({ b: "starts", c: "silent" }),
    "c unreachable; tolerates 0 more failures",
  );
  assert.equal(
    healthWhere({ b: "answers", c: "answers" }),
    "All 3 nodes are up; tolerates 1 more failure",
  );
});
