/**
 * Tests the resumable store against an agent of version 0.2.0, and the store of
 * 0.2.0 against the current agent.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { createResumableStore } from "../../net/client/resumable.ts";
import { Workspace } from "../e2e/support/process.ts";
import { readAnswer, reader, utf8 } from "../net/client/resumable/support.ts";
import { testWithRelease } from "./support/released_program.ts";

/**
 * Writes "one two" to a new stream, and finalizes it if `status` is given.
 * Returns the cursor after the first word.
 */
async function write(store, id: string, status?: string) {
  assert.equal(await store.acquire(id), "producer");
  await store.append(id, utf8("one "));
  const { value: { cursor } } = await reader(store, id).next();
  await store.append(id, utf8("two"));
  if (status) {
    assert.equal(await store.finalize(id, status, "rate limit"), true);
  }
  return cursor;
}

/**
 * Checks that `store` reads the streams PREFIX:done and PREFIX:error correctly.
 */
async function checkStreams(store, prefix: string) {
  for (const status of ["done", "error"]) {
    const id = `${prefix}:${status}`;
    const { text, error } = await readAnswer(store, id);
    assert.deepEqual(
      [await store.status(id), await store.acquire(id), text, error?.message],
      [
        status,
        "consumer",
        "one two",
        status === "error" ? "rate limit" : undefined,
      ],
    );
  }
}

testWithRelease(
  "0.2.0",
  "resumable streams survive an upgrade from 0.2.0",
  (release, t) =>
    Workspace.use(async (workspace) => {
      const args = ["--insecure"];
      const oldAgent = await workspace.agent({
        args,
        program: release.program,
      });
      const { rpcPort } = oldAgent;
      const url = `http://127.0.0.1:${rpcPort}`;
      const released = await import(
        join(release.sources, "net/client/resumable.ts")
      );
      const oldStore = released.createResumableStore({ url });
      const store = createResumableStore({ url, writerTimeoutMs: 0 });
      const cursor = await write(oldStore, "before:done", "done");
      await write(oldStore, "before:error", "error");
      await write(oldStore, "open");

      await t.step(
        "the store rejects old agents with an upgrade hint and changes nothing",
        async () => {
          const unsupported = {
            code: "unsupported",
            message: /needs agents of version 0\.3\.0/,
          };
          await assert.rejects(store.acquire("early"), unsupported);
          await assert.rejects(
            store.finalize("open", "error", "x", { token: "a" }),
            unsupported,
          );
          assert.equal(await oldStore.status("early"), "missing");
          assert.equal(await oldStore.status("open"), "streaming");
        },
      );

      await oldAgent.stop("SIGTERM");
      await workspace.agent({ args, rpcPort });

      await t.step(
        "the store reads old streams and accepts old cursors",
        async () => {
          await checkStreams(store, "before");
          assert.deepEqual(await readAnswer(store, "before:done", cursor), {
            text: "two",
          });
        },
      );
      await t.step(
        "the store follows a stream that the old store is still writing",
        async () => {
          const reading = readAnswer(store, "open");
          await oldStore.append("open", utf8(" three"));
          await oldStore.finalize("open", "done");
          assert.deepEqual(await reading, { text: "one two three" });
        },
      );
      await t.step("each store reads what either one writes", async () => {
        for (const [prefix, writer] of [["old", oldStore], ["new", store]]) {
          await write(writer, `${prefix}:done`, "done");
          await write(writer, `${prefix}:error`, "error");
          await checkStreams(oldStore, prefix);
          await checkStreams(store, prefix);
        }
      });
      await t.step(
        "delete() also removes the old store's error stream",
        async () => {
          await store.delete("before:error");
          await write(oldStore, "before:error", "done");
          assert.equal(await oldStore.status("before:error"), "done");
        },
      );
      await t.step("an old writer is fenced from a new stream", async () => {
        await write(oldStore, "replaced");
        await store.delete("replaced");
        await store.acquire("replaced");
        await assert.rejects(oldStore.append("replaced", utf8("stale")), /409/);
        await assert.rejects(oldStore.finalize("replaced", "done"), /409/);
      });
    }),
);
