/** Tests the limits on open streams per subject and per node. */
import assert from "node:assert/strict";
import {
  STREAMS_MAX,
  STREAMS_PER_SUBJECT_MAX,
} from "../../../../core/limits.ts";
import { OpenStreams } from "../../../../net/service/limits/open_streams.ts";
import { CLIENT } from "../../../support/memory_cluster.ts";

/** Returns a function that opens a stream, which stays open until `end` is called. */
function createOpener() {
  const streams = new OpenStreams();
  return (subject: string, streamSlots = 1) => {
    const { promise, resolve: end } = Promise.withResolvers<void>();
    const call = { peer: { ...CLIENT, subject }, streamSlots };
    return { ended: streams.run(call, () => promise), end };
  };
}

/** Returns the expected error of a stream that exceeds a limit. */
function limitError(scope: "user" | "node", limit: number) {
  return {
    code: "overloaded",
    outcome: "not_done",
    details: { retry_after_ms: 1_000 },
    message: new RegExp(`the limit per ${scope} is ${limit}\\b`),
  };
}

const SUBJECT_LIMIT = limitError("user", STREAMS_PER_SUBJECT_MAX);

Deno.test("run() enforces the limits per subject and per node, and frees the slot of an ended stream", async () => {
  const open = createOpener();
  const all = Array.from({ length: STREAMS_PER_SUBJECT_MAX }, () => open("a"));
  await assert.rejects(open("a").ended, SUBJECT_LIMIT);
  const remaining = STREAMS_MAX - STREAMS_PER_SUBJECT_MAX;
  all.push(...Array.from({ length: remaining }, () => open("b")));
  await assert.rejects(open("c").ended, limitError("node", STREAMS_MAX));
  all[0]?.end();
  await all[0]?.ended;
  all.push(open("a"));
  for (const { end } of all) end();
  await Promise.all(all.map(({ ended }) => ended));
});

Deno.test("run() takes as many slots as the call specifies", async () => {
  const open = createOpener();
  const large = open("a", STREAMS_PER_SUBJECT_MAX);
  await assert.rejects(open("a").ended, SUBJECT_LIMIT);
  large.end();
  await large.ended;
  const small = open("a");
  small.end();
  await small.ended;
});
