/** Tests the throttling of log lines that remote parties can trigger. */
import assert from "node:assert/strict";
import { RemoteLines } from "../../../net/agent/remote_lines.ts";
import type { LogFields } from "../../../net/telemetry/logger.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const MINUTE_MS = 60_000;

function setUp() {
  const time = new VirtualTime();
  const written: string[] = [];
  const write = (message: string, { left_out }: LogFields = {}) => {
    written.push(left_out === undefined ? message : `${message} +${left_out}`);
  };
  const logger = { debug: () => {}, warn: write, error: write };
  const lines = new RemoteLines({ logger, scheduler: time });
  const refuse = (address: string) =>
    lines.add({ level: "warn", message: "refused", source: address });
  return { time, written, lines, refuse };
}

Deno.test("RemoteLines logs one line per minute for an address and counts the rest", () => {
  const { time, written, refuse } = setUp();
  for (let second = 0; second < 150; second++) {
    for (let n = 0; n < 4; n++) refuse(`10.0.0.1:${50_000 + 4 * second + n}`);
    time.advance(1_000);
  }
  assert.deepEqual(written, ["refused", "refused +238", "refused +239"]);
  time.advance(2 * MINUTE_MS);
  assert.deepEqual(written.slice(3), ["refused +119"]);
  assert.equal(time.timerCount, 0);
});

Deno.test("RemoteLines throttles each address and message separately", () => {
  const { written, lines, refuse } = setUp();
  refuse("10.0.0.1:1");
  refuse("[::1]:1");
  lines.add({ level: "error", message: "denied", source: "10.0.0.1:1" });
  assert.deepEqual(written, ["refused", "refused", "denied"]);
});

Deno.test("RemoteLines logs at most 31 lines per minute across all sources", () => {
  const { time, written, refuse } = setUp();
  const flood = () => {
    for (let n = 0; n < 5_000; n++) refuse(`10.1.${n >> 8}.${n & 255}:1`);
  };
  flood();
  assert.equal(written.length, 31);
  time.advance(MINUTE_MS);
  assert.equal(written.at(-1), "refused +4968");
});

Deno.test("RemoteLines.stop() logs the number of suppressed lines", () => {
  const { time, written, lines, refuse } = setUp();
  for (let n = 0; n < 12; n++) refuse("10.0.0.1:1");
  lines.stop();
  assert.deepEqual(written, ["refused", "refused +10"]);
  assert.equal(time.timerCount, 0);
});
