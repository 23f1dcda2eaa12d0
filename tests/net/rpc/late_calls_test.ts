import assert from "node:assert/strict";
import type {
  InterceptedCall,
  Peer,
} from "../../../net/protocol/grpc/types.ts";
import { statusOf } from "../../../net/rpc/error_status.ts";
import { makeGrpcPair } from "../../support/grpc_pair.ts";
import {
  forwardingMetadata,
  withClockProbe,
} from "../../../net/rpc/grpc_transport.ts";
import { Gate } from "../../../net/service/gate.ts";
import { LateCalls } from "../../../net/service/late_calls.ts";

const PEER: Peer = { subject: "peer", role: "peer", address: "b:1" };
const CLIENT: Peer = { subject: "root", role: "client", address: "c:1" };
/** The clock here, less the one of who passes calls on. */
const AHEAD_MS = 5_000_000;
const HOUR_MS = 3_600_000;

/** A call that is sent at a time there, and comes after `wayMs`. */
function come(
  calls: LateCalls,
  { sentMs, wayMs, timeoutMs = 1_000, peer = PEER, driftMs = 0 }: {
    sentMs: number;
    wayMs: number;
    timeoutMs?: number;
    peer?: Peer;
    driftMs?: number;
  },
): void {
  const nowMs = AHEAD_MS + driftMs + sentMs + wayMs;
  const caller = { deadlineMs: sentMs + timeoutMs, peer: CLIENT };
  const metadata = forwardingMetadata(caller);
  const call = {
    peer,
    deadlineMs: nowMs + timeoutMs,
    header: (name: string) => metadata.get(name),
  };
  calls.check(call as InterceptedCall, nowMs);
}

const TOO_LATE = { code: "deadline_exceeded", outcome: "not_done" };

Deno.test("LateCalls refuses what comes after its caller has left", () => {
  const calls = new LateCalls();
  come(calls, { sentMs: 0, wayMs: 3 });
  come(calls, { sentMs: 100, wayMs: 1 });
  come(calls, { sentMs: 200, wayMs: 900 });
  assert.throws(() => come(calls, { sentMs: 300, wayMs: 1_100 }), TOO_LATE);
  assert.throws(() => come(calls, { sentMs: 400, wayMs: 1_010 }), TOO_LATE);
  come(calls, { sentMs: 2_000, wayMs: 2 });
});

Deno.test("LateCalls takes no drift of clocks for a late call", () => {
  const calls = new LateCalls();
  for (let hour = 0; hour < 100; hour++) {
    const sentMs = hour * HOUR_MS;
    come(calls, { sentMs, wayMs: 1, timeoutMs: 50, driftMs: hour * 360 });
    come(calls, { sentMs, wayMs: 1, timeoutMs: 50, driftMs: hour * 360 });
  }
});

Deno.test("LateCalls goes on with a caller whose clock has stood still", () => {
  const calls = new LateCalls();
  come(calls, { sentMs: 0, wayMs: 1 });
  const driftMs = 30_000;
  assert.throws(() => come(calls, { sentMs: 10, wayMs: 1, driftMs }), TOO_LATE);
  const later = { sentMs: 2_020, wayMs: 1, driftMs };
  come(calls, later);
  come(calls, { ...later, sentMs: 2_030 });
});

Deno.test("LateCalls knows each connection by itself, and believes no client", () => {
  const calls = new LateCalls();
  come(calls, { sentMs: 0, wayMs: 1 });
  come(calls, { sentMs: 0, wayMs: 5_000, peer: { ...PEER } });
  come(calls, { sentMs: 0, wayMs: 1, peer: CLIENT });
  come(calls, { sentMs: 0, wayMs: 5_000, peer: CLIENT });
  const odd = { peer: PEER, deadlineMs: 1, header: () => "x" };
  calls.check(odd as unknown as InterceptedCall, 2);
});

Deno.test("withClockProbe() lets a leader know of the first call on a connection that it comes too late", async () => {
  let doneCount = 0;
  const kind = "unary" as const;
  const methods = new Map([
    ["/log.v1.Log/GetServers", { kind, handle: (none: Uint8Array) => none }],
    ["/log.v1.Log/Produce", {
      kind,
      handle: (message: Uint8Array) => {
        doneCount += 1;
        return message;
      },
    }],
  ]);
  const gate: Gate = new Gate({
    node: { clusterId: "" },
    clock: { monotonicMs: () => pair.time.monotonicMs() },
  });
  const pair = makeGrpcPair({
    methods,
    statusOf,
    peer: { ...PEER },
    intercept: (call) => gate.admit(call),
  });
  const { client, time } = pair;
  const dial = withClockProbe(
    () => Promise.resolve({ client, close: () => undefined }),
    { clock: time, timeoutMs: 10_000 },
  );
  await dial("a:1");
  const produce = (timeoutMs: number) => {
    const deadlineMs = time.monotonicMs() + timeoutMs;
    const metadata = forwardingMetadata({ deadlineMs, peer: CLIENT });
    const message = Uint8Array.of(1);
    return client.unary("/log.v1.Log/Produce", message, {
      metadata,
      deadlineMs,
    });
  };
  pair.isCut = true;
  const late = assert.rejects(produce(1_000), /deadline/i);
  await time.run(5_000);
  await late;
  pair.join();
  await produce(1_000);
  assert.equal(doneCount, 1, "only the call that came in time");
});
