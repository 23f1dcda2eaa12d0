// Tests which error `RetryState` reports when an operation times out.

import assert from "node:assert/strict";
import { outcomeOf, ProglogError } from "../../../core/errors.ts";
import { RetryState } from "../../../net/client/retry.ts";
import { InstantTime } from "../../support/instant_time.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const TIMEOUT = new ProglogError("deadline_exceeded", "The deadline passed");

Deno.test("errorToReport() prefers an earlier loss of quorum to a timeout", async () => {
  const time = new InstantTime();
  const env = { clock: time, scheduler: time, random: new SeededRandom(1) };
  const retry = new RetryState(env, 10_000);
  assert.equal(retry.errorToReport(TIMEOUT), TIMEOUT);
  await retry.backOff(
    new ProglogError("not_leader", "1 of 3 voters can be reached", {
      details: { kind: "no_quorum" },
      outcome: "not_done",
    }),
  );
  const reported = retry.errorToReport(TIMEOUT);
  assert.match(reported.message, /1 of 3 voters/);
  assert.equal(
    outcomeOf(reported),
    "unknown",
    "the last attempt may have been applied",
  );
});

Deno.test("errorToReport() prefers a pending upgrade to a timeout", async () => {
  const time = new InstantTime();
  const env = { clock: time, scheduler: time, random: new SeededRandom(1) };
  const retry = new RetryState(env, 10_000);
  await retry.backOff(
    new ProglogError("unavailable", "node-2 is not upgraded", {
      details: { kind: "upgrade_pending" },
      outcome: "not_done",
    }),
  );
  assert.equal(retry.errorToReport(TIMEOUT).details.kind, "upgrade_pending");
});

Deno.test("errorToReport() prefers an unfinished restore to a timeout", async () => {
  const time = new InstantTime();
  const env = { clock: time, scheduler: time, random: new SeededRandom(1) };
  const retry = new RetryState(env, 10_000);
  await retry.backOff(
    new ProglogError("unavailable", "The restore is not complete", {
      details: { kind: "restore_topic" },
      outcome: "not_done",
    }),
  );
  assert.match(retry.errorToReport(TIMEOUT).message, /restore/);
});

Deno.test("backOff() fails at once at a full table, and retries other overloads", async () => {
  const time = new InstantTime();
  const env = { clock: time, scheduler: time, random: new SeededRandom(1) };
  const retry = new RetryState(env, 3_600_000);
  const overloaded = (kind) =>
    new ProglogError("overloaded", kind, { details: { kind } });
  await retry.backOff(overloaded("memory_budget"));
  const full = overloaded("table_limit");
  await assert.rejects(retry.backOff(full), full);
  await assert.rejects(retry.backOffDuringOutage(full, "outage"), full);
  // An operation without a time limit waits for the operator.
  await retry.backOffDuringOutage(full, "attempt");
});

Deno.test("errorToReport() prefers an earlier failure of the archive to a timeout", async () => {
  const time = new InstantTime();
  const env = { clock: time, scheduler: time, random: new SeededRandom(1) };
  const retry = new RetryState(env, 10_000);
  await retry.backOff(
    new ProglogError("unavailable", "Cannot read the archive s3://logs", {
      details: { kind: "archive" },
      outcome: "not_done",
    }),
  );
  assert.match(retry.errorToReport(TIMEOUT).message, /archive s3:/);
});
