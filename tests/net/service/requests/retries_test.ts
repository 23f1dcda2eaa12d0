/** Tests how long a node retries a request that it forwards. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { RetryState } from "../../../../net/service/requests/retries.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

/** Fails every attempt to connect. Returns the final error, and its time. */
async function failToConnect(kind) {
  const time = new VirtualTime();
  const retries = new RetryState(
    { clock: time, scheduler: time, random: { nextU32: () => 1 } },
    { deadlineMs: 10_000, signal: new AbortController().signal },
  );
  const failure = new ProglogError("unavailable", "Cannot connect to a:1", {
    details: { kind },
    outcome: "not_done",
  });
  const retry = async () => {
    for (;;) await retries.waitAfterFailure(failure, "no");
  };
  const error = await time.settled(retry().catch((error) => error));
  return { error, seconds: Math.round(time.monotonicMs() / 1_000) };
}

Deno.test("RetryState lets the caller try another node if TLS to the leader keeps failing", async () => {
  for (const kind of ["handshake_closed", "server_certificate"]) {
    const { error, seconds } = await failToConnect(kind);
    assert.deepEqual([error.code, error.outcome], ["not_leader", "not_done"]);
    assert.match(error.message, /cannot forward .* Cannot connect to a:1/);
    assert.equal(seconds, 1);
  }
});

Deno.test("RetryState waits until the deadline for the successor of a leader that is down", async () => {
  assert.equal((await failToConnect("refused")).seconds, 10);
});

Deno.test("RetryState retries a failure of the archive, but returns it before the deadline can hide it", async () => {
  const { error, seconds } = await failToConnect("archive");
  assert.deepEqual(
    [error.details.kind, error.outcome],
    ["archive", "not_done"],
  );
  assert.equal(seconds, 9);
});

Deno.test("RetryState ends its backoff when the call is canceled", async () => {
  const time = new VirtualTime();
  const call = new AbortController();
  const retries = new RetryState(
    { clock: time, scheduler: time, random: { nextU32: () => 1 } },
    { deadlineMs: 10_000, signal: call.signal },
  );
  const failure = new ProglogError("unavailable", "Cannot read the archive", {
    outcome: "not_done",
  });
  const waiting = retries.waitAfterFailure(failure, "no");
  call.abort();
  await assert.rejects(time.settled(waiting), failure);
  assert.equal(time.monotonicMs(), 0);
});
