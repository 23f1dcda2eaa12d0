// Tests the rejection of forwarded calls that arrive after their deadline.

import assert from "node:assert/strict";
import type {
  InterceptedCall,
  Peer,
} from "../../../../net/protocol/grpc/types.ts";
import { tryToStatusError } from "../../../../net/rpc/error_status.ts";
import { makeGrpcPair } from "../../../support/grpc_pair.ts";
import {
  forwardingMetadata,
  withClockProbe,
} from "../../../../net/gateway/grpc/grpc_transport.ts";
import { Gate } from "../../../../net/service/requests/gate.ts";
import { LateCallDetector } from "../../../../net/service/requests/late_calls.ts";

const PEER: Peer = { subject: "peer", role: "peer", address: "b:1" };
const CLIENT: Peer = { subject: "root", role: "client", address: "c:1" };
/** The lead of the leader's clock over that of the forwarding node. */
const AHEAD_MS = 5_000_000;
const HOUR_MS = 3_600_000;

/**
 * Delivers a call that was sent at `sentMs` on the sender's clock, after
 * `transitMs`.
 */
function deliver(
  calls: LateCallDetector,
  { sentMs, transitMs, timeoutMs = 1_000, peer = PEER, driftMs = 0 }: {
    sentMs: number;
    transitMs: number;
    timeoutMs?: number;
    peer?: Peer;
    driftMs?: number;
  },
): void {
  const nowMs = AHEAD_MS + driftMs + sentMs + transitMs;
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

Deno.test("LateCallDetector rejects a call that arrives after its deadline", () => {
  const calls = new LateCallDetector();
  deliver(calls, { sentMs: 0, transitMs: 3 });
  deliver(calls, { sentMs: 100, transitMs: 1 });
  deliver(calls, { sentMs: 200, transitMs: 900 });
  assert.throws(
    () => deliver(calls, { sentMs: 300, transitMs: 1_100 }),
    TOO_LATE,
  );
  assert.throws(
    () => deliver(calls, { sentMs: 400, transitMs: 1_010 }),
    TOO_LATE,
  );
  deliver(calls, { sentMs: 2_000, transitMs: 2 });
});

Deno.test("LateCallDetector does not mistake clock drift for a late call", () => {
  const calls = new LateCallDetector();
  for (let hour = 0; hour < 100; hour++) {
    const sentMs = hour * HOUR_MS;
    deliver(calls, {
      sentMs,
      transitMs: 1,
      timeoutMs: 50,
      driftMs: hour * 360,
    });
    deliver(calls, {
      sentMs,
      transitMs: 1,
      timeoutMs: 50,
      driftMs: hour * 360,
    });
  }
});

Deno.test("LateCallDetector recovers after the sender's machine was suspended", () => {
  const calls = new LateCallDetector();
  deliver(calls, { sentMs: 0, transitMs: 1 });
  const driftMs = 30_000;
  assert.throws(
    () => deliver(calls, { sentMs: 10, transitMs: 1, driftMs }),
    TOO_LATE,
  );
  const later = { sentMs: 2_020, transitMs: 1, driftMs };
  deliver(calls, later);
  deliver(calls, { ...later, sentMs: 2_030 });
});

Deno.test("LateCallDetector tracks each connection separately, and ignores clients and malformed deadlines", () => {
  const calls = new LateCallDetector();
  deliver(calls, { sentMs: 0, transitMs: 1 });
  deliver(calls, { sentMs: 0, transitMs: 5_000, peer: { ...PEER } });
  deliver(calls, { sentMs: 0, transitMs: 1, peer: CLIENT });
  deliver(calls, { sentMs: 0, transitMs: 5_000, peer: CLIENT });
  const malformed = { peer: PEER, deadlineMs: 1, header: () => "x" };
  calls.check(malformed as unknown as InterceptedCall, 2);
});

Deno.test("withClockProbe() lets the leader detect that the first call on a connection is late", async () => {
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
    mapError: tryToStatusError,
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
  assert.equal(doneCount, 1, "Only the timely call may run");
});
