/** Tests the error of a request that runs out of time while the archive is stalled. */
import assert from "node:assert/strict";
import { archiveTimeoutError } from "../../../../core/replica/pack_store/archive_wait.ts";
import { RetryState } from "../../../../net/client/retry.ts";
import { failIfArchiveStalls } from "../../../../net/service/requests/archive_stall.ts";
import { WriteFences } from "../../../../net/service/requests/write_fences.ts";
import { Metadata } from "../../../../net/protocol/grpc/metadata.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const DEADLINE_MS = 10_000;
const STALL = archiveTimeoutError("s3://logs");

/** Runs a request that would respond just before its deadline. Resolves to its result or error. */
function runSlowRequest(archiveStallError, request) {
  const time = new VirtualTime();
  const replica = { hasArchive: true, archiveStallError };
  const response = new Promise((resolve) =>
    time.after(DEADLINE_MS - 1, () => resolve("response"))
  );
  const result = failIfArchiveStalls(
    {
      replica,
      clock: time,
      scheduler: time,
      writeFences: new WriteFences(replica),
    },
    { deadlineMs: DEADLINE_MS, metadata: new Metadata() },
    { response, ...request },
  );
  return time.settled(result.catch((error) => error));
}

Deno.test("failIfArchiveStalls() lets a slow request finish if the archive responds", async () => {
  const result = await runSlowRequest(undefined, { isRepeatable: "no" });
  assert.equal(result, "response");
});

Deno.test("failIfArchiveStalls() reports not_done only if the request guarantees it", async () => {
  const cases = [
    [{ isRepeatable: "no" }, "outcome_unknown", "unknown"],
    [{ isRepeatable: "yes" }, "unavailable", "unknown"],
    [
      { isRepeatable: "no", abandon: () => "not_done" },
      "unavailable",
      "not_done",
    ],
  ];
  for (const [request, code, outcome] of cases) {
    const error = await runSlowRequest(STALL, request);
    assert.match(error.message, /archive s3:\/\/logs/);
    assert.deepEqual([error.code, error.outcome], [code, outcome]);
  }
});

/** Resolves to the time that is left when a request fails for a stall that begins at `stallMs`. */
async function measureTimeLeftMs(stallMs: number): Promise<number> {
  const time = new VirtualTime();
  const replica = { hasArchive: true, archiveStallError: undefined };
  time.after(stallMs, () => replica.archiveStallError = STALL);
  const result = failIfArchiveStalls(
    {
      replica,
      clock: time,
      scheduler: time,
      writeFences: new WriteFences(replica),
    },
    { deadlineMs: DEADLINE_MS, metadata: new Metadata() },
    { response: new Promise(() => undefined), isRepeatable: "yes" },
  );
  return await time.settled(
    result.catch(() => DEADLINE_MS - time.monotonicMs()),
  );
}

Deno.test("failIfArchiveStalls() leaves time for the delays of a busy node", async () => {
  assert.ok(await measureTimeLeftMs(0) > 500);
});

Deno.test("failIfArchiveStalls() reports a stall that begins within the margin", async () => {
  assert.ok(await measureTimeLeftMs(DEADLINE_MS - 400) > 0);
});

Deno.test("archiveTimeoutError() keeps a client from retrying just before its deadline", async () => {
  const time = new VirtualTime();
  const env = { clock: time, scheduler: time, random: { nextU32: () => 1 } };
  const retry = new RetryState(env, 1_000);
  await assert.rejects(time.settled(retry.backOff(STALL)), STALL);
});
