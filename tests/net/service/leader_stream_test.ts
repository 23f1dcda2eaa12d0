import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { Metadata } from "../../../net/protocol/grpc/metadata.ts";
import { Forwarder, type LeaderWork } from "../../../net/service/forward.ts";
import { LeaderStream } from "../../../net/service/produce.ts";
import { CLIENT } from "../../support/memory_cluster.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { SeededRandom } from "../../sim/world/random.ts";

const ANSWER = Uint8Array.of(7);
const REFUSAL = new ProglogError("too_large", "refusal");

/** On the node that leads. */
function leaderStream(sent: Uint8Array[] = []): LeaderStream {
  const time = new VirtualTime();
  const forwarder = new Forwarder({
    leaders: { leader: () => ({ kind: "here" }) },
    dial: () => Promise.reject(new Error("There is no other node")),
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
  });
  const call = {
    peer: CLIENT,
    metadata: new Metadata(),
    deadlineMs: undefined,
    signal: new AbortController().signal,
  };
  const sink = {
    send: (answer: Uint8Array) => sent.push(answer) > 0,
    sendAll: (answers: readonly Uint8Array[]) => sent.push(...answers) > 0,
    drained: () => Promise.resolve(),
  };
  return new LeaderStream(forwarder, { path: "/", call }, {
    sink,
    bytesMax: 10_000,
  });
}

function work(answer: Promise<Uint8Array>): LeaderWork {
  return {
    log: "default",
    message: ANSWER,
    isRepeatable: "yes",
    doHere: () => answer,
  };
}

Deno.test("room() waits for answers to tiny requests, too", async () => {
  const stream = leaderStream();
  const answer = Promise.withResolvers<Uint8Array>();
  for (let n = 0; n < 100; n++) stream.add(work(answer.promise), 2);
  let hasRoom = false;
  const room = stream.room().then(() => {
    hasRoom = true;
  });
  for (let n = 0; n < 10; n++) await Promise.resolve();
  assert.equal(hasRoom, false);
  answer.resolve(ANSWER);
  await room;
});

Deno.test("a failure ends the stream in its turn, and names its request", async () => {
  const sent: Uint8Array[] = [];
  const stream = leaderStream(sent);
  const first = Promise.withResolvers<Uint8Array>();
  stream.add(work(first.promise), 1);
  stream.refuse(REFUSAL);
  const room = stream.room().then(
    () => assert.fail("there is room"),
    (error) => error,
  );
  let ended: unknown;
  stream.failed.catch((error) => ended = error);
  for (let n = 0; n < 10; n++) await Promise.resolve();
  assert.equal(ended, undefined);
  first.resolve(ANSWER);
  assert.equal((await room).details.request, 2);
  assert.equal(ended, await room);
  assert.deepEqual(sent, [ANSWER]);
});

Deno.test("a failure behind several requests of one answer counts them all", async () => {
  const stream = leaderStream();
  const three = { size: 3, answers: () => [ANSWER, ANSWER, ANSWER] };
  stream.add(work(Promise.resolve(ANSWER)), 3, three);
  stream.refuse(REFUSAL);
  await assert.rejects(stream.failed, { details: { request: 4 } });
});
