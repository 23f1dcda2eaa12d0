/** Tests how the cluster's quotas and the rules of --limit become accounts. */
import assert from "node:assert/strict";
import { AccessState } from "../../../../core/cluster/access/access_state.ts";
import {
  findLimit,
  type LimitRule,
} from "../../../../net/service/limits/limit_rules.ts";
import { SubjectLimits } from "../../../../net/service/limits/subject_limits.ts";
import {
  ThrottledSink,
  throttleRequests,
} from "../../../../net/service/limits/throttle.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

const toCall = (
  subject: string,
) => ({
  peer: { subject, role: "client", address: "" },
  signal: new AbortController().signal,
} as const);
const ALICE = toCall("alice");

function setUp(rules: LimitRule[] = []) {
  const [time, quotas] = [new VirtualTime(), new AccessState()];
  const limits = new SubjectLimits({
    clock: time,
    scheduler: time,
    rules,
    getQuotas: () => quotas,
  });
  /** Sets a quota, or removes it if `max` is 0. */
  const set = (subject: string, resource: string, max: number) =>
    quotas.change([{
      operation: max ? "put" : "remove",
      entry: { kind: "quota", subject, resource, max },
    }]);
  return { time, quotas, limits, set };
}

Deno.test("findLimit() prefers a subject's limit to the default, and then a quota to --limit", () => {
  const { quotas, set } = setUp();
  const rules: LimitRule[] = [
    { subject: "*", resource: "logs", max: 1 },
    { subject: "alice", resource: "logs", max: 2 },
  ];
  const find = () =>
    ["alice", "bob"].map((name) => findLimit({ rules, quotas }, name, "logs"));
  assert.deepEqual(find(), [2, 1]);
  set("*", "logs", 3);
  assert.deepEqual(find(), [2, 3]);
  set("alice", "logs", 4);
  assert.deepEqual(find(), [4, 3]);
  set("bob", "logs", 5);
  set("bob", "logs", 0);
  assert.deepEqual(find(), [4, 3]);
});

Deno.test("a write counts against its direction and the shared rate, also after an unrelated change", () => {
  const { limits, set } = setUp([{
    subject: "*",
    resource: "bytes",
    max: 1_000,
  }]);
  set("alice", "produce-bytes", 100);
  limits.prepay(ALICE.peer, 3_000);
  set("bob", "requests", 1);
  assert.equal(limits.getThrottleMs(ALICE.peer, "bytes"), 29_000);
  assert.equal(limits.scheduleRead(ALICE.peer)?.getRemainingMs(), 2_000);
});

Deno.test("a quota reaches open streams, and its removal releases them", async () => {
  const { time, limits, set } = setUp();
  const size = () => 1_000;
  const sink = new ThrottledSink(
    {
      send: () => true,
      hasCapacity: () => true,
      drained: () => Promise.resolve(),
    },
    { limits, call: ALICE, direction: "consume" },
    size,
  );
  const requests = throttleRequests(ReadableStream.from([1, 2, 3]), {
    limits,
    call: ALICE,
    direction: "produce",
  }, size)[Symbol.asyncIterator]();
  await requests.next();
  set("alice", "produce-bytes", 1);
  assert.deepEqual([sink.send(1), sink.send(2)], [true, true]);
  set("alice", "consume-bytes", 1);
  assert.deepEqual([sink.send(3), sink.send(4)], [true, false]);
  await requests.next();
  let releasedCount = 0;
  for (const wait of [requests.next(), sink.drained()]) {
    wait.then(() => releasedCount++);
  }
  await time.run(5_000);
  assert.equal(releasedCount, 0);
  set("alice", "produce-bytes", 0);
  set("alice", "consume-bytes", 0);
  await time.run(1_001);
  assert.equal(releasedCount, 2);
});

Deno.test("12,000 throttled subjects need bounded work and metric labels", () => {
  const { limits, quotas } = setUp();
  const subjects = Array.from({ length: 12_000 }, (_, n) => `user${n}`);
  for (let start = 0; start < subjects.length; start += 1_000) {
    quotas.change(
      subjects.slice(start, start + 1_000).map((subject) => ({
        operation: "put",
        entry: { kind: "quota", subject, resource: "bytes", max: 1 },
      })),
    );
  }
  const startMs = threadCpuMs();
  for (const subject of subjects) limits.prepay({ ...ALICE.peer, subject }, 11);
  assert.ok(threadCpuMs() - startMs < 3_000);
  assert.equal(limits.getThrottleMs(toCall("user0").peer, "bytes"), 10_000);
  assert.equal(limits.counts.size, 101);
});
