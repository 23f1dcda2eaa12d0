/** Tests a console that stays open while another cluster takes over the addresses. */
import assert from "node:assert/strict";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { restoreInPlace, startWithOldData } from "./support/cluster_restore.ts";
import { withConsole } from "./support/console_page.ts";

testWith(
  chromium(),
  "the console says that the cluster has changed, and shows nothing of the new one",
  () =>
    withConsole(async ({ cluster, page }) => {
      await page.getByText("The node is up").waitFor();

      await restoreInPlace(cluster);
      await page.getByRole("banner").getByText("The cluster has changed")
        .waitFor();
      for (const view of ["overview", "topics", "history"]) {
        await page.evaluate((hash) => location.hash = hash, `#${view}`);
        assert.match(
          await page.innerText("main"),
          /^This console is bound to cluster \w+, but cluster \w+ .* link\.$/,
        );
      }
      const readHistory = async () => (await fetch("/explain")).text();
      assert.match(
        await page.evaluate(readHistory),
        /"message":"Cannot serve cluster/,
      );

      await startWithOldData(cluster, cluster.names);
      await page.getByText("The node is up").waitFor();
      await page.getByLabel("Events", { exact: true }).waitFor();
    }, { count: 1 }),
);
