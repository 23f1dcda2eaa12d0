/** Tests which batches a `TopicProducer` combines, and how it reports their rejection. */
import assert from "node:assert/strict";
import { outcomeOf, ProglogError } from "../../../core/errors.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { TopicProducer } from "../../../net/client/topic_producer.ts";

/** Sends one record for each key. `respond` receives which records of a request have one. */
async function send(keys, respond) {
  const requests = [];
  const write = async (records) => {
    const hasKeys = [];
    for (const cursor = new RecordCursor(records); cursor.next();) {
      hasKeys.push(cursor.hasKey);
    }
    requests.push(hasKeys.length);
    await respond(hasKeys);
    return { offsets: [] };
  };
  const producer = new TopicProducer({ writer: { write } });
  const codes = await Promise.all(
    keys.map((key) =>
      producer.send({ key, value: "v" })
        .then(() => "ok", (error) => `${error.code} ${outcomeOf(error)}`)
    ),
  );
  return { codes, requests };
}

function rejectRetry(code) {
  throw new ProglogError(code, "Rejected", { outcome: "unknown" });
}

Deno.test("TopicProducer appends the batches before one without a key after an unknown outcome", async () => {
  const { codes } = await send(
    ["a", "b", "c", undefined],
    (hasKeys) => hasKeys.includes(false) && rejectRetry("invalid_argument"),
  );
  assert.deepEqual(codes, ["ok", "ok", "ok", "invalid_argument unknown"]);
});

Deno.test("TopicProducer returns a retryable error if a rejection cannot be attributed", async () => {
  const { codes } = await send(
    ["a", "b", "c"],
    ({ length }) => length > 1 && rejectRetry("too_large"),
  );
  assert.deepEqual(codes, ["ok", "unavailable unknown", "unavailable unknown"]);
});

Deno.test("TopicProducer mixes batches with and without keys once the topic has accepted both", async () => {
  const keys = Array.from({ length: 50 }, (_, n) => n % 2 ? undefined : "k");
  const { requests } = await send(keys, () => undefined);
  assert.deepEqual(requests, [1, 1, 48]);
});
