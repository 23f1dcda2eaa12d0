/** Tests how `health` and the console report blocked and forced elections. */
import assert from "node:assert/strict";
import { findPossibleLoss } from "../../../../cli/commands/monitor/election_findings.ts";
import { summarizeHealth } from "../../../../cli/console/ui/health.ts";
import {
  parseDelayMs,
  parseElectionTimeoutMs,
} from "../../../../cli/text/units.ts";

const possibleLoss = { timeMs: "0", electionCount: 1, absent: ["a"] };

function toNode(raft: object): object {
  return {
    server: { id: "b" },
    status: { logs: [{ raft }], failedChecks: [] },
  };
}

Deno.test("findPossibleLoss() trusts the node that knows the most of the last forced election", () => {
  const reporting = toNode({ forcedTerm: 3n, appliedIndex: 8n, possibleLoss });
  const unaware = toNode({ forcedTerm: 0n, appliedIndex: 9n });
  const dismissed = toNode({ forcedTerm: 3n, appliedIndex: 9n });
  assert.equal(findPossibleLoss({ nodes: [unaware, reporting] }), possibleLoss);
  assert.equal(findPossibleLoss({ nodes: [reporting, dismissed] }), undefined);
});

Deno.test("summarizeHealth() reports a blocked election and a possible loss", () => {
  const summarize = (raft: object, leader?: string): string =>
    summarizeHealth({
      nodes: [toNode(raft)],
      logs: [{ raft }],
      leader,
      failure: "",
    }, 0).text;
  const blockedElection = { absent: ["a"], doubtful: ["b"] };
  assert.match(summarize({ blockedElection }), /waits for a.*force-election/);
  assert.match(
    summarize({ possibleLoss }, "b"),
    /a forced election without a may/,
  );
});

Deno.test("parseElectionTimeoutMs() accepts 500ms to 5s", () => {
  const texts = ["0", "499ms", "500ms", "1.5s", "5s", "5001ms", "1000"];
  assert.deepEqual(
    texts.flatMap((text) => parseElectionTimeoutMs(text).value ?? []),
    [500, 1_500, 5_000],
  );
});

Deno.test("parseDelayMs() accepts never, and rejects 0", () => {
  assert.deepEqual(parseDelayMs("never"), { ok: true, value: Infinity });
  assert.deepEqual(parseDelayMs("5m"), { ok: true, value: 300_000 });
  assert.equal(parseDelayMs("0").ok, false);
});
