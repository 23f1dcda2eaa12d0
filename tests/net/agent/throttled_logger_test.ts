/** Tests the throttling of log lines that remote parties can trigger. */
import assert from "node:assert/strict";
import { ThrottledLogger } from "../../../net/agent/throttled_logger.ts";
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
  const throttled = new ThrottledLogger({ logger, scheduler: time });
  const logRejection = (address: string) =>
    throttled.log({ level: "warn", message: "refused", source: address });
  return { time, written, throttled, logRejection };
}

Deno.test("ThrottledLogger logs one line per minute for an address and counts the rest", () => {
  const { time, written, logRejection } = setUp();
  for (let second = 0; second < 150; second++) {
    for (let n = 0; n < 4; n++) {
      logRejection(`10.0.0.1:${50_000 + 4 * second + n}`);
    }
    time.advance(1_000);
  }
  assert.deepEqual(written, ["refused", "refused +238", "refused +239"]);
  time.advance(2 * MINUTE_MS);
  assert.deepEqual(written.slice(3), ["refused +119"]);
  assert.equal(time.timerCount, 0);
});

Deno.test("ThrottledLogger throttles each address and message separately", () => {
  const { written, throttled, logRejection } = setUp();
  logRejection("10.0.0.1:1");
  logRejection("[::1]:1");
  throttled.log({ level: "error", message: "denied", source: "10.0.0.1:1" });
  assert.deepEqual(written, ["refused", "refused", "denied"]);
});

Deno.test("ThrottledLogger logs at most 31 lines per minute across all sources", () => {
  const { time, written, logRejection } = setUp();
  const flood = () => {
    for (let n = 0; n < 5_000; n++) logRejection(`10.1.${n >> 8}.${n & 255}:1`);
  };
  flood();
  assert.equal(written.length, 31);
  time.advance(MINUTE_MS);
  assert.equal(written.at(-1), "refused +4968");
});

Deno.test("ThrottledLogger.stop() logs the number of suppressed lines", () => {
  const { time, written, throttled, logRejection } = setUp();
  for (let n = 0; n < 12; n++) logRejection("10.0.0.1:1");
  throttled.stop();
  assert.deepEqual(written, ["refused", "refused +10"]);
  assert.equal(time.timerCount, 0);
});

Deno.test("ThrottledLogger marks a line that it logs late", () => {
  const time = new VirtualTime();
  const written = [];
  const logger = { debug() {}, warn: (_, fields) => written.push(fields) };
  const throttled = new ThrottledLogger({ logger, scheduler: time });
  const line = { level: "warn", message: "no link", source: "a", fields: {} };
  throttled.log(line);
  throttled.log(line);
  time.advance(2 * MINUTE_MS);
  assert.deepEqual(written, [{}, { happened: "within the last minute" }]);
});
