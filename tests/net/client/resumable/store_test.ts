/**
 * Tests the resumable store against an agent: fencing, outcomes, truncation and
 * input validation. An answer is a stored stream of AI model output.
 */
import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { createResumableStreamContext } from "npm:assistant-stream@0.3.58/resumable";
import { createResumableStore } from "../../../../net/client/resumable.ts";
import { readCodeBlocks } from "../../../support/code_blocks.ts";
import { drain, readAnswer, reader, utf8, withStores } from "./support.ts";

const MISSING = { name: "ResumableStoreError", code: "missing" };

/** Returns a fake model whose output the test supplies. */
function manualModel() {
  const cancelled = Promise.withResolvers();
  let controller;
  const stream = new ReadableStream({
    start: (given) => void (controller = given),
    cancel: cancelled.resolve,
  });
  return {
    start: () => stream,
    say: (word) => controller.enqueue(utf8(word)),
    end: () => controller.close(),
    cancelled: cancelled.promise,
  };
}

Deno.test("an answer has one writer and one outcome", (t) =>
  withStores(async ({ url, createStore }) => {
    const [store, other] = [createStore(), createStore()];

    await t.step(
      "a regenerated answer contains no output of the previous generation",
      async () => {
        const tasks = [];
        const context = createResumableStreamContext({
          store,
          waitUntil: (task) => tasks.push(task),
        });
        const [stale, fresh] = [manualModel(), manualModel()];
        const first = (await context.run("again", stale.start)).getReader();
        stale.say("old0 ");
        await first.read();
        await first.cancel();
        await context.delete("again");
        const second = await context.run("again", fresh.start);
        fresh.say("new0 ");
        stale.say("old1 ");
        assert.equal((await stale.cancelled).code, "missing");
        await tasks[0];
        fresh.say("new1");
        fresh.end();
        assert.equal(await new Response(second).text(), "new0 new1");
        await tasks[1];
      },
    );

    await t.step(
      "a writer without a lease is fenced from another store's answer",
      async () => {
        await store.acquire("plain");
        await other.delete("plain");
        await other.acquire("plain");
        await assert.rejects(store.append("plain", "old"), MISSING);
        assert.equal(await store.finalize("plain", "error"), false);
        assert.equal(await other.finalize("plain", "done"), true);
        assert.deepEqual(await readAnswer(store, "plain"), { text: "" });
      },
    );

    await t.step(
      "another store can write, with the lease or without one",
      async () => {
        const { lease } = await store.acquireLease("shared");
        await store.append("shared", "a", lease);
        await other.append("shared", "b", structuredClone(lease));
        await other.append("shared", "c");
        await store.append("shared", "d", lease);
        assert.equal(await other.finalize("shared", "done"), true);
        await assert.rejects(store.append("shared", "e", lease), {
          code: "finalized",
        });
        assert.deepEqual(await readAnswer(store, "shared"), { text: "abcd" });
      },
    );

    await t.step(
      "exactly one concurrent finalize() wins, and its outcome is stored",
      async () => {
        await store.acquire("race");
        const calls = [store, store, other, other, createStore(), createStore()]
          .map((caller, n) =>
            caller.finalize("race", n % 2 ? "done" : "error", `failure ${n}`)
          );
        const results = await Promise.all(calls);
        assert.equal(results.filter(Boolean).length, 1);
        const winner = results.indexOf(true);
        const { error } = await readAnswer(store, "race");
        assert.equal(
          error?.message,
          winner % 2 ? undefined : `failure ${winner}`,
        );
      },
    );

    await t.step(
      "a plain stream request cannot append to an answer or close it",
      async () => {
        await store.acquire("owned");
        const headers = { "content-type": "application/octet-stream" };
        for (
          const init of [
            { headers, body: "x" },
            { headers: { "stream-closed": "true" } },
          ]
        ) {
          const response = await fetch(`${url}/v1/stream/answers/owned`, {
            method: "POST",
            ...init,
          });
          assert.match(await response.text(), /only its writer can append/);
          assert.equal(response.status, 409);
        }
      },
    );

    await t.step(
      "a retried delete does not remove a newer answer",
      async () => {
        await store.acquire("kept");
        let isFirst = true;
        const deleter = createStore({
          async fetch(to, init) {
            const response = await fetch(to, init);
            if (init.method !== "DELETE" || !isFirst) return response;
            isFirst = false;
            await store.acquire("kept");
            throw new TypeError("connection reset");
          },
        });
        await deleter.delete("kept");
        assert.equal(await store.status("kept"), "streaming");
      },
    );

    await t.step(
      "an answer accepts further appends after one has failed",
      async () => {
        let isDown = false;
        const flaky = createStore({
          retryTimeoutMs: 0,
          fetch: (to, init) =>
            isDown ? Promise.reject(new TypeError("refused")) : fetch(to, init),
        });
        await flaky.acquire("outage");
        await flaky.append("outage", "a");
        isDown = true;
        await assert.rejects(flaky.append("outage", "b"), {
          code: "unavailable",
        });
        isDown = false;
        await flaky.append("outage", "b");
        await flaky.finalize("outage", "done");
        assert.deepEqual(await readAnswer(store, "outage"), { text: "ab" });
      },
    );
  }));

Deno.test("an incomplete answer ends with an error", (t) =>
  withStores(async ({ createStore, client }) => {
    const store = createStore();

    /** Writes half an answer, and returns a reader that waits for the rest. */
    async function startAnswer(id, { writer = store, ttlMs } = {}) {
      const { lease } = await writer.acquireLease(id, { ttlMs });
      await writer.append(id, "half", lease);
      const entries = reader(store, id);
      const { value: { cursor } } = await entries.next();
      return { lease, cursor, rest: drain(entries) };
    }

    await t.step("when it is deleted", async () => {
      const { lease, rest } = await startAnswer("deleted");
      await store.delete("deleted");
      assert.equal((await rest).error?.code, "missing");
      await assert.rejects(store.append("deleted", "more", lease), MISSING);
      await assert.rejects(
        store.finalize("deleted", "done", undefined, lease),
        MISSING,
      );
    });

    await t.step("when it is renamed", async () => {
      await store.acquire("renamed");
      await store.append("renamed", "half");
      const entries = reader(store, "renamed");
      await entries.next();
      await client.logs.rename("answers/renamed", "archive/renamed");
      assert.equal((await drain(entries)).error?.code, "missing");
      await assert.rejects(store.append("renamed", "more"), MISSING);
    });

    await t.step("when it is replaced between two reads", async () => {
      const { cursor, rest } = await startAnswer("replaced");
      await store.delete("replaced");
      await store.acquire("replaced");
      for (const word of ["one", "two"]) await store.append("replaced", word);
      await store.finalize("replaced", "done");
      for (
        const { text, error } of [
          await rest,
          await readAnswer(store, "replaced", cursor),
        ]
      ) {
        assert.deepEqual([text, error?.code], ["", "missing"]);
      }
    });

    await t.step("when its start is trimmed", async () => {
      const { cursor, rest } = await startAnswer("trimmed");
      await store.append("trimmed", " more");
      await store.finalize("trimmed", "done");
      await rest;
      await client.trim({ log: "answers/trimmed", before: 1 });
      assert.equal(
        (await readAnswer(store, "trimmed")).error?.code,
        "truncated",
      );
      assert.equal(await store.status("trimmed"), "error");
      assert.deepEqual(await readAnswer(store, "trimmed", cursor), {
        text: " more",
      });
    });

    await t.step(
      "when the cursor is beyond its end, as after a restore",
      async () => {
        await store.acquire("short");
        const { error } = await readAnswer(
          store,
          "short",
          "5".padStart(16, "0"),
        );
        assert.equal(error?.code, "truncated");
      },
    );

    await t.step(
      "when an acknowledged chunk is lost, as in a restore",
      async () => {
        const writer = createStore({
          fetch: (to, init) =>
            init.headers["producer-seq"] === "1"
              ? Promise.resolve(new Response(null, { status: 204 }))
              : fetch(to, init),
        });
        const { rest } = await startAnswer("hole", { writer });
        await writer.append("hole", "lost");
        await assert.rejects(writer.finalize("hole", "done"), {
          code: "truncated",
        });
        assert.match((await rest).error?.message, /incomplete/);
      },
    );

    await t.step("when its writer dies", async () => {
      let isDead = false;
      const writer = createStore({
        writerTimeoutMs: 1_000,
        fetch: (to, init) =>
          isDead
            ? Promise.resolve(new Response(null, { status: 204 }))
            : fetch(to, init),
      });
      const { lease, rest } = await startAnswer("dead", { writer });
      await writer.acquire("unread");
      isDead = true;
      assert.match(
        (await rest).error?.message,
        /its writer sent nothing for 1000 ms/,
      );
      assert.equal(await store.status("dead"), "error");
      // Nothing reads this answer, so status() itself must detect the dead writer.
      while (await store.status("unread") === "streaming");
      assert.equal(await store.status("unread"), "error");
      isDead = false;
      await assert.rejects(writer.append("dead", "late", lease), {
        code: "finalized",
      });
      for (const id of ["dead", "unread"]) {
        assert.equal(await writer.finalize(id, "done"), false);
      }
    });

    await t.step(
      "when it expires while being read, after which its ID can be reused",
      async () => {
        await store.acquire("failed", { ttlMs: 2_000 });
        await store.finalize("failed", "error", "first try");
        const { rest } = await startAnswer("expired", { ttlMs: 2_000 });
        while (await store.status("expired") === "streaming") {
          await reader(store, "expired").next().catch((error) =>
            assert.equal(error.code, "missing")
          );
          await new Promise((resolve) => setTimeout(resolve, 100));
        }
        for (const id of ["expired", "failed"]) {
          assert.equal(await store.acquire(id), "producer");
          await store.finalize(id, "done");
          assert.deepEqual(await readAnswer(store, id), { text: "" });
        }
        assert.equal((await rest).error?.code, "missing");
      },
    );
  }));

Deno.test("the store accepts valid input and rejects invalid input", (t) =>
  withStores(async ({ url, createStore, client }) => {
    const store = createStore();

    async function roundTrip(id, chunks) {
      assert.equal(await store.acquire(id), "producer");
      // The calls are not awaited one by one: the store must keep their order.
      await Promise.all([
        ...chunks.map((chunk) => store.append(id, chunk)),
        store.finalize(id, "done"),
      ]);
      return await readAnswer(store, id);
    }

    await t.step(
      "text is stored as UTF-8, including a split surrogate pair",
      async () => {
        const chunks = [
          "Hello",
          "12",
          "",
          " wörld ",
          "\ud83d",
          "\ude00",
          utf8("!").buffer,
          [63],
        ];
        assert.deepEqual(await roundTrip("text", chunks), {
          text: "Hello12 wörld 😀!?",
        });
      },
    );

    await t.step(
      "a chunk may exceed the agent's record size limit",
      async () => {
        const text = "0123456789".repeat(150_000);
        assert.ok((await roundTrip("large", [text])).text === text);
      },
    );

    await t.step(
      "a buffer may be reused as soon as append() is called",
      async () => {
        await store.acquire("reused");
        const buffer = utf8("kept");
        const appended = store.append("reused", buffer);
        buffer.fill(0);
        await appended;
        await store.finalize("reused", "done");
        assert.deepEqual(await readAnswer(store, "reused"), { text: "kept" });
      },
    );

    await t.step("long and unusual IDs identify separate answers", async () => {
      const long = "f".repeat(255);
      const ids = [
        `${long}a`,
        `${long}b`,
        ":".repeat(256),
        "g".repeat(192),
        "it's (ü)/*~!",
        42,
      ];
      for (const id of ids) {
        assert.deepEqual(await roundTrip(id, [`${id}`]), { text: `${id}` });
      }
      // The longest name that fits is not hashed.
      await client.logs.describe(`answers/${"g".repeat(192)}`);
    });

    await t.step(
      "a long error message is truncated at a character boundary",
      async () => {
        await store.acquire("verbose");
        await store.finalize("verbose", "error", "限\n".repeat(100_000));
        const { error } = await readAnswer(store, "verbose");
        assert.equal(error?.message, "限\n".repeat(2_048));
      },
    );

    await t.step(
      "an aborted read ends without an error and leaves no listener",
      async () => {
        await store.acquire("aborted");
        await store.append("aborted", "x");
        const controller = new AbortController();
        const entries = store.read("aborted", "", controller.signal);
        await entries.next();
        const waiting = entries.next();
        await store.status("aborted");
        controller.abort();
        assert.equal((await waiting).done, true);
        assert.deepEqual(getEventListeners(controller.signal, "abort"), []);
      },
    );

    await t.step("the example in docs/recipes.md runs", async () => {
      const { code } = (await readCodeBlocks("docs/recipes.md")).find((
        { name },
      ) => name === "answers")!;
      const body = code.replace(/^import .*$/gm, "").replace(
        "https://127.0.0.1:8400",
        url,
      );
      const tasks = [];
      const scope = {
        createResumableStore,
        createResumableStreamContext: (options) =>
          createResumableStreamContext({
            ...options,
            waitUntil: (task) => tasks.push(task),
          }),
        token: undefined,
        id: "page",
        streamOfTheModel: () => ReadableStream.from([utf8("Hello")]),
      };
      const run = new Function(
        ...Object.keys(scope),
        `return (async () => { ${body} return [answer, again]; })()`,
      );
      for (const stream of await run(...Object.values(scope))) {
        assert.equal(await new Response(stream).text(), "Hello");
      }
      await Promise.all(tasks);
    });

    await t.step("invalid arguments are rejected", async () => {
      for (const id of ["", undefined, "\ud83d"]) {
        await assert.rejects(store.acquire(id), { code: "invalid-id" });
      }
      await store.acquire("typed");
      await assert.rejects(
        store.append("typed", { text: "x" }),
        /chunk: .*got an object/,
      );
      await assert.rejects(store.acquire("ttl", { ttlMs: -1 }), /ttlMs/);
      await assert.rejects(
        reader(store, "typed", "7").next(),
        /Invalid cursor: .*, got "7"/,
      );
      await assert.rejects(
        createStore({ prefix: "a b" }).status("x"),
        /400 Invalid name/,
      );
      assert.throws(
        () => createResumableStore({ url: [] }),
        /Invalid url: .*, got an empty array/,
      );
      assert.throws(
        () => createResumableStore({ url: [url, "log2:8400"] }),
        /url\[1\]/,
      );
      assert.throws(
        () => createStore({ writerTimeoutMs: 30 }),
        /at least 1000/,
      );
    });

    await t.step("a log that is not an answer is left unchanged", async () => {
      await client.logs.create("answers/orders");
      await assert.rejects(
        store.acquire("orders"),
        /exists and is not an answer/,
      );
      const { labels } = await client.logs.describe("answers/orders");
      assert.deepEqual(labels, {});
    });
  }));
