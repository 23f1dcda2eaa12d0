/** Tests the per-subject limits, mostly with a real agent and client. */
import assert from "node:assert/strict";
import { fromBinary } from "@bufbuild/protobuf";
import { anyUnpack } from "@bufbuild/protobuf/wkt";
import { ProglogError } from "../../../../core/errors.ts";
import type { ServerCall } from "../../../../net/protocol/grpc/types.ts";
import { toStatusError } from "../../../../net/rpc/error_status.ts";
import { RetryInfoSchema } from "../../../../net/rpc/gen/google/rpc/error_details_pb.ts";
import { StatusSchema } from "../../../../net/rpc/gen/google/rpc/status_pb.ts";
import {
  DEFAULT_SUBJECT,
  type LimitedResource,
} from "../../../../net/service/limits/limit_rules.ts";
import { SubjectLimits } from "../../../../net/service/limits/subject_limits.ts";
import {
  agentOptions,
  type RunningAgent,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { CLIENT } from "../../../support/memory_cluster.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

async function withLimit(
  [resource, max]: [resource: LimitedResource, max: number],
  test: (running: RunningAgent) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_limits_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    const limits = [{ subject: DEFAULT_SUBJECT, resource, max }];
    await withAgent({ ...options, limits }, test);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function measureSeconds(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1_000;
}

Deno.test("requests over the rate limit are delayed, and the client retries rejected ones", async () => {
  await withLimit(["requests", 100], async ({ client, agent }) => {
    const producing = client();
    // Concurrent calls of `produce` would share a request.
    const appends = [{ log: "default", records: "x" }];
    const all = (count: number) =>
      Promise.all(
        Array.from({ length: count }, () => producing.transact({ appends })),
      );
    // The first 100 run at once, the next 100 wait on the agent, and the rest
    // are rejected and retried.
    assert.ok(await measureSeconds(() => all(220)) > 1);
    const [log] = (await producing.status()).logs;
    assert.equal(log?.nextOffset, 220n);
    agent.reload({ logLevel: "info", limits: [] });
    await all(220);
  });
});

Deno.test("streams over the byte limit are throttled, not rejected", async () => {
  await withLimit(["bytes", 200_000], async ({ client }) => {
    const producer = client().producer();
    const batch = "x".repeat(20_000);
    const sendAll = () =>
      Promise.all(Array.from({ length: 20 }, () => producer.send(batch)));
    assert.ok(await measureSeconds(sendAll) > 0.7);
    await producer.close();
    const readAll = () =>
      Array.fromAsync(
        client().consume({ start: "earliest", batchBytesMax: 20_000 }),
      );
    assert.ok(await measureSeconds(readAll) > 0.7);
  });
});

Deno.test("a request does not wait behind the throttled streams of its subject", () => {
  const time = new VirtualTime();
  const rules = [{
    subject: DEFAULT_SUBJECT,
    resource: "bytes",
    max: 1_000,
  }] as const;
  const limits = new SubjectLimits({ clock: time, scheduler: time, rules });
  const call = { peer: CLIENT } as ServerCall;
  const account = limits.getAccount(call);
  assert.ok(account !== undefined);
  limits.throttle(account, 100_000);
  assert.notEqual(limits.throttle(account, 100), undefined);
  for (let n = 0; n < 3; n++) {
    assert.equal(limits.admit(account, call, 100), undefined);
  }
});

Deno.test("a throttled stream that is cancelled leaves no timer behind", async () => {
  await withLimit(
    ["bytes", Number.MAX_SAFE_INTEGER],
    async ({ client, agent }) => {
      for (let n = 0; n < 3; n++) await client().produce("x".repeat(900_000));
      const limits = [{
        subject: DEFAULT_SUBJECT,
        resource: "bytes",
        max: 1_000,
      }] as const;
      agent.reload({ logLevel: "info", limits });
      // The third record is due in 15 minutes. The op sanitizer finds the timer.
      const reader = client().consume({ start: "earliest", batchBytesMax: 1 });
      for (let n = 0; n < 2; n++) {
        assert.equal((await reader.next()).done, false);
      }
      await reader.return();
    },
  );
});

Deno.test("waitForByteQuota() returns when the stream is cancelled", async () => {
  const time = new VirtualTime();
  const rules = [{
    subject: DEFAULT_SUBJECT,
    resource: "bytes",
    max: 1_000,
  }] as const;
  const limits = new SubjectLimits({ clock: time, scheduler: time, rules });
  const cancellation = new AbortController();
  const call = { peer: CLIENT, signal: cancellation.signal } as ServerCall;
  const account = limits.getAccount(call);
  assert.ok(account !== undefined);
  limits.throttle(account, 100_000);
  const backlog = limits.waitForByteQuota(account, call);
  assert.equal(time.timerCount, 1);
  cancellation.abort();
  await backlog;
  assert.equal(time.timerCount, 0);
  await limits.waitForByteQuota(account, call);
});

Deno.test("a connection over the limit is rejected until an earlier one closes", async () => {
  await withLimit(["connections", 2], async ({ client }) => {
    const [first, second, third] = [client(), client(), client()];
    await first.produce("a");
    await second.produce("b");
    const late = third.produce("c");
    await Promise.all(["d", "e", "f"].map((value) => second.produce(value)));
    await second.close();
    assert.equal((await late).offset, 5);
  });
});

Deno.test("an overload is RESOURCE_EXHAUSTED with google.rpc.RetryInfo", () => {
  const details = { retry_after_ms: 1_250 };
  const error = new ProglogError("overloaded", "Too much", { details });
  const status = toStatusError(error);
  assert.equal(status.code, 8);
  const { details: sent } = fromBinary(
    StatusSchema,
    status.details ?? new Uint8Array(0),
  );
  const info = sent.map((any) => anyUnpack(any, RetryInfoSchema)).find(Boolean);
  assert.equal(info?.retryDelay?.seconds, 1n);
  assert.equal(info?.retryDelay?.nanos, 250_000_000);
});

Deno.test("connections with a token and with a certificate share their subject's limit", () => {
  const time = new VirtualTime();
  const rules = [{
    subject: "alice",
    resource: "connections",
    max: 2,
  }] as const;
  const limits = new SubjectLimits({ clock: time, scheduler: time, rules });
  const connect = (subject?: string) => {
    const peer = { ...CLIENT, subject };
    const request = () => {
      const caller = subject
        ? peer
        : { ...peer, subject: "alice", connectionPeer: peer };
      const call = { peer: caller } as ServerCall;
      limits.admit(limits.getAccount(call)!, call, 0);
    };
    return { request, close: limits.registerConnection(peer) };
  };
  const [certified, first, second] = [connect("alice"), connect(), connect()];
  first.request();
  assert.throws(second.request, {
    code: "overloaded",
    message: /alice .* 2 connections/,
  });
  certified.request();
  first.request();
  first.close();
  second.request();
});
