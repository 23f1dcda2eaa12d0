/**
 * Tests the `@durable-streams/client` package against an agent, on Node and in
 * Chromium. The same program creates a stream, writes to it, reads it and
 * follows it live, using a token instead of a client certificate.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { runInChromium } from "./in_chromium.ts";
import { chromium, durableStreams } from "./programs.ts";

const PROGRAM = `
import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client";
globalThis.run = async (url, token) => {
  const headers = { authorization: "Bearer " + token };
  const contentType = "application/json";
  const created = await DurableStream.create({ url, headers, contentType });
  const producer = new IdempotentProducer(created, "writer", { autoClaim: true });
  for (let n = 0; n < 100; n++) producer.append(JSON.stringify({ n }));
  await producer.flush();
  const read = await stream({ url, headers, offset: "-1", live: false });
  const items = await read.json();
  const live = await stream({ url, headers, offset: read.offset, live: "sse" });
  const followed = new Promise((resolve) =>
    live.subscribeJson(({ items }) => items.length > 0 && resolve(items))
  );
  await created.append(JSON.stringify({ last: true }));
  const last = await followed;
  live.cancel();
  return JSON.stringify([items.length, items[99], last, await texts()]);

  // Like the tokens of a language model, words begin with a space.
  async function texts() {
    const words = ["Hello", " world", "\\n  indented", " end"];
    const seen = [];
    for (const live of ["long-poll", "sse"]) {
      const text = await DurableStream.create({
        url: url + "-" + live, headers, contentType: "text/plain",
      });
      const reader = await text.stream({ offset: "-1", live });
      let read = "";
      const done = new Promise((resolve) =>
        reader.subscribeText((chunk) => {
          read += chunk.text;
          if (read.endsWith("end")) resolve();
        })
      );
      for (const word of words) await text.append(word);
      await done;
      reader.cancel();
      seen.push(read, await (await text.stream({ live: false })).text());
    }
    return seen.map((text) => text === words.join("") ? "same" : text);
  }
};
`;
const RESULT = '[100,{"n":99},[{"last":true}],["same","same","same","same"]]';

/**
 * The directory of the program, and the stream and credentials that it uses.
 */
interface StreamTarget {
  readonly directory: string;
  readonly url: string;
  readonly token: string;
  readonly ca: string;
}

const suite = durableStreams();

testWith(
  allOf(suite, chromium()),
  "@durable-streams/client writes, reads and follows on Node and in Chromium",
  (t) =>
    Workspace.use(async (workspace) => {
      const directory = join(suite.directory, crypto.randomUUID());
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
        const target = (name: string): StreamTarget => ({
          directory,
          url: `https://127.0.0.1:${rpcPort}/v1/stream/${name}`,
          token: stdout.trim(),
          ca: workspace.path("config/ca.pem"),
        });
        await t.step(
          "Node",
          async () => assert.equal(await runOnNode(target("node")), RESULT),
        );
        await t.step(
          "Chromium",
          async () =>
            assert.equal(await runInBrowser(target("browser"), page), RESULT),
        );
      } finally {
        await server.shutdown();
        await Deno.remove(directory, { recursive: true });
      }
    }),
);

async function runOnNode(
  { directory, url, token, ca }: StreamTarget,
): Promise<string> {
  const text = `import("./program.mjs").then(() => run(${
    JSON.stringify(url)
  }, ${JSON.stringify(token)})).then(console.log)`;
  const { stdout, stderr } = await new Deno.Command("node", {
    args: ["-e", text],
    cwd: directory,
    env: { NODE_EXTRA_CA_CERTS: ca },
  }).output();
  const decoder = new TextDecoder();
  return decoder.decode(stdout).trim() || decoder.decode(stderr);
}

function runInBrowser({ directory, url, token }: StreamTarget, page: string) {
  return runInChromium({
    directory,
    program: "program.mjs",
    page,
    expression: `run(${JSON.stringify(url)}, ${JSON.stringify(token)})`,
  });
}
