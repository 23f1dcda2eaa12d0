/** Tests the events that end the wait of a fetch, and those that end its subscriptions. */
import assert from "node:assert/strict";
import { CommitWatchers } from "../../../../../core/replica/reads/commit_watchers.ts";
import { FetchWaiter } from "../../../../../net/service/kafka/partitions/fetch_waiter.ts";
import { settle, VirtualTime } from "../../../../support/virtual_time.ts";

/** Returns a waiter that has completed a wait for log 1. */
function createFixture() {
  const watchers = new CommitWatchers();
  const logs = { nameChangeCount: 0, nextId: 9 };
  const [connection, term] = [new AbortController(), new AbortController()];
  const time = new VirtualTime();
  let watchCount = 0;
  const watchCommits = (logIds, listener) => {
    watchCount += 1;
    return watchers.watch(logIds, listener);
  };
  const waiter = new FetchWaiter({
    replica: { logs, watchCommits },
    scheduler: time,
  });
  const wait = (events = {}) =>
    waiter.wait({
      logIds: [1],
      signal: connection.signal,
      term: term.signal,
      loads: [],
      delayMs: 500,
      ...events,
    });
  const commit = (...logIds: number[]) =>
    watchers.notify(new Set(logIds), logs);
  commit();
  wait();
  commit(1);
  const getWatchCount = () => watchCount;
  return {
    watchers,
    logs,
    connection,
    term,
    time,
    waiter,
    wait,
    commit,
    getWatchCount,
  };
}

const ENDING_EVENTS = {
  "a commit": ({ commit }) => commit(1),
  "a rename": ({ logs, commit }) => {
    logs.nameChangeCount += 1;
    commit();
  },
  "the end of the connection": ({ connection }) => connection.abort(),
  "the end of the term": ({ term }) => term.abort(),
};

for (const [event, cause] of Object.entries(ENDING_EVENTS)) {
  Deno.test(`FetchWaiter reuses its subscriptions, and wakes at ${event}`, async () => {
    const fixture = createFixture();
    const waiting = fixture.wait();
    fixture.commit(2);
    assert.ok(fixture.waiter.isWaiting);
    cause(fixture);
    await waiting;
    assert.equal(fixture.getWatchCount(), 1);
  });

  Deno.test(`FetchWaiter unsubscribes at ${event} between two waits`, () => {
    const fixture = createFixture();
    cause(fixture);
    assert.ok(fixture.watchers.isEmpty);
  });
}

Deno.test("FetchWaiter follows a change of its logs or its term", () => {
  const { waiter, wait, commit } = createFixture();
  wait({ logIds: [2] });
  commit(1);
  assert.ok(waiter.isWaiting);
  commit(2);
  assert.ok(!waiter.isWaiting);
  const term = new AbortController();
  wait({ logIds: [2], term: term.signal });
  term.abort();
  assert.ok(!waiter.isWaiting);
});

Deno.test("FetchWaiter ignores the timer and the loads of an earlier wait", async () => {
  const { waiter, wait, commit, time } = createFixture();
  const load = Promise.withResolvers<void>();
  wait({ loads: [load.promise] });
  commit(1);
  wait({ delayMs: 2_000 });
  load.resolve();
  await settle();
  await time.run(1_000);
  assert.ok(waiter.isWaiting);
  await time.run(1_000);
  assert.ok(!waiter.isWaiting);
});
