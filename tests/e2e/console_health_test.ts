/** Tests that the console's header agrees with `proglog status`. */
import assert from "node:assert/strict";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { withConsole } from "./support/console_page.ts";

/** Keeps a busy machine from causing an election, which would change the finding. */
const STABLE_LEADER = { args: () => ["--election-timeout=5s"] };

testWith(
  chromium(),
  "the console's header reports a leader that Kafka clients cannot reach",
  () =>
    withConsole(async ({ cluster, workspace, page }) => {
      const header = page.getByRole("banner");
      await page.evaluate(() => location.hash = "#topics");
      const leader = await cluster.leader();
      const [follower] = cluster.others(leader);
      await cluster.agent(follower).stop("SIGTERM");
      await cluster.launch(follower, ["--kafka-addr", "127.0.0.1:0"]);
      const problem = `${leader}: lacks the Kafka listener`;
      await header.getByText(problem).waitFor();
      const { stdout } = await workspace.run(["status", ...cluster.addresses]);
      assert.ok(stdout.includes(problem), stdout);

      await cluster.run("cluster", "transfer-leader", "--to", follower);
      await header.getByText("All 3 nodes are up").waitFor();
      await cluster.run("status", "--check");
    }, STABLE_LEADER),
);
