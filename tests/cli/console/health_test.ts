/** Tests the health summary in the console's header. */
import assert from "node:assert/strict";
import { summarizeHealth } from "../../../cli/console/ui/health.ts";

/**
 * Returns the summary for a cluster led by node a. A node that is starting is
 * reachable only from the leader.
 */
function healthText(
  others: Record<string, "up" | "starting" | "silent">,
): string {
  const node = (id: string, state: string) => ({
    server: { id },
    status: state === "up" ? {} : undefined,
    isUnreachable: state === "silent",
  });
  const silent =
    Object.values(others).filter((state) => state === "silent").length;
  return summarizeHealth({
    nodes: [
      node("a", "up"),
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

Deno.test("summarizeHealth() reports a node as unreachable only if the leader cannot reach it either", () => {
  assert.equal(
    healthText({ b: "starting", c: "starting" }),
    "Waiting for b, c; tolerates 1 more failure",
  );
  assert.equal(
    healthText({ b: "starting", c: "silent" }),
    "c unreachable; tolerates 0 more failures",
  );
  assert.equal(
    healthText({ b: "up", c: "up" }),
    "All 3 nodes are up; tolerates 1 more failure",
  );
});
