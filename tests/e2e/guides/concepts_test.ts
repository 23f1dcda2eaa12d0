/** Runs the examples of docs/concepts.md and of its reference. */
import assert from "node:assert/strict";
import { TestCluster } from "../../cli/support/cluster.ts";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/concepts.md: the commands print what the page shows", () =>
  runPage("docs/concepts.md", { before: START_AGENT, fails: /# not found/ }));

Deno.test("docs/reference/records.md: a reader's producer fences its predecessor", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await cluster.create("orders", "figs");
  await cluster.create("bills");
  const { code } = (await readCodeBlocks("docs/reference/records.md"))
    .find(({ name }) => name === "fence");
  const example = new Function(
    "client",
    "subscription",
    `${code} return producer;`,
  );
  const startReader = async () => {
    const subscription = client.subscribe({ log: "orders", cursor: "billing" });
    for await (const _ of subscription) return example(client, subscription);
  };
  const first = await startReader();
  await first.send("first");
  await using second = await startReader();
  await second.send("second");
  await assert.rejects(first.send("late"), { code: "fenced" });
  assert.deepEqual(await cluster.values("bills"), ["first", "second"]);
});
