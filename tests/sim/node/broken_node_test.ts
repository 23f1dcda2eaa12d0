/** Scripted scenarios in which one node responds to clients, but never recovers from a fault. */
import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { injectPermanentFault } from "./minority_nemesis.ts";
import {
  runFor,
  runUntilSettled,
  SETTLE_MS,
  startCluster,
} from "./scenario.ts";

for (const fault of ["hung_disk", "full_disk"] as const) {
  Deno.test(`an idle leader with the fault ${fault} transfers leadership`, async () => {
    const { world, leader, followers } = await startCluster();
    injectPermanentFault(world, leader, fault);
    await runFor(world, 9_000);
    assert.ok(followers.some(({ replica }) => replica!.isLeader));
  });
}

const AGENT_FAULTS = scale(
  {
    small: ["hung_disk", "full_disk", "muteness"],
    full: ["hung_disk", "full_disk", "muteness", "deafness", "pause"],
  } as const,
);

for (const fault of AGENT_FAULTS) {
  Deno.test(`trim() succeeds if the client's first agent has the fault ${fault}`, async () => {
    const { world, machine: { client } } = await startCluster();
    const trim = (before: number) =>
      runUntilSettled(world, client.trim({ log: "default", before }), 30_000);
    await runUntilSettled(world, client.produce(["a", "b", "c"]));
    const { address } = await trim(1);
    const nodes = [...world.nodes.values()];
    const first = nodes.find(({ name }) => address!.startsWith(`${name}:`))!;
    const second = nodes.find((node) => node !== first)!;
    injectPermanentFault(world, first, fault);
    assert.equal((await trim(2)).lowestOffset, 2);
    await runFor(world, SETTLE_MS);
    const result = await trim(3);
    assert.equal(result.lowestOffset, 3);
    assert.equal(result.address === address, fault === "full_disk");
    await runFor(world, SETTLE_MS);
    assert.equal(second.replica!.lowestOffset, 3);
  });
}
