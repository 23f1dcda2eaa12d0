import assert from "node:assert/strict";
import { healthOf } from "../../../cli/console/ui/health.ts";

/** Three nodes, of which a leads; the others answer here, or to the leader alone. */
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

Deno.test("healthOf() calls no node silent that the leader hears", () => {
  assert.equal(
    healthWhere({ b: "starts", c: "starts" }),
    "Waiting for b, c; tolerates 1 more failure",
  );
  assert.equal(
    healthWhere({ b: "starts", c: "silent" }),
    "c silent; tolerates 0 more failures",
  );
  assert.equal(
    healthWhere({ b: "answers", c: "answers" }),
    "All 3 nodes answer; tolerates 1 more failure",
  );
});
