/** Tests for how long a follower without recent manifests delays a leader's jobs. */
import assert from "node:assert/strict";
import { LaggingFollowers } from "../../../../core/replica/packs/lagging_followers.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

function createFollowers() {
  const time = new VirtualTime();
  const packs = { manifestName: "m1", isAdopting: true };
  const followers = new LaggingFollowers({
    options: { clock: time },
    loop: { raft: { status: { peers: [{ id: "b", state: "replicate" }] } } },
    reports: { followers: () => [["b", { packs }]] },
  } as never);
  const replace = (name) => ({ name, replacedAtMs: time.monotonicMs() });
  return { time, packs, followers, replace };
}

Deno.test("a follower that installs no manifest delays one job, and another once it advances", () => {
  const { time, packs, followers, replace } = createFollowers();
  assert.equal(followers.shouldWait(replace("m1")), false);
  const previous = replace("m2");
  assert.equal(followers.shouldWait(previous), true);
  time.advance(29_999);
  assert.equal(followers.shouldWait(previous), true);
  time.advance(1);
  assert.equal(followers.shouldWait(previous), false);
  assert.equal(followers.shouldWait(replace("m3")), false);
  packs.manifestName = "m2";
  assert.equal(followers.shouldWait(replace("m4")), true);
});

Deno.test("a follower that advances slowly delays a job for at most 30 s", () => {
  const { time, packs, followers, replace } = createFollowers();
  const previous = replace("m9");
  const decisions = ["m1", "m2", "m3"].map((manifestName) => {
    time.advance(12_000);
    packs.manifestName = manifestName;
    return followers.shouldWait(previous);
  });
  assert.deepEqual(decisions, [true, true, false]);
});
