/** Tests when a sole voter stops waiting for its own election. */
import assert from "node:assert/strict";
import { makeConfiguration } from "../../../core/raft/configuration.ts";
import { SoleVoterReadiness } from "../../../core/replica/sole_voter_readiness.ts";
import { settle } from "../../support/virtual_time.ts";
import { bootstrapMember } from "./support/replica_world.ts";

function voters(...ids: string[]) {
  return makeConfiguration(
    ids.map((id) => ({ ...bootstrapMember(id), role: "voter" })),
  );
}

Deno.test("SoleVoterReadiness.wait() resolves when other voters have joined", async () => {
  const status = { id: "a", configuration: voters("a"), commitIndex: 0 };
  const ignore = () => undefined;
  const readiness = new SoleVoterReadiness({
    loop: {
      raft: { status },
      leadership: { role: "follower" },
      addTurnListener: ignore,
      removeTurnListener: ignore,
      wake: ignore,
    },
    space: {},
    repair: {},
    isClosed: () => false,
  });
  let isReady = false;
  readiness.wait().then(() => isReady = true);
  readiness.check();
  await settle();
  assert.equal(isReady, false);
  status.configuration = voters("a", "b");
  readiness.check();
  await settle();
  assert.equal(isReady, true);
});
