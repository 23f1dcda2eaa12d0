/** Runs the commands of docs/recipes.md, and checks their effects. */
import assert from "node:assert/strict";
import { until } from "../e2e/support/process.ts";
import { succeeds, testWith } from "../support/requirements.ts";
import { START_AGENT, Transcript } from "../support/transcript.ts";

const PROTOC = { name: "protoc", isMet: succeeds("protoc", ["--version"]) };

const OPTIONS = {
  before: [
    ...START_AGENT,
    "proglog topics create orders --partitions 2",
    // The hash of this key selects partition 0.
    "proglog produce -t orders -p 1 -k bob pears",
    "proglog topics create payments",
    "printf '\\010\\226\\001' | proglog produce -t payments --delimiter '\\0'",
    "proglog groups reset billing -t orders --to earliest",
  ],
  files: {
    "orders.txt": "carl:plums\ndora:figs\n",
    "payment.proto": 'syntax = "proto3"; message Payment { uint32 cents = 1; }',
    "access.log": "GET /\n",
    "contexts.yaml":
      'contexts: { prod: { addr: "127.0.0.1:8400" }, backup: { addr: "127.0.0.1:8400" } }',
  },
  replacements: { "/var/log/nginx/": "" },
};

/** The definitions that the example of resumable answers assumes, and its result. */
function completeAnswers(code: string): string {
  return `const token = Deno.readTextFileSync("chat.token").trim();
const id = "page";
const streamOfTheModel = () => new Response("Hello").body;
${code.replace('"assistant-stream/', '"npm:assistant-stream@0.3.58/')}
for (const stream of [answer, again]) console.log(await new Response(stream).text());
`;
}

testWith(
  PROTOC,
  "docs/recipes.md: the commands print what the page shows",
  () =>
    Transcript.use("docs/recipes.md", OPTIONS, async (user) => {
      const read = (topic: string) =>
        user.type(`proglog consume -t ${topic} --format '%p %k %v\\n' | sort`);
      const orders = "0 carl plums\n0 carl plums\n0 dora figs\n1 bob pears\n";
      await user.runUntil("protobuf");
      assert.equal(await read("restored"), orders);
      await user.runUntil("copy");
      assert.equal(await read("restored"), "");
      await until(
        "the line is shipped",
        async () => await read("nginx") === "0  GET /\n",
      );
      await user.type("cp contexts.yaml ~/.proglog/config.yaml");
      await user.runRest();
      assert.equal(await read("orders-copy"), orders);
      user.write("answers.mjs", completeAnswers(user.block("answers").code));
      // `node` runs Deno here, which has its own variable for a CA.
      const trust = "DENO_CERT=$HOME/.proglog/ca.pem";
      assert.equal(
        await user.type(`${trust} node answers.mjs`),
        "Hello\nHello\n",
      );
    }),
);
