/**
 * Tests the official gRPC-Web client in Chromium, in text and binary mode. Text
 * is its default, and the only mode in which it supports server streaming.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { runInChromium } from "./in_chromium.ts";
import { chromium, grpcWeb } from "./programs.ts";

/**
 * The browser program. Its requests are hand-encoded: `record { value: "hi" }`,
 * `at_end: AT_END_STOP` and `offset: 99`.
 */
const PROGRAM = `
import { GrpcWebClientBase, MethodDescriptor } from "grpc-web";
const asIs = (bytes) => bytes;
const method = (path, type) =>
  new MethodDescriptor(path, type, Uint8Array, Uint8Array, asIs, asIs);
globalThis.run = async (url, token) => {
  const metadata = { authorization: "Bearer " + token };
  const seen = [];
  for (const format of ["text", "binary"]) {
    const client = new GrpcWebClientBase({ format });
    const produce = "/log.v1.Log/Produce";
    await client.unaryCall(
      url + produce,
      Uint8Array.of(10, 4, 10, 2, 104, 105),
      metadata,
      method(produce, "unary"),
    );
    if (format === "binary") break;
    const consume = "/log.v1.Log/ConsumeStream";
    const stream = client.serverStreaming(
      url + consume,
      Uint8Array.of(96, 1),
      metadata,
      method(consume, "server_streaming"),
    );
    await new Promise((resolve, reject) => {
      stream.on("data", (bytes) => {
        const text = new TextDecoder("latin1").decode(bytes);
        if (text.includes("hi")) seen.push("hi");
      });
      stream.on("error", reject);
      stream.on("end", resolve);
    });
  }
  const missing = "/log.v1.Log/Consume";
  const error = await new GrpcWebClientBase({ format: "text" }).unaryCall(
    url + missing,
    Uint8Array.of(8, 99),
    metadata,
    method(missing, "unary"),
  ).catch((error) => error);
  return JSON.stringify([seen, error.code]);
};
`;
const OUT_OF_RANGE = 11;
const client = grpcWeb();

testWith(
  allOf(client, chromium()),
  "grpc-web produces and consumes in Chromium, in text and binary mode",
  () =>
    Workspace.use(async (workspace) => {
      const directory = join(client.directory, crypto.randomUUID());
      await Deno.mkdir(directory);
      const server = Deno.serve(
        { hostname: "127.0.0.1", port: 0, onListen: () => undefined },
        () => new Response("", { headers: { "content-type": "text/html" } }),
      );
      const page = `http://127.0.0.1:${server.addr.port}`;
      try {
        await Deno.writeTextFile(join(directory, "program.mjs"), PROGRAM);
        const { stdout } = await workspace.run(["tokens", "issue", "root"]);
        const tokens = workspace.path("config/tokens");
        const { rpcPort } = await workspace.agent({
          args: ["--tokens-file", tokens, "--cors-origin", page],
        });
        const values = [`https://127.0.0.1:${rpcPort}`, stdout.trim()];
        const result = await runInChromium({
          directory,
          program: "program.mjs",
          page,
          expression: `run(...${JSON.stringify(values)})`,
        });
        assert.deepEqual(JSON.parse(result), [["hi"], OUT_OF_RANGE]);
      } finally {
        await server.shutdown();
        await Deno.remove(directory, { recursive: true });
      }
    }),
);
