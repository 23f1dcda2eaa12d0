/** Tests the retries, notices, timeout and cancellation of a join. */
import assert from "node:assert/strict";
import { joinCluster, type JoinRequest } from "../../../net/gossip/join.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

function request(
  time: VirtualTime,
  contact: JoinRequest["contact"],
  overrides: Partial<JoinRequest> = {},
): { request: JoinRequest; notices: string[] } {
  const notices: string[] = [];
  return {
    notices,
    request: {
      seeds: ["10.0.0.1:1", "dns:nowhere"],
      local: { host: "10.0.0.9", port: 8401 },
      environment: {
        scheduler: time,
        random: { nextU32: () => 0xffff_ffff },
        resolver: {
          addresses: (host) =>
            host === "nowhere"
              ? Promise.reject(new Error("no such host"))
              : Promise.resolve(host === "both" ? ["::1", "10.0.0.2"] : [host]),
          services: () => Promise.resolve([]),
        },
      },
      stopSignal: new AbortController().signal,
      contact,
      onNotice: (text) => notices.push(text),
      ...overrides,
    },
  };
}

Deno.test("joinCluster() retries with backoff and reports each failed round", async () => {
  const time = new VirtualTime();
  const attemptsAtMs: number[] = [];
  const join = request(time, () => {
    attemptsAtMs.push(Math.round(time.monotonicMs() / 1000));
    const failure = attemptsAtMs.length < 8 ? "refused" : undefined;
    return Promise.resolve(failure);
  });
  const outcome = await time.settled(joinCluster(join.request), 100_000);
  const answered = [{ host: "10.0.0.1", port: 1 }];
  assert.deepEqual(outcome, { ok: true, answered });
  assert.deepEqual(attemptsAtMs, [0, 1, 3, 7, 15, 31, 61, 91]);
  assert.equal(join.notices.length, 7);
  assert.equal(
    join.notices[1],
    "Cannot join yet (dns:nowhere: no such host; 10.0.0.1:1: refused), trying again in 2 s",
  );
});

Deno.test("joinCluster() contacts only addresses of the local address family", async () => {
  const time = new VirtualTime();
  const join = request(time, () => Promise.resolve(undefined), {
    seeds: ["dns:both"],
    onRound: ({ failures }) => assert.deepEqual(failures, []),
  });
  const outcome = await time.settled(joinCluster(join.request), 100_000);
  const answered = [{ host: "10.0.0.2", port: 8401 }];
  assert.deepEqual(outcome, { ok: true, answered });
});

Deno.test("joinCluster() gives up after its timeout", async () => {
  const time = new VirtualTime();
  const join = request(time, () => Promise.resolve("refused"), {
    timeoutMs: 10_000,
  });
  const outcome = await time.settled(joinCluster(join.request), 100_000);
  assert.deepEqual(outcome, { ok: false, reason: "timed_out" });
  assert.equal(time.monotonicMs(), 10_000);
});

Deno.test("joinCluster() ends when the node stops, even during an attempt", async () => {
  const time = new VirtualTime();
  const stop = new AbortController();
  const join = request(time, () => new Promise(() => {}), {
    stopSignal: stop.signal,
  });
  time.after(500, () => stop.abort());
  const outcome = await time.settled(joinCluster(join.request), 100_000);
  assert.deepEqual(outcome, { ok: false, reason: "stopped" });
});
