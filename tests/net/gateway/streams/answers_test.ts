/**
 * Tests how a read of a resumable answer handles a silent writer, in virtual
 * time.
 */
import assert from "node:assert/strict";
import { ProglogError } from "../../../../core/errors.ts";
import { serveAnswer } from "../../../../net/gateway/streams/answers.ts";
import {
  decideAppend,
  INITIAL_STATE,
} from "../../../../net/service/streams/append_state.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

/** Returns an open answer with a writer timeout of 30 s, in a simulated store. */
function setUp({ silentMs = 0 } = {}) {
  const time = new VirtualTime();
  const stream = {
    id: "1",
    isStream: true,
    generation: "g",
    owner: { generation: "g", timeoutMs: 30_000 },
    lowestOffset: 0,
    stableOffset: 0,
    get endOffset() {
      return this.stableOffset;
    },
    isClosed: false,
    lastWriteMs: time.wallMs() - silentMs,
  };
  let wake = () => {};
  const store = {
    find: () => Promise.resolve({ ...stream }),
    exists: () => Promise.resolve(true),
    read: (_name, { from }) =>
      Promise.resolve({ messages: [new Uint8Array(0)], nextOffset: from + 1 }),
    waitForChange: (_name, _offset, signal) =>
      new Promise((resolve) =>
        signal.addEventListener("abort", wake = resolve)
      ),
    append(_name, append) {
      const decision = decideAppend(INITIAL_STATE, {
        ...append,
        messageCount: 0,
      }, stream.stableOffset);
      if (decision.result === "accepted") {
        Object.assign(stream, {
          isClosed: true,
          outcome: decision.state.outcome,
        });
      }
      return Promise.resolve(decision);
    },
  };
  /** Sends one read at the end of the answer, and returns its status. */
  async function read() {
    let status;
    const response = {
      isClosed: false,
      signal: new AbortController().signal,
      start: (_, headers) => status = new Map(headers).get("answer-status"),
      write() {},
      end() {},
    };
    const head = {
      method: "GET",
      query: `offset=${stream.stableOffset}`,
      headers: [],
    };
    const request = {
      store,
      name: "a",
      head,
      body: new Uint8Array(0),
      response,
    };
    await time.settled(serveAnswer(request, { clock: time, scheduler: time }));
    return status;
  }
  return { time, stream, store, read, wake: () => wake() };
}

Deno.test("a reader ends the answer of a dead writer after the writer's timeout", async () => {
  const { time, stream, read } = setUp();
  while (await read() === "streaming");
  assert.equal(time.monotonicMs(), 30_000);
  assert.match(stream.outcome.message, /its writer sent nothing for 30000 ms/);
});

Deno.test("a writer that returns within the grace period after an outage keeps its answer", async () => {
  const { time, stream, read, wake } = setUp({ silentMs: 3_600_000 });
  time.after(9_000, () => {
    stream.stableOffset += 1;
    wake();
  });
  assert.equal(await read(), "streaming");
  assert.equal(stream.isClosed, false);
});

Deno.test("a write that arrives as the grace period ends wins over the timeout", async () => {
  const { time, stream, read } = setUp({ silentMs: 25_000 });
  time.after(10_000, () => stream.stableOffset += 1);
  assert.equal(await read(), "streaming");
  assert.equal(stream.isClosed, false);
});

Deno.test("the grace period does not count on a node that loses its leader", async () => {
  const { time, stream, read, wake } = setUp({ silentMs: 25_000 });
  time.after(9_000, wake);
  assert.equal(await read(), "streaming");
  assert.equal(stream.isClosed, false);
});

Deno.test("a reader that may not write also learns of a dead writer", async () => {
  const { store, read } = setUp({ silentMs: 25_000 });
  store.append = () =>
    Promise.reject(new ProglogError("permission_denied", "read only"));
  assert.equal(await read(), "error");
});

Deno.test("a reader that may not write does not report a writer that returns at the last moment", async () => {
  const { stream, store, read } = setUp({ silentMs: 25_000 });
  store.append = () => {
    stream.stableOffset += 1;
    return Promise.reject(new ProglogError("permission_denied", "read only"));
  };
  assert.equal(await read(), "streaming");
});

Deno.test("a read is rejected if the answer is replaced while its outcome is looked up", async () => {
  const { stream, store, read } = setUp();
  Object.assign(stream, { isClosed: true, outcome: { status: "done" } });
  assert.equal(await read(), "done");
  store.exists = () => Promise.resolve(false);
  await assert.rejects(read(), { status: 404 });
});
