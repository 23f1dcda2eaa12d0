/** Tests what a client that is already connected learns of a node's expired certificate. */
import assert from "node:assert/strict";
import {
  runFor,
  runUntilSettled,
  SETTLE_MS,
  startCluster,
} from "./scenario.ts";
import { SimPolicy } from "./sim_policy.ts";

Deno.test("a node without a quorum names its expired certificate", async () => {
  const { attach } = SimPolicy.prototype;
  const securities = [];
  SimPolicy.prototype.attach = function (machine) {
    securities.push(attach.call(this, machine));
    return securities.at(-1);
  };
  const { world, machine, followers } = await startCluster()
    .finally(() => SimPolicy.prototype.attach = attach);
  for (const { name } of followers) world.hosts.get(name).crash();
  await runFor(world, SETTLE_MS);
  const produce = () =>
    runUntilSettled(world, machine.client.produce("a"), 10 * SETTLE_MS);
  await assert.rejects(produce(), /unreachable: \w+, \w+$/);
  for (const security of securities) security.expiryMs = 0;
  await assert.rejects(
    produce(),
    /unreachable: .*; on this node, a certificate or its CA expired at 1970-/,
  );
});
