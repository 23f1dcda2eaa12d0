/** How many streams a node has open, of one subject and of all. */
import assert from "node:assert/strict";
import { STREAMS_MAX, STREAMS_PER_SUBJECT_MAX } from "../../../core/limits.ts";
import { StatusError } from "../../../net/protocol/grpc/status.ts";
import type {
  MethodHandler,
  ServerCall,
  ThrottledSink,
} from "../../../net/protocol/grpc/types.ts";
import { fromStatusError } from "../../../net/rpc/error_status.ts";
import { OpenStreams } from "../../../net/service/limits/open_streams.ts";
import { CLIENT } from "../../support/memory_cluster.ts";

const PATH = "/log.v1.Log/ConsumeStream";

/** Streams that end when they are told to; `open` gives how to tell one. */
function readers() {
  const ends = new Map<ServerCall, () => void>();
  const method: MethodHandler = {
    kind: "server_stream",
    handle: (_request, _sink, call) =>
      new Promise<void>((resolve) => ends.set(call, resolve)),
  };
  const counted = new OpenStreams(() => undefined).counted(
    new Map([[PATH, method]]),
  ).get(PATH);
  assert.ok(counted?.kind === "server_stream");
  return (subject: string, streamSlots?: number) => {
    const peer = { ...CLIENT, subject };
    const call = { peer, streamSlots } as ServerCall;
    const over = counted.handle(new Uint8Array(0), {} as ThrottledSink, call);
    return { over, end: () => ends.get(call)?.() };
  };
}

function overLimit(limit: number) {
  return (error: unknown) => {
    assert.ok(error instanceof StatusError);
    const { code, message, details, outcome } = fromStatusError(error);
    assert.deepEqual([code, outcome], ["overloaded", "not_done"]);
    assert.equal(details["retry_after_ms"], "1000");
    assert.match(message, new RegExp(`may have ${limit}\\b`));
    return true;
  };
}

Deno.test("a subject has its places and no more, and others have theirs", async () => {
  const open = readers();
  const all = Array.from({ length: STREAMS_PER_SUBJECT_MAX }, () => open("a"));
  await assert.rejects(open("a").over, overLimit(STREAMS_PER_SUBJECT_MAX));
  const left = STREAMS_MAX - STREAMS_PER_SUBJECT_MAX;
  all.push(...Array.from({ length: left }, () => open("b")));
  await assert.rejects(open("c").over, overLimit(STREAMS_MAX));
  all[0]?.end();
  await all[0]?.over;
  all.push(open("a"));
  for (const { end } of all) end();
  await Promise.all(all.map(({ over }) => over));
});

Deno.test("a stream that takes more memory takes more places", async () => {
  const open = readers();
  const large = open("a", STREAMS_PER_SUBJECT_MAX);
  await assert.rejects(open("a").over, overLimit(STREAMS_PER_SUBJECT_MAX));
  large.end();
  await large.over;
  const small = open("a");
  small.end();
  await small.over;
});
