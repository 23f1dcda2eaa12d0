/**
 * Runs every row of public_calls.mjs and every call of the resumable store with the
 * installed package, and prints their names. The argument is the proglog executable.
 */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import process from "node:process";
import { pathToFileURL } from "node:url";
import * as api from "@proglog/client";
import { createResumableStore } from "@proglog/client/resumable";
import { startTestAgent } from "@proglog/client/testing";
import { invoke, listCalls } from "./public_calls.mjs";

const agent = await startTestAgent({ executable: process.argv[2] });
const { client } = agent;

async function withJob(use) {
  for await (const job of client.work({ log: "orders", queue: "jobs" })) {
    return await use(job);
  }
}

async function runStoreCalls() {
  const store = createResumableStore({ url: agent.url });
  const calls = {
    acquire: ["a"],
    acquireLease: ["a"],
    append: ["a", "text"],
    finalize: ["a", "done"],
    read: ["a", "", new AbortController().signal],
    status: ["a"],
    delete: ["a"],
  };
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(store));
  assert.deepEqual(
    methods.sort(),
    ["constructor", ...Object.keys(calls)].sort(),
  );
  for (const [method, args] of Object.entries(calls)) {
    const result = await store[method](...args);
    if (method !== "read") continue;
    for await (const { chunk } of result) assert.equal(chunk.length, 4);
  }
}

/** Reads and abandons large responses, for which the client frees its buffers. */
async function readLargeBatches() {
  for (let n = 0; n < 12; n++) await client.produce(new Uint8Array(1_000_000));
  for (const batchBytesMax of [1 << 20, 2 << 20, 4 << 20]) {
    const batches = client.consume({ batchBytesMax });
    for (let n = 0; n < 2; n++) {
      assert.ok((await batches.next()).value.count > 0);
    }
    await batches.return();
  }
}

try {
  await readLargeBatches();
  await runStoreCalls();
  await client.logs.create("keys", { compact: true });
  await client.produce("v", { log: "keys", key: "k" });
  mkdirSync("archive", { recursive: true });
  const calls = listCalls(pathToFileURL("archive").href);
  for (const [name, { args, fails }] of Object.entries(calls)) {
    const error = await invoke({ api, client, withJob }, name, args).then(
      () => undefined,
      (error) => error,
    );
    const failure = error?.code ?? error?.message;
    console.log(
      failure === fails
        ? name
        : `${name}: expected ${fails}, got ${failure}: ${error}`,
    );
  }
} finally {
  await agent.stop();
}
