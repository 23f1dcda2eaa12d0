/**
 * Tests `@proglog/client/resumable` against real agents: the store contract of
 * the assistant-stream library, failover, and the example that uses that
 * library.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  createResumableStore,
  type ResumableStore,
} from "../../net/client/resumable.ts";
import { Cluster } from "./support/cluster.ts";
import { Workspace } from "./support/process.ts";
import { readTestCertificates } from "../support/test_certificates.ts";

const EXAMPLE = join(
  import.meta.dirname ?? ".",
  "../../examples/resumable_chat.ts",
);
const utf8 = new TextEncoder();

async function readText(store: ResumableStore, id: string, cursor = "") {
  const decoder = new TextDecoder();
  const { signal } = new AbortController();
  let text = "";
  for await (const { chunk } of store.read(id, cursor, signal)) {
    text += decoder.decode(chunk, { stream: true });
  }
  return text;
}

Deno.test("createResumableStore() stores streams that readers can join, leave and resume", (t) =>
  Workspace.use(async (workspace) => {
    const { rpcPort } = await workspace.agent({ args: ["--insecure"] });
    const url = `http://127.0.0.1:${rpcPort}`;
    const store = createResumableStore({
      url,
      prefix: "chat",
      writerTimeoutMs: 0,
    });

    await t.step("exactly one of 20 callers becomes the producer", async () => {
      for (const id of ["a:b", "a.3Ab", "a.b", "..."]) {
        const callers = Array.from({ length: 20 }, () => store.acquire(id));
        const roles = await Promise.all(callers);
        assert.equal(roles.filter((role) => role === "producer").length, 1, id);
      }
    });
    await t.step("a live reader receives all chunks and ends", async () => {
      const id = "live";
      assert.equal(await store.status(id), "missing");
      await store.acquire(id);
      const reading = readText(store, id);
      for (const word of ["hello ", "", "wörld"]) {
        await store.append(id, utf8.encode(word));
      }
      assert.equal(await store.status(id), "streaming");
      assert.equal(await store.finalize(id, "done"), true);
      assert.equal(await reading, "hello wörld");
      assert.equal(await store.finalize(id, "done"), false);
      assert.equal(await store.status(id), "done");
      assert.equal(await store.acquire(id), "consumer");
      await assert.rejects(store.append(id, utf8.encode("x")), /closed/);
    });
    await t.step("a reader resumes from a cursor", async () => {
      const id = "middle";
      await store.acquire(id);
      await store.append(id, utf8.encode("one "));
      const leaving = new AbortController();
      let cursor = "";
      for await (const entry of store.read(id, cursor, leaving.signal)) {
        cursor = entry.cursor;
        leaving.abort();
      }
      const reading = readText(store, id, cursor);
      await store.append(id, utf8.encode("two"));
      await store.finalize(id, "done");
      assert.equal(await reading, "two");
    });
    await t.step("an error is delivered after the written data", async () => {
      const id = "failed";
      await store.acquire(id);
      await store.append(id, utf8.encode("partial"));
      await store.finalize(id, "error", "the model is away");
      const read = store.read(id, "", new AbortController().signal);
      const { value } = await read.next();
      assert.equal(new TextDecoder().decode(value?.chunk), "partial");
      await assert.rejects(read.next(), { message: "the model is away" });
      assert.equal(await store.status(id), "error");
    });
    await t.step(
      "deletion ends readers with an error, and frees the stream ID",
      async () => {
        const id = "deleted";
        await store.acquire(id);
        await store.append(id, utf8.encode("x"));
        const read = store.read(id, "", new AbortController().signal);
        await read.next();
        const ended = assert.rejects(read.next(), { code: "missing" });
        await store.delete(id);
        await ended;
        await store.delete(id);
        await assert.rejects(readText(store, id), /There is no answer deleted/);
        assert.equal(await store.acquire(id), "producer");
      },
    );
    await t.step("an unknown option is refused", () => {
      const options = { url, tokn: "x" };
      assert.throws(() => createResumableStore(options), {
        details: { argument: "tokn", suggestion: "token" },
      });
    });
    await t.step("a null ttlMs selects the default", async () => {
      await store.acquire("null-ttl", { ttlMs: null as never });
      assert.equal(await store.status("null-ttl"), "streaming");
    });
  }));

Deno.test("a stream survives a leader transfer, a killed agent and a lost majority", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const { root } = readTestCertificates(workspace.path("config"));
    using client = Deno.createHttpClient({
      cert: root.cert,
      key: root.key,
      caCerts: [root.ca],
    });
    const [first, second] = cluster.names;
    const store = createResumableStore({
      url: cluster.names.map((name) =>
        `https://127.0.0.1:${cluster.agent(name).rpcPort}`
      ),
      fetch: (url, init) => fetch(url, { ...init, client }),
      retryTimeoutMs: 120_000,
    });
    const { lease } = await store.acquireLease("a");
    const reading = readText(store, "a");
    let written = "";
    /** Appends words while `event` runs, and a few more after it. */
    const writeDuring = async (event: Promise<unknown>) => {
      let left = Infinity;
      const write = async () => {
        while (left-- > 0) {
          const word = `${written.length} `;
          await store.append("a", word, lease);
          written += word;
        }
      };
      await Promise.all([write(), event.finally(() => left = 3)]);
    };
    await writeDuring(
      cluster.run("cluster", "transfer-leader", "--to", second),
    );
    // So far the store has used the first agent, and the second agent is the
    // leader.
    await writeDuring(cluster.agent(first).stop("SIGKILL"));
    await writeDuring(
      cluster.agent(second).stop("SIGKILL").then(() => cluster.launch(second)),
    );
    assert.equal(await store.finalize("a", "done", undefined, lease), true);
    assert.equal(await reading, written);
  }));

Deno.test("examples/resumable_chat.ts resumes a response midway, using token authentication", () =>
  Workspace.use(async (workspace) => {
    const { stdout: token } = await workspace.run(["tokens", "issue", "root"]);
    const tokens = workspace.path("config/tokens");
    const agent = await workspace.agent({ args: ["--tokens-file", tokens] });
    const url = `https://127.0.0.1:${agent.rpcPort}`;
    const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", EXAMPLE, url, token.trim()],
      env: { DENO_CERT: workspace.path("config/ca.pem"), NO_COLOR: "1" },
    }).output();
    const text = new TextDecoder();
    assert.equal(
      text.decode(stdout),
      `the first reader leaves: "The answer goes" (streaming)
it comes back, and has: "The answer goes on without readers."
a second tab: "The answer goes on without readers."
`,
      text.decode(stderr),
    );
  }));
