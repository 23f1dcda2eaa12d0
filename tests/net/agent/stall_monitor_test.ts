/** Tests that the stall monitor tells a step of the wall clock from a pause of the process. */
import assert from "node:assert/strict";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import { StallMonitor } from "../../../net/agent/stall_monitor.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** A running monitor whose process can be paused. */
class Fixture {
  readonly time = new VirtualTime();
  readonly lines: Record<string, unknown>[] = [];
  /** The total duration of the pauses, during which both clocks advance. */
  pausedMs = 0;
  /** The duration of a pause that follows each reading of the wall clock. */
  pauseAfterReadMs = 0;

  constructor() {
    const clock = {
      wallMs: (): number => {
        const nowMs = this.time.wallMs() + this.pausedMs;
        this.pausedMs += this.pauseAfterReadMs;
        return nowMs;
      },
      monotonicMs: (): number => this.time.monotonicMs() + this.pausedMs,
    };
    const logger = createLogger({
      level: "warn",
      format: "json",
      write: (line) => this.lines.push(JSON.parse(line)),
    });
    new StallMonitor({ clock, scheduler: this.time, logger }, () => []).start();
  }

  /** Runs a few checks, and returns the sizes of all logged steps. */
  listSteps(): unknown[] {
    this.time.advance(3_000);
    return this.lines.filter((line) => "step_ms" in line)
      .map((line) => line["step_ms"]);
  }
}

Deno.test("StallMonitor logs each step of the wall clock above a minute once", () => {
  const fixture = new Fixture();
  fixture.time.stepWallClock(10 * MINUTE_MS);
  assert.deepEqual(fixture.listSteps(), [600_000]);
  fixture.time.stepWallClock(-12 * MINUTE_MS);
  assert.deepEqual(fixture.listSteps(), [600_000, -720_000]);
  fixture.time.stepWallClock(MINUTE_MS);
  assert.deepEqual(fixture.listSteps(), [600_000, -720_000]);
});

Deno.test("StallMonitor logs a pause of the process as a stall, not as a step", () => {
  const fixture = new Fixture();
  fixture.pausedMs += 10 * MINUTE_MS;
  assert.deepEqual(fixture.listSteps(), []);
  assert.ok(
    JSON.stringify(fixture.lines).includes(LOG_MESSAGES.processStalled),
  );
});

Deno.test("StallMonitor does not take a pause between the readings of the clocks for a step", () => {
  const fixture = new Fixture();
  fixture.pauseAfterReadMs = 10 * MINUTE_MS;
  assert.deepEqual(fixture.listSteps(), []);
  fixture.pauseAfterReadMs = 0;
  assert.deepEqual(fixture.listSteps(), []);
});
