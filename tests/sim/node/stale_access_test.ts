/** Runs the access workloads against a node that stays cut off for longer than its age limit. */
import assert from "node:assert/strict";
import { AccessModel } from "./model/access_model.ts";
import { ClusterModel } from "./model/cluster_model.ts";
import { ACCESS_AGE_MAX_MS } from "./options.ts";
import { runFor, runUntilSettled, startCluster } from "./scenario.ts";
import { AccessOperator } from "./workloads/access/operator.ts";
import { AccessClient, MarkerWriter } from "./workloads/access/sessions.ts";
import { sendHttp } from "./workloads/http_requests.ts";
import { WorkloadRunner } from "./workloads/workload.ts";

Deno.test("an isolated node keeps the bounds on stale access, also after a restart", async () => {
  const { world, machine, leader, followers: [isolated, other] } =
    await startCluster();
  const context = { machine, model: new ClusterModel(world) };
  const access = new AccessModel(world, ACCESS_AGE_MAX_MS);
  const runner = new WorkloadRunner();
  for (
    const Type of [AccessOperator, MarkerWriter, AccessClient, AccessClient]
  ) {
    runner.start(machine, new Type(context, access));
  }
  await runFor(
    world,
    5_000,
    () => access.revision > 0 && world.history.knownEnd > 1,
  );
  world.network.split({
    from: [isolated.name],
    to: [leader.name, other.name],
    ways: "both",
  });
  const assertUnavailable = async (): Promise<void> => {
    const request = {
      host: isolated.name,
      subject: "root",
      method: "POST",
      path: "/log.v1.Log/Consume",
      contentType: "application/json",
      body: "{}",
    };
    const response = await runUntilSettled(world, sendHttp(machine, request));
    assert.match(response!.body, /Cannot check access/);
  };
  await runFor(world, 4 * ACCESS_AGE_MAX_MS);
  await assertUnavailable();
  world.hosts.get(isolated.name)!.crash();
  world.hosts.get(isolated.name)!.start();
  await runFor(world, 5_000, () => isolated.isStarted);
  await assertUnavailable();
  await runFor(world, ACCESS_AGE_MAX_MS);
  world.network.heal();
  await runFor(world, ACCESS_AGE_MAX_MS);
  for (const event of ["access_unconfirmed", "access_rules_expired"]) {
    assert(world.coverage.has(event), event);
  }
});
