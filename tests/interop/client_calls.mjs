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

/**
 * Decodes a response of 1 MiB in small chunks, as a network delivers it. The decoder
 * then frees a buffer, which the large chunks of a loopback connection do not cause.
 */
async function decodeLargeResponse() {
  const url = new URL(
    "../protocol/grpc/framing.js",
    import.meta.resolve("@proglog/client"),
  );
  const { MessageDecoder } = await import(url);
  const decoder = new MessageDecoder(1 << 20);
  let message = decoder.next(Uint8Array.of(0, 0, 16, 0, 0));
  while (message === undefined) message = decoder.next(new Uint8Array(16_384));
  assert.equal(message.length, 1 << 20);
}

try {
  await decodeLargeResponse();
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
