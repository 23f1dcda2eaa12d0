// Runs the everyday tasks of docs/recipes.md in a shell, and checks their effects.

import assert from "node:assert/strict";
import { TestCluster } from "../cli/support/cluster.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { succeeds, testWith } from "../support/requirements.ts";
import { program } from "../e2e/support/process.ts";

const PROTOC = { name: "protoc", isMet: succeeds("protoc", ["--version"]) };
const PROTO = 'syntax = "proto3"; message Payment { uint32 cents = 1; }';

testWith(PROTOC, "docs/recipes.md: the everyday tasks work", async () => {
  await using cluster = await TestCluster.start();
  const { client, directory } = cluster;
  const { code } = (await readCodeBlocks("docs/recipes.md")).find(({ name }) =>
    name === "everyday"
  );
  // The records of this test are less than an hour old.
  const lines = code.replace("--until 1h", "--until 0s").match(/^proglog .*/gm);
  const runNext = () => runInShell(cluster, lines.shift());

  for (const topic of ["orders", "restored", "payments"]) {
    await client.topics.create(topic, { partitionCount: 2 });
  }
  await client.produce(Array.from({ length: 50 }, (_, n) => `v${n}`), {
    log: "orders/1",
  });
  await client.produce(new Uint8Array([8, 150, 1]), { log: "payments" });
  await client.groups.reset("billing", { topics: ["orders"], offset: 42 });
  await cluster.create("jobs");
  await client.queues.put({ log: "jobs", queue: "workers" });
  Deno.writeTextFileSync(`${directory}/orders.txt`, "anna:plums\n");
  Deno.writeTextFileSync(`${directory}/payment.proto`, PROTO);

  await runNext();
  assert.equal(
    (await cluster.run(["consume", "-t", "orders", "-k", "anna"])).out,
    "plums\n",
  );
  assert.match(await runNext(), /^(v\d+\n){50}plums\n$/);
  await runNext();
  assert.equal((await cluster.values("orders/1")).at(-1), "v42");
  assert.equal(await runNext(), "cents: 150\n");
  assert.match(await runNext(), /orders +1 +42 +43\n/);
  await runNext();
  for (const suffix of ["", "/1"]) {
    assert.deepEqual(
      await cluster.values(`restored${suffix}`),
      await cluster.values(`orders${suffix}`),
    );
  }
  await runNext();
  const { recordCount, partitionCount } = await client.topics.describe(
    "orders",
  );
  assert.deepEqual([recordCount, partitionCount], [0, 2]);
  await runInShell(cluster, lines[0]);
  await runNext();
  assert.deepEqual(await cluster.values("jobs"), ["send the invoice"]);
  assert.match(await runNext(), /paused/);
  assert.match(await runNext(), /resumed/);
  assert.deepEqual(lines, []);
});

/** Runs a command line that must succeed, and returns its stdout. */
async function runInShell(
  { address, directory }: TestCluster,
  line: string,
): Promise<string> {
  const { code, stdout, stderr } = await new Deno.Command("sh", {
    args: ["-ec", `proglog() { ${program().join(" ")} "$@"; }; ${line}`],
    cwd: directory,
    env: {
      CONFIG_DIR: directory,
      PROGLOG_ADDR: address,
      PROGLOG_INSECURE: "true",
    },
  }).output();
  const decoder = new TextDecoder();
  assert.equal(code, 0, `${line}\n${decoder.decode(stderr)}`);
  return decoder.decode(stdout);
}
