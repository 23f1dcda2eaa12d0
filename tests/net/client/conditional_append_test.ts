/** Tests conditional appends with `expectNextOffset`. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

Deno.test("produce() with expectNextOffset appends at that offset or not at all", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_expect_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ client }) => {
      const writer = client();
      const first = await writer.produce("a", { expectNextOffset: 0 });
      assert.equal(first.offset, 0);
      await assert.rejects(
        writer.produce("b", { expectNextOffset: 0 }),
        (error) =>
          isProglogError(error, "conflict") &&
          error.details["next_offset"] === "1",
      );
      // Send concurrently, so that most requests end up in the same group
      // commit.
      const attempts = await Promise.allSettled(
        Array.from(
          { length: 20 },
          (_, n) => writer.produce([`c${n}`, "more"], { expectNextOffset: 1 }),
        ),
      );
      const succeeded = attempts.filter(({ status }) => status === "fulfilled");
      assert.equal(succeeded.length, 1);
      const values = await Array.fromAsync(
        writer.records(),
        ({ value }) => new TextDecoder().decode(value),
      );
      assert.equal(values.length, 3);
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
