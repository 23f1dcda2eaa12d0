/** Counts the work per turn of the event loop for snapshots of a state with full tables. */
import assert from "node:assert/strict";
import { encodeRestorePoint } from "../../../../core/archive/objects.ts";
import { encodeState } from "../../../../core/cluster/applied_state.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import * as limits from "../../../../core/limits.ts";
import { loadState } from "../../../../core/replica/stored/applied_state_file.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { TurnMeter } from "../../../net/agent/support/turn_meter.ts";
import { fillState } from "../../../support/aged_state.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { scale } from "../../../support/scale.ts";
import { settle } from "../../../support/virtual_time.ts";
import { encodeValues, ReplicaWorld } from "../support/replica_world.ts";
import { ROW_COMMANDS } from "../support/state_commands.ts";

const SHARE = scale({ small: 0.02, full: 1 });
/** Maximum work in one turn. It does not depend on the size of the tables. */
const BUDGET = 4_000;
/** Options under which the periodic scans of retention are not measured. */
const NO_RETENTION = { retentionIntervalMs: 3_600_000 };
const directory = "/data/default";

/** Fills the tables of `fillState`, and those that only snapshots traverse. */
function fillAllTables(sections: Sections, nowMs: number): void {
  fillState(sections, { share: SHARE, nowMs });
  const add = (table: string, limit: number) => {
    for (let n = 0; n < 0.99 * SHARE * limit; n++) {
      const command = ROW_COMMANDS[table](sections, n);
      const result = sections.apply(
        committedEntry(1, { command, appendTimeMs: nowMs }),
      );
      assert.ok(result?.ok, result?.message);
    }
  };
  add("user", 10_000);
  add("job", limits.QUEUE_WAITING_JOBS_MAX);
  add("atomicWrite", 100_000);
  add("transaction", limits.OPEN_TRANSACTION_COUNT_MAX);
  add("transaction", limits.OPEN_TRANSACTION_COUNT_MAX);
  // The records of a producer without an open transaction are aborted.
  const marks = [{
    producerId: 1n,
    epoch: 0,
    sequence: 1,
    relativeOffset: 0,
    count: 1,
  }];
  const logId = DEFAULT_LOG_ID;
  const rangeCount = 0.5 * SHARE * limits.TRANSACTION_RANGE_COUNT_MAX;
  for (let n = 0; n < rangeCount; n++) {
    sections.transactions.apply(
      committedEntry(1, { logId, baseOffset: 2 * n, recordCount: 1, marks }),
    );
  }
  assert.equal(sections.transactions.logs.get(logId)?.aborted.size, rangeCount);
}

/** Starts a cluster whose base has full tables. The node "c" is down and needs that base. */
async function startAged(): Promise<ReplicaWorld> {
  const world = await ReplicaWorld.create(["a", "b", "c"], {
    packs: false,
    segmentBytesMax: 2_000,
    checkpointBytes: 10_000,
  });
  await world.stop("c");
  await world.leader(["a", "b"]);
  await world.converge();
  await world.stopAll();
  const state = loadState(world.node("a").disk, {
    directory,
    name: "checkpoint",
  })!;
  const sections = new Sections({});
  fillAllTables(sections, world.time.wallMs());
  const base = encodeState({
    ...state,
    reason: "trimmed",
    configurations: state.configurations.slice(-1),
    sections: sections.encode(),
  });
  for (const id of ["a", "b"]) {
    world.node(id).disk.put(`${directory}/base`, base);
    world.node(id).disk.remove(`${directory}/checkpoint`);
    await world.open(id, NO_RETENTION);
  }
  return world;
}

Deno.test("Replica does bounded work per turn for snapshots of full tables", async (t) => {
  const world = await startAged();
  const { replica, disk } = await world.leader(["a", "b"]);
  const append = (size: number) =>
    replica.propose({ records: encodeValues(["x".repeat(size)]), count: 1 });
  const getIndex = (name: string) =>
    loadState(disk, { directory, name })?.lastIncluded.index ?? 0;
  await world.time.run(1_100);
  await using meter = new TurnMeter(BUDGET);
  const check = (name: string, action: () => Promise<unknown>) =>
    t.step(name, async () => {
      const { work, stack } = await meter.measure(async () => {
        let isDone = false;
        const running = action().finally(() => isDone = true);
        for (; !isDone; await settle()) world.time.advance(1);
        await running;
      });
      assert.ok(work <= BUDGET, `${work} units of work: ${stack}`);
    });

  await check("a backup during writes, and a restore point", async () => {
    const [{ state }] = await Promise.all([
      replica.capture.take(() => {}),
      append(1),
    ]);
    assert.ok(state.lastIncluded.index < replica.status().appliedIndex);
    const slicer = new TimeSlicer({ clock: world.time, scheduler: world.time });
    await slicer.run(encodeRestorePoint({ state, entries: new Uint8Array(0) }));
  });
  const before = replica.status().appliedIndex;
  await check("a checkpoint and a move of the base", async () => {
    for (let n = 0; n < 8; n++) await append(1_500);
    await new Promise<void>((resolve) => world.time.after(1_100, resolve));
    await replica.trim(replica.stableOffset);
  });
  assert.ok(getIndex("checkpoint") > before && getIndex("base") > before);
  const joining = await world.open("c", NO_RETENTION);
  await check("sending and installing a snapshot", async () => {
    assert.equal(joining.sections.logs.size, 1);
    while (joining.status().appliedIndex < replica.status().appliedIndex) {
      assert.ifError(world.node("c").failure);
      await settle();
    }
  });
  await meter[Symbol.asyncDispose]();
  assert.deepEqual(joining.sections.encode(), replica.sections.encode());
  await world.stopAll();
});
