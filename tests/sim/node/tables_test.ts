/**
 * Runs two subjects against a small shared table during crashes, partitions and
 * leader changes. The other workloads are absent, because they need free entries.
 */
import assert from "node:assert/strict";
import {
  COMMAND_TABLES,
  type CommandTable,
} from "../../../core/cluster/tables.ts";
import { scale } from "../../support/scale.ts";
import { SeededRandom } from "../world/random.ts";
import { Trace } from "../world/trace.ts";
import { ClientMachine } from "./client_machine.ts";
import { NodeNemesis } from "./node_nemesis.ts";
import { NodeWorld } from "./node_world.ts";
import { drawTableOptions } from "./options.ts";
import { Tenant } from "./workloads/tenant.ts";
import { WorkloadRunner } from "./workloads/workload.ts";

const LIMIT = 8;
/** The quota of the second subject. */
const QUOTA = 2;
const FINISH_MAX_MS = 100_000;

const TABLES = scale<readonly CommandTable[]>({
  small: ["logs", "groups"],
  full: COMMAND_TABLES,
});

for (const table of TABLES) {
  const index = COMMAND_TABLES.indexOf(table);
  Deno.test(`the limit, the headroom and a quota of ${table} hold during faults`, async () => {
    for (let round = 0; round < scale({ small: 1, full: 10 }); round++) {
      await simulate(1 + index + round * COMMAND_TABLES.length, table);
    }
  });
}

async function simulate(seed: number, table: CommandTable): Promise<void> {
  const limits = [{ subject: "kafka", resource: table, max: QUOTA }];
  const options = { ...drawTableOptions(seed), limits };
  const world = new NodeWorld(options, new Trace({ mode: "off" }));
  for (const name of world.nodes.keys()) {
    world.startOverrides.set(name, { tableLimits: { [table]: LIMIT } });
  }
  world.clients.push("client");
  const machine = new ClientMachine(world, "client", new SeededRandom(seed));
  const nemesis = new NodeNemesis(world, options);
  const runner = new WorkloadRunner();
  const runUntil = async (
    endMs: number,
    isDone = () => runner.unfinishedName === undefined,
  ): Promise<void> => {
    while (!isDone() && await world.step(endMs)) {
      assert.equal(
        world.violation,
        undefined,
        `seed ${seed}: ${world.violation}`,
      );
    }
  };
  nemesis.start();
  const heldMax = table === "groups" ? LIMIT / 2 : LIMIT;
  const heldMin = Math.min(heldMax, LIMIT - QUOTA);
  const filler = new Tenant(machine, {
    subject: "root",
    table,
    heldMin,
    heldMax,
  });
  runner.start(machine, filler);
  // The second subject starts when the table is full, so it needs the headroom.
  await runUntil(options.safetyMs, () => filler.hasReachedLimit);
  runner.start(
    machine,
    new Tenant(machine, {
      subject: "kafka",
      table,
      heldMin: 1,
      heldMax: QUOTA,
    }),
  );
  await runUntil(options.safetyMs);
  world.isSafetyPhase = false;
  nemesis.stopFaults();
  runner.finish();
  await runUntil(options.safetyMs + FINISH_MAX_MS);
  assert.equal(
    runner.unfinishedName,
    undefined,
    `seed ${seed}: a tenant did not reach its limit`,
  );
}
