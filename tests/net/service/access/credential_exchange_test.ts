/** Tests that nodes observe the use of credentials, and share it. */
import assert from "node:assert/strict";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { DAY_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import { addKnownUses } from "../../../../net/service/access_admin/access_operations.ts";
import { startCredentialExchange } from "../../../../net/service/admin/credential_exchange.ts";
import { AccessCluster, type AccessNode, toPeer } from "./cluster.ts";

/** Connects to a node with a certificate of "alice" that lasts a year. */
function connect(
  { group: { authenticator, clock } }: AccessNode,
  { keyId, daysLeft }: { keyId: string; daysLeft: number },
) {
  const untilMs = clock.wallMs() + daysLeft * DAY_MS;
  const validity = { fromMs: Math.max(0, untilMs - 365 * DAY_MS), untilMs };
  const peer = { ...toPeer("alice"), keyId, validity };
  return authenticator.admitCertificate(peer, "current");
}

function listExpiring({ group: { authenticator, clock } }: AccessNode) {
  return finishSteps(authenticator.usage.listExpiring(clock.wallMs()))
    .map(({ id }) => id);
}

Deno.test("a node stops reporting a certificate whose successor is used at another node", async () => {
  const cluster = await AccessCluster.start();
  const { leader, follower, world: { time } } = cluster;
  const stop = startCredentialExchange(follower.node);
  connect(follower, { keyId: "old", daysLeft: 5 });
  await time.run(MINUTE_MS + 1_000);
  assert.deepEqual(listExpiring(follower), ["old"]);
  connect(leader, { keyId: "new", daysLeft: 365 });
  await time.run(MINUTE_MS + 1_000);
  assert.deepEqual(listExpiring(follower), []);
  stop();
  await cluster.stop();
});

Deno.test("a listing has the expiry of a certificate that only another node has seen", async () => {
  const cluster = await AccessCluster.start();
  const { validity } = connect(cluster.follower, { keyId: "k", daysLeft: 90 });
  const entry = { kind: "certificate", subject: "alice", keyId: "k" };
  const { entries } = await cluster.settled(
    addKnownUses(cluster.leader.node, entry, { entries: [entry] }),
  );
  assert.deepEqual(entries, [{ ...entry, untilMs: validity.untilMs }]);
  await cluster.stop();
});

Deno.test("an idle connection keeps its certificate in use", async () => {
  const cluster = await AccessCluster.start();
  const { leader, world: { time } } = cluster;
  const { authenticator, clock } = leader.group;
  const caller = connect(leader, { keyId: "k", daysLeft: 90 });
  const stop = leader.service.watchConnection(() => caller, assert.fail);
  await time.run(1_000);
  const idleSinceMs = clock.wallMs();
  for (let round = 0; round < 60; round++) authenticator.startUsageRound();
  await time.run(1_000);
  assert.ok(authenticator.usage.listOf("alice")[0].lastUsedMs >= idleSinceMs);
  stop();
  await cluster.stop();
});

Deno.test("a listing has the last use of a token that only another node has seen", async () => {
  const cluster = await AccessCluster.start();
  const { authenticator, clock } = cluster.follower.group;
  const nowMs = Math.floor(clock.wallMs());
  const entry = { kind: "token", subject: "alice", id: "a".repeat(12) };
  const times = {
    fromMs: nowMs,
    untilMs: nowMs + DAY_MS,
    firstUsedMs: nowMs,
    lastUsedMs: nowMs,
  };
  authenticator.usage.record({ ...entry, ...times, id: "a".repeat(64) }, nowMs);
  const { entries } = await cluster.settled(
    addKnownUses(cluster.leader.node, {}, { entries: [entry] }),
  );
  assert.deepEqual(entries, [{ ...entry, lastUsedMs: nowMs }]);
  await cluster.stop();
});
