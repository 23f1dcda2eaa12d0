/** Tests what the live readers of a stream receive, and the work that they share. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { createRandom } from "../../../../net/os/random.ts";
import { formatOffset } from "../../../../net/gateway/streams/headers.ts";
import { streamsRouter } from "../../../../net/gateway/streams/service_router.ts";
import { CallCounts } from "../../../../net/protocol/grpc/call_times.ts";
import { serviceHooks } from "../../../../net/gateway/grpc/server_hooks.ts";
import { LiveReaders } from "../../../../net/service/limits/live_readers.ts";
import { SubjectLimits } from "../../../../net/service/limits/subject_limits.ts";
import { fakeGroup } from "../../../support/fake_cluster.ts";
import { CLIENT } from "../../../support/memory_cluster.ts";
import { fc } from "../../../support/property.ts";
import {
  createTestNode,
  createTestService,
} from "../../../support/test_service.ts";
import { settle, VirtualTime } from "../../../support/virtual_time.ts";

const encode = (text) => new TextEncoder().encode(text);

/** A log in memory that counts its reads. */
function createLog() {
  const records = [];
  const waiters = new Set<() => void>();
  const log = {
    id: 1,
    lowestOffset: 0,
    readCount: 0,
    get endOffset() {
      return records.length;
    },
    get stableOffset() {
      return records.length;
    },
    readBarrier: () => Promise.resolve(),
    whenReadable: (from, signal) =>
      new Promise<void>((resolve) => {
        if (from < records.length || signal.aborted) return resolve();
        waiters.add(resolve);
        signal.onabort = () => resolve();
      }),
    read({ offset, endOffset, bytesMax }) {
      log.readCount += 1;
      const part = records.slice(offset, bytesMax > 1 ? endOffset : offset + 1);
      const buffer = encodeRecords(part);
      return {
        baseOffset: offset,
        count: part.length,
        buffer,
        recordsStart: 0,
      };
    },
    wake() {
      for (const wake of waiters) wake();
      waiters.clear();
    },
    append(value, ...headers) {
      records.push({
        value: typeof value === "string" ? encode(value) : value,
        headers,
      });
      log.wake();
    },
    close() {
      const value = encode(JSON.stringify({ closed: records.length }));
      log.append("", { name: "durable-stream", value });
    },
  };
  return log;
}

/** A response that parses the events written to it, as a client does. */
function createReader() {
  const controller = new AbortController();
  let drained;
  const reader = {
    status: 0,
    headers: new Map(),
    text: "",
    control: { streamNextOffset: "-1" },
    dataEvents: new Array<Uint8Array>(),
    isEnded: false,
    isClosed: false,
    isStarted: false,
    signal: controller.signal,
    start(status, headers) {
      Object.assign(reader, {
        status,
        headers: new Map(headers),
        isStarted: true,
      });
    },
    write(bytes) {
      const body = new TextDecoder().decode(bytes);
      const [event, ...lines] = body.slice(0, -2).split("\n");
      const data = lines.map((line) => line.replace(/^data: ?/, "")).join("\n");
      if (event === "event: control") reader.control = JSON.parse(data);
      else reader.text += event === "event: data" ? data : body;
      if (event === "event: data") reader.dataEvents.push(bytes);
      return drained === undefined;
    },
    hasCapacity: () => drained === undefined,
    drained: () => drained?.promise ?? Promise.resolve(),
    end() {},
    stall: () => void (drained ??= Promise.withResolvers()),
    resume() {
      drained?.resolve();
      drained = undefined;
    },
    disconnect() {
      reader.isClosed = true;
      controller.abort();
    },
  };
  return reader;
}

/** Returns a node with one text stream, "a". */
function createNode(
  { perNode = 1_000, perSubject = 1_000, slowBytesMax = Infinity } = {},
) {
  const time = new VirtualTime();
  const timers = { clock: time, scheduler: time };
  const log = createLog();
  const denied = new Set();
  const guard = {
    get generation() {
      return denied.size;
    },
    authorize({ subject }) {
      if (denied.has(subject)) {
        throw new ProglogError("permission_denied", "Denied");
      }
    },
  };
  const names = { id: 1, nameChangeCount: 0, findId: () => names.id, get() {} };
  const replica = {
    ...fakeGroup(),
    logs: names as never,
    get catalogGeneration() {
      return names.nameChangeCount;
    },
  };
  const node = {
    ...createTestNode("a", {
      ...timers,
      guard,
      replica,
      log: () => log as never,
    }),
  };
  const service = createTestService(node, {
    ...timers,
    liveReaders: new LiveReaders(
      new TimeSlicer({ clock: time, scheduler: time }),
      { perNode, perSubject },
    ),
    limits: new SubjectLimits({
      ...timers,
      rules: [{ subject: "slow", resource: "bytes", max: slowBytesMax }],
    }),
  });
  const settings = { labels: { "stream.type": "text/plain" } };
  Object.assign(service.logs, {
    describe: () =>
      Promise.resolve({
        ...log,
        nextOffset: log.endOffset,
        name: "a",
        settings,
      }),
  });
  const method = { counts: new CallCounts(time) };
  const router = streamsRouter({
    random: createRandom(),
    ...serviceHooks(service),
    ...timers,
    service,
    methods: () => ({ get: () => method }) as never,
    messageSizeMaxBytes: 1_000,
  });
  const open = ({ subject = "root", offset = "-1", live = "sse" } = {}) => {
    const reader = createReader();
    router({
      method: "GET",
      path: "/v1/stream/a",
      query: `offset=${offset}&live=${live}`,
      headers: [],
      peer: { ...CLIENT, subject },
    }).handle(new Uint8Array(0), reader as never).then(() =>
      reader.isEnded = true
    );
    return reader;
  };
  return { time, log, denied, names, node, service, open };
}

Deno.test("1,000 readers share one read and one encoding, and are served over several turns", async () => {
  const { time, log, service, open } = createNode();
  const readers = Array.from({ length: 1_000 }, () => open());
  await settle();
  assert.equal(readers.filter(({ status }) => status === 200).length, 32);
  await time.until(() => readers.every(({ status }) => status === 200));
  log.append("x");
  await settle();
  assert.ok(readers.filter(({ text }) => text === "x").length <= 256);
  await time.until(() => readers.every(({ text }) => text === "x"));
  assert.equal(log.readCount, 1);
  assert.equal(
    new Set(readers.flatMap(({ dataEvents }) => dataEvents)).size,
    1,
  );
  time.advance(50_000);
  await time.until(() => readers.every(({ isEnded }) => isEnded));
  assert.deepEqual([service.liveReaders.count(), time.timerCount], [0, 0]);
});

Deno.test("readers that join, stall and leave at any time receive the text that was written", async () => {
  const piece = fc.constantFrom(
    "5",
    " ",
    "é",
    "€",
    "😀",
    "\ufeff",
    "\n",
    "\r",
    "\r\n",
  );
  const step = fc.tuple(
    fc.constantFrom("append", "append", "join", "stall", "resume", "reconnect"),
    fc.nat(3),
    fc.boolean(),
  );
  await fc.assert(
    fc.property(
      fc.array(piece, { minLength: 10, maxLength: 30 }),
      fc.array(step, { minLength: 10, maxLength: 40 }),
      async (pieces, steps) => {
        const { time, log, open } = createNode();
        const text = `a${pieces.join("")}`;
        let rest = encode(text);
        const readers = [open(), open()];
        for (const [action, n, settles] of steps) {
          const reader = readers[n % readers.length];
          if (action === "append") {
            log.append(rest.slice(0, n + 1));
            rest = rest.slice(n + 1);
          } else if (action === "join") readers.push(open());
          else if (action === "reconnect") {
            reader.resume();
            reader.disconnect();
            const next = open({ offset: reader.control.streamNextOffset });
            next.text = reader.text;
            next.control = reader.control;
            readers[n % readers.length] = next;
          } else reader[action]();
          if (settles) await settle();
        }
        log.append(rest);
        log.close();
        for (const reader of readers) reader.resume();
        await time.until(() => readers.every(({ isEnded }) => isEnded));
        for (const reader of readers) {
          assert.equal(reader.text, text.replace(/\r\n?/g, "\n"));
          assert.deepEqual(reader.control, {
            streamNextOffset: formatOffset(log.stableOffset - 1),
            streamClosed: true,
            upToDate: true,
          });
        }
      },
    ),
    { numRuns: 60 },
  );
});

Deno.test("a stalled reader gets nothing and delays nobody, and ends if a trim overtakes it", async () => {
  const { time, log, open } = createNode();
  const [slow, fast] = [open(), open()];
  await settle();
  slow.stall();
  log.append("x");
  await time.until(() => fast.text === "x");
  log.lowestOffset = 1;
  slow.resume();
  await time.until(() => slow.isEnded);
  assert.deepEqual([slow.text, fast.isEnded], ["", false]);
});

for (const isIdle of [true, false]) {
  Deno.test(`the first reader of ${isIdle ? "an idle" : "a busy"} stream ends alone when it loses its permission`, async () => {
    const { time, log, denied, open } = createNode();
    const [first, second] = [open({ subject: "first" }), open()];
    await settle();
    denied.add("first");
    if (!isIdle) log.append("x");
    await time.until(() => first.isEnded, 1_500);
    log.append("y");
    await time.until(() => second.text.endsWith("y"));
    assert.equal(first.text, "");
    const again = open({ subject: "first" });
    await time.until(() => again.isEnded);
    assert.equal(again.status, 403);
  });
}

for (
  const [event, cause] of Object.entries({
    "the stream is deleted": ({ names, log }) => {
      Object.assign(names, { id: undefined, nameChangeCount: 1 });
      log.wake();
    },
    "the node is fenced": ({ node }) => {
      node.fencedError = new ProglogError("unavailable", "Fenced");
    },
    "the node loses its leader": ({ node }) => {
      const { forwarder } = node.raftGroup;
      forwarder.leaders.leader = () => undefined;
      forwarder.leaderChanged();
    },
  })
) {
  Deno.test(`idle readers end when ${event}`, async () => {
    const fixture = createNode();
    const readers = [fixture.open(), fixture.open()];
    await settle();
    assert.ok(readers.every(({ isEnded }) => !isEnded));
    cause(fixture);
    await fixture.time.until(
      () => readers.every(({ isEnded }) => isEnded),
      1_500,
    );
  });
}

Deno.test("a byte limit slows only the readers of its subject", async () => {
  const { time, log, open } = createNode({ slowBytesMax: 1_000 });
  const [slow, fast] = [open({ subject: "slow" }), open()];
  await settle();
  // The limiter delays what follows the message that it finds in debt.
  for (const text of ["x".repeat(10_000), "y", "z"]) {
    log.append(text);
    await settle();
  }
  await time.run(2_000);
  assert.deepEqual([slow.text.at(-1), fast.text.at(-1)], ["y", "z"]);
  await time.until(() => slow.text.endsWith("z"), 20_000);
});

for (const live of ["sse", "long-poll"]) {
  Deno.test(`a reader with live=${live} over a limit gets 429 with the reason`, async () => {
    const { time, log, open } = createNode({ perNode: 2, perSubject: 1 });
    const [a, secondA, b, c] = [
      open({ subject: "a", live }),
      open({ subject: "a", live }),
      open({ subject: "b", live }),
      open({ subject: "c", live }),
    ];
    await settle();
    assert.match(secondA.text, /the limit per user is 1/);
    assert.match(c.text, /the limit per node is 2/);
    for (const { status, headers } of [secondA, c]) {
      assert.deepEqual([status, headers.get("retry-after")], [429, "1"]);
    }
    a.disconnect();
    await settle();
    const later = open({ subject: "c", live });
    log.append("x");
    await time.until(() => later.text === "x" && b.text === "x");
  });
}
