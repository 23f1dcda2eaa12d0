/** Tests how a client combines concurrent appends. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { AppendCombiner } from "../../../net/client/append_combiner.ts";
import { encodeBatch, encodeBatchToKeep } from "../../../net/client/records.ts";
import { decodeProduceRequest } from "../../../net/rpc/log_messages.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

const encode = (...values: string[]) => encodeBatch(values).records;

/** Returns a function that appends through failing requests, and those requests. */
function createFailing(error: ProglogError) {
  const requests = [];
  const combiner = new AppendCombiner({
    clock: { monotonicMs: () => 0 },
    timeoutMs: 1_000,
    call: (bytes) => {
      const { log, records } = decodeProduceRequest(bytes);
      requests.push([log, records]);
      return Promise.reject(error);
    },
  });
  const append = (log: string, records: Uint8Array, conditions = {}) =>
    combiner.append(log, encodeBatchToKeep({ records }), conditions)
      .catch((error) => error);
  return { append, requests };
}

Deno.test("AppendCombiner keeps the order, and combines only what fits and is unconditional", async () => {
  const error = new ProglogError("outcome_unknown", "Lost");
  const { append, requests } = createFailing(error);
  const half = "x".repeat(512 * 1024);
  const reused = encode("2");
  const truncated = encode("truncated").subarray(0, -1);
  const results = [
    append("a", encode("1")),
    append("a", reused),
    append("b", encode("3")),
    append("a", encode("4", "5")),
    append("a", encode("6"), { expectNextOffset: 4 }),
    append("a", encode(half)),
    append("a", encode(half)),
    append("a", encode("7")),
    append("b", truncated),
  ];
  reused.fill(0);
  const reasons = await Promise.all(results);
  assert.equal(reasons.pop().code, "invalid_argument");
  assert.deepEqual(reasons, Array(8).fill(error));
  // Nothing is sent again after an unknown outcome.
  assert.deepEqual(requests, [
    ["a", encode("1", "2", "4", "5")],
    ["b", encode("3")],
    ["a", encode("6")],
    ["a", encode(half)],
    ["a", encode(half, "7")],
  ]);
});

Deno.test("AppendCombiner treats both names of the default log as one", async () => {
  const { append, requests } = createFailing(
    new ProglogError("outcome_unknown", "Lost"),
  );
  await Promise.all([append("", encode("1")), append("default", encode("2"))]);
  assert.deepEqual(requests, [["", encode("1", "2")]]);
});

Deno.test("produce() gives each concurrent call its own offset or error", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_combine_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ client }) => {
      const writer = client();
      const log = "keyed";
      await writer.logs.ensure(log, { compact: true });
      const produce = (...keys) =>
        writer.produce(keys.map((key) => ({ key, value: "v" })), { log })
          .catch(({ code }) => code);
      assert.deepEqual(
        await Promise.all([produce("a"), produce("b", "c"), produce("d")]),
        [[0, 1], [1, 2], [3, 1]].map(([offset, count]) => ({
          partition: 0,
          offset,
          count,
        })),
      );
      assert.deepEqual(
        await Promise.all(
          ["e", "f", undefined, "g"].map((key) => produce(key)),
        ),
        [
          { partition: 0, offset: 4, count: 1 },
          { partition: 0, offset: 5, count: 1 },
          "invalid_argument",
          { partition: 0, offset: 6, count: 1 },
        ],
      );
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
