/** Compares the resumable store with the in-memory store of assistant-stream. */
import assert from "node:assert/strict";
import { createInMemoryResumableStreamStore } from "npm:assistant-stream@0.3.58/resumable";
import { SeededRandom } from "../../../sim/world/random.ts";
import { fc } from "../../../support/property.ts";
import { SEED } from "../../../support/seed.ts";
import { readAnswer, utf8, withStores } from "./support.ts";

/** An optional index into the leases acquired so far, newest first. */
const lease = fc.option(fc.nat(1), { nil: undefined });
const call = fc.oneof(
  { weight: 3, arbitrary: fc.constant({ kind: "acquire" }) },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("append"),
      text: fc.constantFrom(" the", "wörld", "12"),
      lease,
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("finalize"),
      status: fc.constantFrom("done", "error"),
      lease,
    }),
  },
  fc.constant({ kind: "inspect" }),
  fc.constant({ kind: "delete" }),
);

/** Runs the calls, ends the answer, and returns everything that a caller observes. */
async function observe(store, id: string, calls): Promise<unknown[]> {
  const leases = [];
  const run = async ({ kind, text, status, lease }, index) => {
    const held = lease === undefined ? undefined : leases[lease];
    if (kind === "append") return await store.append(id, utf8(text), held);
    if (kind === "finalize") {
      return await store.finalize(id, status, `failure ${index}`, held);
    }
    if (kind === "delete") return await store.delete(id);
    if (kind === "acquire") {
      const acquisition = await store.acquireLease(id);
      if (acquisition.lease) leases.unshift(acquisition.lease);
      return acquisition.role;
    }
    const state = await store.status(id);
    if (state === "missing" || state === "streaming") return state;
    const answer = await readAnswer(store, id);
    return [state, answer.text, answer.error?.message];
  };
  const results = [];
  const ending = [{ kind: "finalize", status: "done" }, { kind: "inspect" }];
  for (const [index, step] of [...calls, ...ending].entries()) {
    // The reference store has no error code for a missing answer.
    const toCode = (error) =>
      /^Stream not found/.test(error.message) ? "missing" : error.code ?? error;
    results.push(await run(step, index).catch(toCode));
  }
  return results;
}

/**
 * Returns a `fetch` that drops some requests, and drops the responses to some
 * others.
 */
function lossyFetch(random: SeededRandom) {
  let hasFailed = false;
  return async (url, init) => {
    // With two URLs, a single failure is retried without a delay.
    hasFailed = !hasFailed && random.chance(0.4);
    if (!hasFailed) return await fetch(url, init);
    if (random.chance(0.7)) await (await fetch(url, init)).arrayBuffer();
    if (random.chance(0.5)) throw new TypeError("connection reset");
    return new Response("no leader", { status: 503 });
  };
}

Deno.test("the store matches assistant-stream's in-memory store despite lost requests and responses", () =>
  withStores(async ({ url, createStore }) => {
    const store = createStore({
      url: [url, url],
      fetch: lossyFetch(new SeededRandom(SEED)),
    });
    let count = 0;
    await fc.assert(
      fc.property(
        fc.array(call, { minLength: 10, maxLength: 20 }),
        async (calls) => {
          const id = `chat:${count++}`;
          const reference = createInMemoryResumableStreamStore();
          assert.deepEqual(
            await observe(store, id, calls),
            await observe(reference, id, calls),
          );
        },
      ),
      { numRuns: 15 },
    );
  }));
