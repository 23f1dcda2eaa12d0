/**
 * Moves the wall clocks of a converged cluster by weeks, while nodes restart and
 * leaders change. The drill takes seconds, so none of its records may reach their
 * retention of 30 days. It runs last, because other checks assume small clock errors.
 */
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import { isProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import { fail } from "../world/fail.ts";
import { SeededRandom } from "../world/random.ts";
import type { ReplicaCluster } from "./replica_cluster.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";

const LOG_NAME = "monthly";
const ROUND_COUNT = 3;
/** The time in which a new leader checks the retention limits. */
const CHECK_MS = 1_000;

/** The control of a simulation that the drill needs. */
export interface DrillRunner {
  runFor(durationMs: number): Promise<void>;
  waitForLeader(): Promise<Replica>;
}

/** Runs the drill. */
export async function runClockDrill(
  cluster: ReplicaCluster,
  seed: number,
  runner: DrillRunner,
): Promise<void> {
  const random = new SeededRandom(seed ^ 0xc10c);
  const hosts = [...cluster.hosts.values()].filter(({ isUp }) => isUp);
  const onLeader = async (run: (replica: Replica) => Promise<unknown>) =>
    cluster.runChecks([
      run(await runner.waitForLeader()).catch(ignoreRejection),
    ]);
  const change = { retentionMs: 30 * DAY_MS };
  const bytes = encodeLogCommand({
    kind: "create",
    name: LOG_NAME,
    createdBy: "",
    change,
  });
  await onLeader((replica) => replica.execute({ section: LOGS, bytes }));
  const id = (await runner.waitForLeader()).sections.logs.findId(LOG_NAME) ??
    fail("Clock: the log of the drill was not created");
  const append = (replica: Replica) =>
    replica.log(id).propose({
      records: encodeRecords([{ value: new Uint8Array(1) }]),
      count: 1,
    });
  await onLeader(append);
  // A small jump saves the first state, which otherwise takes ten minutes.
  for (const host of hosts) host.wallOffsetMs += HOUR_MS;
  await runner.runFor(CHECK_MS);
  for (let round = 0; round < ROUND_COUNT; round++) {
    const offsetMs = random.pick([40, 400, 40, 0, -40]) * DAY_MS;
    for (const host of hosts) {
      if (random.chance(0.8)) host.wallOffsetMs = offsetMs;
    }
    await onLeader(append);
    const leaderId = (await runner.waitForLeader()).status().id;
    for (const host of hosts) {
      if (host.name !== leaderId && random.chance(0.5)) continue;
      host.kill();
      cluster.events.after(
        random.between({ from: 1, to: 500 }),
        () => host.start(),
      );
    }
    await runner.waitForLeader();
    await runner.runFor(CHECK_MS);
    const { logs, storage } = (await runner.waitForLeader()).sections;
    if (logs.startOffset(id) !== 0) {
      fail("Clock: a jump has expired recent records");
    }
    if (storage.clock !== undefined) cluster.countEvent("clock_replicated");
  }
}

/** Ignores a request that an election has interrupted. */
function ignoreRejection(error: unknown): void {
  if (!isProglogError(error)) throw error;
}
