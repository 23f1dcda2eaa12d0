/** Tests to which nodes an unfit leader transfers leadership. */
import assert from "node:assert/strict";
import { UnfitLeaderTransfer } from "../../../net/agent/unfit_leader.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** Reports whether a leader with a problem transfers to a voter with these gossip tags. */
async function transfers(problem: string, tags: object): Promise<boolean> {
  const lines = [];
  const members = ["a", "b"].map((id) => ({ id, role: "voter" }));
  await new UnfitLeaderTransfer({
    host: {
      clock: new VirtualTime(),
      logger: { info: (line) => lines.push(line) },
    },
    members: () => [{ status: "alive", tags: { node_id: "b", ...tags } }],
    isDraining: () => false,
  }).run({
    isLeader: true,
    nodeId: "a",
    status: () => ({ configuration: { members } }),
    transferBeforeStop: () => Promise.resolve("transferred"),
    resumeCampaigning: () => Promise.resolve(),
  }, problem);
  return lines.length > 0;
}

Deno.test("UnfitLeaderTransfer selects only a voter that would not transfer leadership back", async () => {
  for (
    const [problem, tags, expected] of [
      ["certificate", {}, true],
      ["certificate", { disk: "slow" }, true],
      ["certificate", { disk: "low" }, false],
      ["certificate", { cert: "expired" }, false],
      ["low", { disk: "slow" }, true],
      ["low", { cert: "expired" }, false],
      ["slow", { cert: "expired" }, false],
    ]
  ) {
    assert.equal(
      await transfers(problem, tags),
      expected,
      JSON.stringify([problem, tags]),
    );
  }
});
