/** Tests what the plan of a reset says about canceled jobs. */
import assert from "node:assert/strict";
import { openTranscript } from "../../support/texts.ts";
import { withClient } from "./atomic_writes/fixture.ts";

const assertText = openTranscript(import.meta.url);

const CURSOR = { log: "jobs", cursor: "workers" };

Deno.test("cursors.reset() counts the canceled and replaced jobs that run again", () =>
  withClient(async (client) => {
    const reset = async (position, mode = "dry_run") =>
      (await client.cursors.reset({ ...CURSOR, ...position }, mode)).remarks;
    const queue = client.queue("jobs");
    await queue.add("done", { id: "done" });
    const worker = queue.work(() => "sent");
    await queue.waitFor("done");
    await worker.close();
    assert.deepEqual(await reset({ start: "earliest" }), []);

    await queue.addBulk(["a", "b"].map((id) => ({ id, data: id })));
    await queue.cancel("a");
    await queue.add("newer", { id: "b", replace: true });
    const other = client.queue("jobs", { queue: "audit" });
    await other.cancel("done");
    assertText("two jobs that run again", await reset({ start: "earliest" }));
    assertText(
      "one job that runs again",
      await reset({ start: "offset", offset: 2 }),
    );

    // A job stays canceled through a reset that skips it, but not through one that runs it.
    assert.deepEqual(await reset({ start: "latest" }, "do"), []);
    await queue.get("a");
    assertText(
      "jobs that run again after an earlier reset",
      await reset({ start: "earliest" }, "do"),
    );
    assert.equal((await queue.get("a")).state, "ready");
    await queue.cancel("done");
    assert.match((await reset({ start: "earliest" }))[0], /runs 1 canceled/);
  }));
