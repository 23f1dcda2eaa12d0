/**
 * Tests that `proglog doctor history` identifies the cause of a leader change on real
 * agents: a kill, a partition, a slow disk or a full disk.
 */
import assert from "node:assert/strict";
import { Load } from "../e2e/support/load.ts";
import { isolatedNetwork } from "../e2e/support/network.ts";
import { until } from "../e2e/support/process.ts";
import { gcc } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { buildFaultyMachine } from "./faulty_machine.ts";
import { Stage } from "./stage.ts";

const NAMES = ["node-1", "node-2", "node-3"];
const SLOW_SYNC_MS = 4_000;

/** Injects a fault into the leader and returns a function that ends it. */
type InjectFault = (stage: Stage, leader: string) => () => Promise<void> | void;

const CASES: [
  name: string,
  inject: InjectFault,
  expectedCause: (leader: string) => RegExp,
][] = [
  [
    "a killed leader",
    (stage, leader) => {
      const ended = stage.stop(leader, "SIGKILL");
      return () => ended.then(() => stage.launchAll());
    },
    (leader) =>
      new RegExp(`because the process of ${leader} ended without a shutdown`),
  ],
  [
    "a partition",
    (stage, leader) => {
      for (const other of stage.cluster.others(leader)) {
        stage.network.cut(leader, other);
      }
      return () => stage.network.heal();
    },
    (leader) =>
      new RegExp(
        `because ${leader} was running, but could not reach a majority`,
      ),
  ],
  [
    "a slow disk",
    (stage, leader) => {
      stage.machine(leader).set({ syncMs: SLOW_SYNC_MS });
      return () => stage.machine(leader).set({});
    },
    (leader) => new RegExp(`because the disk of ${leader} is too slow`),
  ],
  [
    "a full disk",
    (stage, leader) => {
      stage.machine(leader).set({ isFull: true });
      return () => stage.machine(leader).set({});
    },
    (leader) =>
      new RegExp(`because the disk of ${leader} stopped accepting records`),
  ],
];

const library = buildFaultyMachine(Deno.makeTempDirSync());

testWith(
  allOf(isolatedNetwork(), gcc()),
  "explain distinguishes a kill, a partition, a slow disk and a full disk",
  async (t) => {
    await Stage.use({ names: NAMES, library: library ?? "" }, async (stage) => {
      const load = new Load(stage.cluster);
      await load.untilAcknowledged(20);
      for (const [name, inject, expectedCause] of CASES) {
        await t.step(
          name,
          () => checkExplanation(stage, inject, expectedCause),
        );
      }
      await load.check();
    });
  },
);

async function checkExplanation(
  stage: Stage,
  inject: InjectFault,
  expectedCause: (leader: string) => RegExp,
): Promise<void> {
  const leader = await stage.cluster.leader();
  const heal = inject(stage, leader);
  const next = await stage.cluster.leader(stage.cluster.others(leader));
  await heal();
  await stage.untilConverged(30_000);
  const change = `${next} took over from ${leader}`;
  let output = "";
  try {
    await until("explain reports the cause", async () => {
      output = await stage.cluster.run("doctor", "history");
      const after = output.slice(output.lastIndexOf(change));
      return output.includes(change) && expectedCause(leader).test(after);
    });
  } catch (cause) {
    assert.fail(
      `${cause}\n${output}\n${await stage.cluster.run(
        "doctor",
        "history",
        "--events",
      )}`,
    );
  }
}
