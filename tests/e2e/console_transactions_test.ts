/** Tests the open transactions in `proglog console`. */
import assert from "node:assert/strict";
import { chromium } from "../interop/programs.ts";
import { freePort } from "../support/free_port.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { testWith } from "../support/requirements.ts";
import { TransactionalProducer } from "../support/transactional_producer.ts";
import { checkAccessibility, withConsole } from "./support/console_page.ts";

testWith(
  chromium(),
  "the console shows an open transaction, and aborts it after a preview",
  async () => {
    const port = await freePort();
    await withConsole(async ({ page, cluster, workspace }) => {
      const [ca, cert, key] = ["ca", "root-client", "root-client-key"].map((
        name,
      ) => Deno.readTextFileSync(workspace.path(`config/${name}.pem`)));
      await using kafka = await KafkaClient.connect(port, {
        tls: { ca, cert, key },
      });
      await cluster.run("topics", "create", "orders");
      await cluster.run("produce", "--log", "orders", "before");
      const id = "billing-6f1c2a9e-52d7-4b0e-9a43-7c1d5e8f3b20-1";
      const producer = await TransactionalProducer.start(kafka, id);
      await producer.send({ topic: "orders" }, ["a", "b"]);
      await cluster.run("produce", "--log", "orders", "after");

      for (const view of ["logs", "topics"]) {
        await page.evaluate(`location.hash = "#${view}/orders"`);
        await page.getByText("withholds 3 records").waitFor();
        await page.getByRole("combobox", { name: "From" }).selectOption(
          "beginning",
        );
        await page.getByText("oldest first, up to an open transaction")
          .waitFor();
        await page.getByRole("button", { name: "Export…" }).click();
        const dialog = page.getByRole("dialog");
        await dialog.getByText("withholds 3 records").waitFor();
        await dialog.getByText("The file ends before offset 1").waitFor();
        if (view === "topics") await checkAccessibility(page, "export");
        await dialog.getByRole("button", { name: "Close" }).click();
        await page.getByRole("link", { name: "open transaction" }).click();
        await page.getByLabel("Open transactions").waitFor();
      }
      const table = page.getByLabel("Open transactions");
      await table.getByRole("row", { name: /root topic orders .* 3 records/ })
        .waitFor();
      await checkAccessibility(page, "transactions");
      await table.getByLabel(`Abort ${id}`).click();
      await page.getByText("The abort discards 2 records").waitFor();
      await page.getByRole("button", { name: "Abort transaction" }).click();
      await table.waitFor({ state: "detached" });
      assert.equal(
        await cluster.run("consume", "--log", "orders"),
        "before\nafter\n",
      );
    }, { count: 1, args: () => ["--kafka-addr", `127.0.0.1:${port}`] });
  },
);
