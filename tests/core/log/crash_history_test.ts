/**
 * Runs random histories of appends, syncs, truncations, drops, resets, disk
 * errors and crashes. After each crash, every durable entry must be present and
 * in order, and every entry present must have been appended.
 */

import assert from "node:assert/strict";
import type { Random } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import { logIndex, term } from "../../../core/ids.ts";
import type { Log } from "../../../core/log/log.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { scale } from "../../support/scale.ts";
import {
  createNextEntry,
  describeEntries,
  openLog,
} from "./support/log_fixture.ts";

const HISTORIES = scale({ small: 80, full: 400 });
const STEPS_MAX = 60;

/**
 * The expected state of the log. `entries[i]` describes entry `start + 1 + i`.
 * `attempted` holds every entry ever appended, including truncated ones.
 */
class Model {
  entries: string[] = [];
  start = 0;
  /** The highest index that must survive a crash. */
  durable = 0;
  readonly attempted = new Set<string>();
  /**
   * Incremented at each crash, so that syncs that finish after it are ignored.
   */
  generation = 0;
  /**
   * The possible start indexes. There are several while a drop or reset is in
   * progress.
   */
  starts = new Set<number>([0]);
}

interface Coverage {
  tornTails: number;
  rolls: number;
  diskErrors: number;
}

Deno.test("Log keeps every synced entry through random histories of crashes", async () => {
  const coverage: Coverage = { tornTails: 0, rolls: 0, diskErrors: 0 };
  for (let seed = 1; seed <= HISTORIES; seed++) {
    try {
      await runHistory(new SeededRandom(seed), coverage);
    } catch (cause) {
      throw new Error(`History of seed ${seed} failed`, { cause });
    }
  }
  assert.ok(
    coverage.tornTails > HISTORIES / 8,
    `only ${coverage.tornTails} torn tails`,
  );
  assert.ok(coverage.rolls > HISTORIES / 2, `only ${coverage.rolls} rolls`);
  assert.ok(
    coverage.diskErrors > HISTORIES / 20,
    `only ${coverage.diskErrors} disk errors`,
  );
});

async function runHistory(random: Random, coverage: Coverage): Promise<void> {
  const disk = new MemoryDisk();
  const model = new Model();
  const config = { segmentBytesMax: 264 + random.nextU32() % 800 };
  for (let run = 0; run < 4; run++) {
    const { log, recovery } = await openLog(disk, config, {
      random,
      durableIndexMin: logIndex(0),
    });
    if (recovery.cutBytes > 0) coverage.tornTails += 1;
    checkAgainstModel(model, log);
    if (random.nextU32() % 4 === 0) {
      disk.failOperation = disk.operationCount + 1 + random.nextU32() % 60;
    }
    try {
      await runOperations(log, model, random);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      coverage.diskErrors += 1;
    }
    coverage.rolls += log.segmentStats().length - 1;
    model.generation += 1;
    if (random.nextU32() % 3 === 0) disk.kill();
    else disk.crash(random);
  }
}

/**
 * Checks a reopened log against the model, then updates the model to match it.
 */
function checkAgainstModel(model: Model, log: Log): void {
  const lines = describeEntries(log);
  const first = log.firstIndex - 1;
  assert.ok(
    model.starts.has(first) || first <= model.start,
    `starts at ${first}, may start at ${[...model.starts]} or ${model.start}`,
  );
  assert.ok(
    log.lastIndex >= model.durable,
    `ends at ${log.lastIndex}, ${model.durable} was durable`,
  );
  lines.forEach((line, i) => {
    const index = first + 1 + i;
    if (index <= model.durable && index > model.start) {
      assert.equal(line, model.entries[index - model.start - 1]);
    } else assert.ok(model.attempted.has(line), `never appended: ${line}`);
  });
  assert.equal(log.durableIndex, log.lastIndex);
  model.entries = lines;
  model.start = first;
  model.durable = log.lastIndex;
  model.starts = new Set([first]);
}

/**
 * Applies random operations to the log and the model, and sometimes closes the
 * log.
 */
async function runOperations(
  log: Log,
  model: Model,
  random: Random,
): Promise<void> {
  const { generation } = model;
  const syncs: Promise<unknown>[] = [];
  const steps = 1 + random.nextU32() % STEPS_MAX;
  for (let i = 0; i < steps; i++) {
    const choice = random.nextU32() % 100;
    if (choice < 60) append(log, model, random);
    else if (choice < 85) {
      const upTo = log.lastIndex;
      const done = log.sync().then(() => {
        if (model.generation === generation) {
          model.durable = Math.max(model.durable, upTo);
        }
      });
      if (random.nextU32() % 2 === 0) await done;
      else syncs.push(Promise.allSettled([done]));
    } else {
      await Promise.all(syncs);
      if (choice < 92) await truncate(log, model, random);
      else if (choice < 98) await drop(log, model, random);
      else await reset(log, model, random);
    }
  }
  if (random.nextU32() % 3 === 0) {
    const upTo = log.lastIndex;
    await log.close();
    model.durable = upTo;
  }
}

function append(log: Log, model: Model, random: Random): void {
  const count = 1 + random.nextU32() % 3;
  const values = Array.from(
    { length: count },
    () => "x".repeat(random.nextU32() % 40) + random.nextU32() % 1000,
  );
  const isNoop = random.nextU32() % 5 === 0;
  const entry = createNextEntry(log, isNoop ? [] : values, {
    term: term(
      Math.max(1, log.lastTerm) + (random.nextU32() % 8 === 0 ? 1 : 0),
    ),
    kind: isNoop ? "noop" : "data",
  });
  const line = `${entry.index} ${entry.term} ${entry.kind} ${
    entry.baseOffset ?? 0
  } ${isNoop ? "" : values.join(",")}`;
  model.attempted.add(line);
  log.append(entry);
  model.entries.push(line);
}

async function truncate(log: Log, model: Model, random: Random): Promise<void> {
  const length = log.lastIndex - log.firstIndex + 1;
  if (length < 1) return;
  const back = random.nextU32() % Math.min(length, 12);
  const index = logIndex(log.lastIndex - back);
  model.durable = Math.min(model.durable, index - 1);
  await log.truncateFrom(index);
  model.entries.length = index - 1 - model.start;
  model.durable = index - 1;
}

async function drop(log: Log, model: Model, random: Random): Promise<void> {
  const length = log.lastIndex - log.firstIndex + 1;
  const index = logIndex(log.firstIndex + random.nextU32() % (length + 1));
  for (const { firstIndex } of log.segmentStats()) {
    if (firstIndex <= index) model.starts.add(firstIndex - 1);
  }
  await log.dropBefore(index);
  const first = log.firstIndex - 1;
  model.entries.splice(0, first - model.start);
  model.start = first;
  model.starts = new Set([first]);
}

async function reset(log: Log, model: Model, random: Random): Promise<void> {
  const index = random.nextU32() % 50;
  model.starts.add(index);
  model.durable = 0;
  await log.resetTo({
    index: logIndex(index),
    term: term(index === 0 ? 0 : 5),
  });
  model.entries = [];
  model.start = index;
  model.durable = index;
  model.starts = new Set([index]);
}
