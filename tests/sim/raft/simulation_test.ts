/**
 * Tests that the Raft simulator is deterministic, and that a batch of seeds
 * covers every required event without violating an invariant.
 */
import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import { REQUIRED_EVENTS } from "./coverage.ts";
import { simulate } from "./simulation.ts";
import { NO_LOSS, PRODUCTION } from "../world/options.ts";
import { Trace } from "../world/trace.ts";

/** Seeds that quickly cover all required events. `deno task test` runs more. */
const SEEDS = [...countTo(20), 24, 32, 59];
/** The number of seeds that run with each preset. */
const PRESET_SEED_COUNT = scale({ small: 5, full: 20 });

Deno.test("simulate() produces the same trace for the same seed", () => {
  for (const seed of [9, 1001]) {
    const first = recordTrace(seed);
    assert.ok(first.length > 100, `the trace of seed ${seed} is too short`);
    assert.equal(recordTrace(seed).join("\n"), first.join("\n"));
  }
});

Deno.test("simulate() produces different traces for different seeds", () => {
  assert.notEqual(recordTrace(5).join("\n"), recordTrace(6).join("\n"));
});

Deno.test(`simulate() covers all required events in ${SEEDS.length} seeds without a violation`, () => {
  const missing = new Set(REQUIRED_EVENTS);
  for (const seed of SEEDS) {
    const result = simulate(seed);
    for (const eventName of result.coverage.keys()) missing.delete(eventName);
    assert.equal(result.violation?.message, undefined, replayHint(seed));
  }
  assert.deepEqual([...missing], []);
});

Deno.test("simulate() shows that a connected majority elects a leader in bounded time", () => {
  for (let seed = 1; seed <= PRESET_SEED_COUNT; seed++) {
    for (const overrides of [NO_LOSS, { ...PRODUCTION, ...NO_LOSS }]) {
      const { violation } = simulate(seed, { overrides });
      assert.equal(violation?.message, undefined, `seed ${seed}`);
    }
  }
});

Deno.test("simulate() finds no violation with production timeouts and TCP links", () => {
  for (let seed = 1; seed <= PRESET_SEED_COUNT; seed++) {
    const { violation } = simulate(seed, { overrides: PRODUCTION });
    assert.equal(violation?.message, undefined, `seed ${seed}`);
  }
});

function countTo(count: number): number[] {
  return Array.from({ length: count }, (_, n) => n + 1);
}

function recordTrace(seed: number): readonly string[] {
  const trace = new Trace({ mode: "keep" });
  simulate(seed, { trace });
  return trace.lines;
}

function replayHint(seed: number): string {
  return `replay: deno task sim:raft --seed ${seed}`;
}
