/** Runs the examples of docs/transactions.md, and checks the records that they store. */
import assert from "node:assert/strict";
import type { LogRecord, ProglogClient } from "../../../net/client/mod.ts";
import { TestCluster } from "../../cli/support/cluster.ts";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import { START_AGENT, Transcript } from "../../support/transcript.ts";
import { until, Workspace } from "../support/process.ts";

const BLOCKS = await readCodeBlocks("docs/transactions.md");

Deno.test("docs/transactions.md: the commands print what the page shows", () =>
  Transcript.use(
    "docs/transactions.md",
    { before: START_AGENT },
    async (transcript) => {
      await transcript.runRest();
      // The balance of 20 covers only one of these withdrawals.
      const output = await transcript.type(
        "for n in 1 2 3; do node account.mjs anna -15 & done | sort",
      );
      assert.equal(output, `balance 5\n${"insufficient funds\n".repeat(2)}`);
    },
  ));

Deno.test("docs/reference/jobs.md: the increment example adds one", async () => {
  await using cluster = await TestCluster.start();
  await cluster.run(["topics", "create", "stock", "--compact"]);
  await cluster.client.produce({ key: "sold", value: "4" }, { log: "stock" });
  const { code } = (await readCodeBlocks("docs/reference/jobs.md"))
    .find(({ name }) => name === "increment")!;
  await new Function("client", `return (async () => {${code}})()`)(
    cluster.client,
  );
  assert.deepEqual(await cluster.values("stock"), ["4", "5"]);
});

Deno.test("docs/transactions.md: concurrent runs of the update example lose no increment", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await client.topics.create("stock", {
    partitionCount: 3,
    configs: { "cleanup.policy": "compact" },
  });
  await client.topic("stock").produce(
    { key: "sold", value: "4" },
    { partition: 2 },
  );
  const { code } = BLOCKS.find(({ name }) => name === "update")!;
  const example = new Function("client", `return (async () => {${code}})()`);
  await Promise.all(Array.from({ length: 8 }, () => example(client)));
  const { value } = await client.get("sold", { log: "stock" });
  assert.equal(new TextDecoder().decode(value), "12");
});

/** Starts a processor, waits for its bills, and stops it with the function that it returns. */
async function checkBills(
  start: (cluster: TestCluster) => () => Promise<void>,
): Promise<void> {
  await using cluster = await TestCluster.start();
  await cluster.create("orders", "figs", "plums");
  await cluster.create("bills");
  const stop = start(cluster);
  await until(
    "both orders are billed",
    async () => (await cluster.values("bills")).length >= 2,
  ).finally(stop);
  assert.deepEqual((await cluster.values("bills")).sort(), ["FIGS", "PLUMS"]);
}

function toBill({ value }: LogRecord): string {
  return new TextDecoder().decode(value).toUpperCase();
}

Deno.test("docs/transactions.md: the transform example bills each order", () =>
  checkBills((cluster) => {
    const client: ProglogClient = cluster.connect();
    const { code } = BLOCKS.find(({ name }) => name === "transform")!;
    const example = new Function(
      "client",
      "toBill",
      `return (async () => {${code}})()`,
    );
    // The example ends only when its client is closed.
    const ended = Promise.allSettled([example(client, toBill)]);
    return async () => {
      await client.close();
      await ended;
    };
  }));

Deno.test("docs/transactions.md: `work --to` bills each order", () =>
  Workspace.use((workspace) =>
    checkBills(({ address }) => {
      const child = workspace.spawn([
        ...["work", "--topic", "orders", "--workers", "8"],
        ...["--exec", "tr a-z A-Z", "--to", "bills"],
        ...["--insecure", "--addr", address],
      ]);
      return async () => {
        child.kill("SIGTERM");
        const { code, stderr } = await child.output();
        assert.equal(code, 0, new TextDecoder().decode(stderr));
      };
    })
  ));
