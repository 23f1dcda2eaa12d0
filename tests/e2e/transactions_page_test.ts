/** Runs the native examples of docs/transactions.md, and checks the records that they store. */
import assert from "node:assert/strict";
import type { LogRecord, ProglogClient } from "../../net/client/mod.ts";
import { TestCluster } from "../cli/support/cluster.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { until, Workspace } from "./support/process.ts";

const BLOCKS = await readCodeBlocks("docs/transactions.md");
/** The commands of each shell block, without "proglog" and comments. */
const [TRANSFER, ENQUEUE, PROCESSORS] = BLOCKS.filter(({ language }) =>
  language === "sh"
).map(({ code }) =>
  code.trim().split("\n").map((line) => line.replace(/^proglog | +# .*/g, ""))
);

Deno.test("docs/transactions.md: the transfer is applied once", async () => {
  await using cluster = await TestCluster.start();
  const { name, code } = BLOCKS.find(({ language }) => language === "json")!;
  const file = `${cluster.directory}/${name}`;
  await Deno.writeTextFile(file, code);
  const run = (line: string) =>
    cluster.run(line.replace(name, file).split(" "));
  for (const line of TRANSFER) assert.equal((await run(line)).code, 0, line);
  assert.match((await run(TRANSFER.at(-1)!)).err, /appends\[0\]/);
  assert.deepEqual(await cluster.values("anna"), ["-10"]);
  assert.deepEqual(await cluster.values("ben"), ["+10"]);
});

Deno.test("docs/transactions.md: the increment example adds one", async () => {
  await using cluster = await TestCluster.start();
  await cluster.run(["logs", "create", "stock", "--compact"]);
  await cluster.client.produce({ key: "sold", value: "4" }, { log: "stock" });
  const { code } = BLOCKS.find(({ name }) => name === "increment")!;
  await new Function("client", `return (async () => {${code}})()`)(
    cluster.client,
  );
  assert.deepEqual(await cluster.values("stock"), ["4", "5"]);
});

Deno.test("docs/transactions.md: the job is enqueued once", async () => {
  await using cluster = await TestCluster.start();
  for (const line of ENQUEUE) {
    assert.equal((await cluster.run(line.split(" "))).code, 0, line);
  }
  assert.deepEqual(await cluster.values("shipments"), ["ship"]);
});

Deno.test("docs/transactions.md: concurrent runs of the update example lose no increment", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await client.topics.create("stock", {
    partitionCount: 3,
    configs: { "cleanup.policy": "compact" },
  });
  await client.topic("stock").produce({ key: "sold", value: "4" }, {
    partition: 2,
  });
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

for (
  const { name, code } of BLOCKS.filter(({ language, name }) =>
    language === "ts" && name !== "increment" && name !== "update"
  )
) {
  Deno.test(`docs/transactions.md: the ${name} example bills each order`, () =>
    checkBills((cluster) => {
      const client: ProglogClient = cluster.connect();
      const example = new Function(
        "client",
        "toBill",
        `return (async () => {${code}})()`,
      );
      // An example ends only when its client is closed.
      const ended = Promise.allSettled([example(client, toBill)]);
      return async () => {
        await client.close();
        await ended;
      };
    }));
}

for (const line of PROCESSORS) {
  Deno.test(`docs/transactions.md: ${line} bills each order`, () =>
    Workspace.use((workspace) =>
      checkBills(({ address }) => {
        const args = line.split(" ").map((word) =>
          word === "./bill.sh" ? "tr a-z A-Z" : word
        );
        const child = workspace.spawn([
          ...args,
          "--insecure",
          "--addr",
          address,
        ]);
        return async () => {
          child.kill("SIGTERM");
          const { code, stderr } = await child.output();
          assert.equal(code, 0, new TextDecoder().decode(stderr));
        };
      })
    ));
}
