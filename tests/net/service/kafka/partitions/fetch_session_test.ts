/** Tests the events after which a fetch session must examine or forget an idle partition. */
import assert from "node:assert/strict";
import { CommitWatchers } from "../../../../../core/replica/reads/commit_watchers.ts";
import { FetchSession } from "../../../../../net/service/kafka/partitions/fetch_session.ts";
import { VirtualTime } from "../../../../support/virtual_time.ts";

const LOG_ID = 7;
const READ = { topicKey: "a", partition: 0, offset: 0 };
const AT_END = {
  logId: LOG_ID,
  parts: [],
  lowestOffset: 0,
  stableOffset: 0,
  endOffset: 0,
};

/** Returns a session whose only partition is idle. */
function createIdleSession() {
  const watchers = new CommitWatchers();
  const replica = {
    logs: { nameChangeCount: 0, nextId: LOG_ID + 1 },
    watchCommits: watchers.watch.bind(watchers),
  };
  const group = {
    replica,
    plan: { generation: 0 },
    leaderTerm: { confirmed: new AbortController().signal },
    clock: new VirtualTime(),
  };
  const call = { peer: { subject: "al" } };
  const session = new FetchSession();
  const listActive = () => session.listActive(group, call);
  session.update("a", [READ]);
  assert.deepEqual(listActive(), [READ]);
  session.complete(group, [AT_END], undefined);
  assert.deepEqual(listActive(), []);
  /** Reports a commit to some logs, or to any log. */
  const commit = (logIds?: number[]) =>
    watchers.notify(logIds && new Set(logIds), replica.logs);
  return { session, group, replica, call, watchers, listActive, commit };
}

const ACTIVATING_EVENTS = {
  "a commit to its log": ({ commit }) => commit([LOG_ID]),
  "a snapshot": ({ commit }) => commit(),
  "a login as another subject": ({ call }) => call.peer.subject = "bo",
  "a change of the plan": ({ group }) => group.plan.generation += 1,
  "a new term": ({ group }) =>
    group.leaderTerm.confirmed = new AbortController().signal,
};

for (const [event, cause] of Object.entries(ACTIVATING_EVENTS)) {
  Deno.test(`FetchSession examines an idle partition after ${event}`, () => {
    const fixture = createIdleSession();
    cause(fixture);
    assert.deepEqual(fixture.listActive(), [READ]);
    assert.ok(fixture.watchers.isEmpty);
  });
}

const REMOVALS = {
  "forget()": (session: FetchSession) => session.forget("a", [0]),
  "close()": (session: FetchSession) => session.close(),
};

for (const [method, remove] of Object.entries(REMOVALS)) {
  Deno.test(`FetchSession.${method} stops watching an idle partition`, () => {
    const { session, watchers, listActive, commit } = createIdleSession();
    remove(session);
    assert.ok(watchers.isEmpty);
    commit([LOG_ID]);
    assert.deepEqual(listActive(), []);
    assert.equal(session.hasIdlePartitions, false);
  });
}
