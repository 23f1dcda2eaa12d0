/** Tests that a delayed append cannot take effect after a later one. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { AppendCombiner } from "../../../net/client/append_combiner.ts";
import { AppendFences } from "../../../net/client/append_fences.ts";
import { encodeBatchToKeep } from "../../../net/client/records.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { dialGrpc } from "../../../net/protocol/grpc/dial.ts";
import { asProglogError } from "../../../net/rpc/error_status.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

const LOST = new ProglogError("unavailable", "Lost", { outcome: "unknown" });

Deno.test("AppendCombiner fences the requests that the network has delayed", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_fence_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ agent, client }) => {
      const link = await dialGrpc({
        host: "127.0.0.1",
        port: agent.rpcPort,
        tls: undefined,
        clock: createClock(),
        scheduler: createScheduler(),
      });
      const deliver = (request) =>
        link.client.unary("/log.v1.Log/Produce", request, {})
          .catch((error) => Promise.reject(asProglogError(error)));
      const delayed = [];
      let isDelaying = false;
      const combiner = new AppendCombiner({
        clock: { monotonicMs: () => 0 },
        timeoutMs: 1_000,
        random: new SeededRandom(1),
        call(request) {
          if (!isDelaying) return deliver(request);
          delayed.push(request);
          return Promise.reject(LOST);
        },
      });
      try {
        // The second delayed request of each round is itself a fence.
        for (const value of "a late late b c late late d".split(" ")) {
          isDelaying = value === "late";
          const append = combiner.append("", encodeBatchToKeep([value]), {});
          await (isDelaying ? assert.rejects(append, LOST) : append);
        }
        assert.equal(delayed.length, 4);
        for (const request of delayed) {
          await assert.rejects(deliver(request), { code: "fenced" });
        }
      } finally {
        link.close();
      }
      const records = await Array.fromAsync(
        client().records({ start: "earliest" }),
      );
      assert.deepEqual(
        records.map(({ value }) => new TextDecoder().decode(value)),
        ["a", "b", "c", "d"],
      );
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("AppendFences uses a producer only after an unknown outcome, and within its quota", async () => {
  const fences = new AppendFences(new SeededRandom(1));
  const overQuota = new ProglogError("overloaded", "Full", {
    details: { table: "producers" },
  });
  const sequences = [];
  const send = (log, ...errors) =>
    fences.send(log, ({ sequence = 0 }) => {
      sequences.push(sequence);
      return errors.length > 0 ? Promise.reject(errors.shift()) : undefined;
    });
  await assert.rejects(send("a", LOST), LOST);
  await send("b");
  await send("a", overQuota);
  await send("a");
  assert.deepEqual(sequences, [0, 0, 1, 0, 0]);
});
