/** Tests what `proglog console` shows of packs, the archive and its failures. */
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { checkAccessibility, withConsole } from "./support/console_page.ts";
import {
  directoryArchive,
  enableArchive,
  runStorage,
} from "./support/storage.ts";

testWith(
  chromium(),
  "the console shows local packs, the archive and a failing backup",
  () =>
    withConsole(async ({ page, cluster, workspace }) => {
      await page.getByRole("link", { name: "Internals" }).click();
      const summary = page.getByLabel("Cluster summary");
      await cluster.run("produce", "a".repeat(50_000));
      await runStorage(cluster, "cluster", "pack");
      await summary.getByText(/^\d+ B for 50\.\d kB of records$/).waitFor();

      const archive = directoryArchive(workspace);
      await enableArchive(cluster, archive);
      await runStorage(cluster, "backup", "set", "--backup-every", "100ms");
      await summary.getByText(archive.url).waitFor();
      await summary.getByText("up to date").waitFor();

      await Deno.rename(workspace.path("archive"), workspace.path("away"));
      await cluster.run("produce", "b");
      await summary.locator(".warn", { hasText: "behind" }).waitFor();
      await page.locator("header .warn", { hasText: "cannot use the archive" })
        .waitFor();
      await page.getByRole("link", { name: "Overview" }).click();
      await page.getByLabel("Problems").getByText(/archive/).first().waitFor();
      await page.evaluate('location.hash = "#history"');
      await page.getByText(/^because it could not list/).first().waitFor();
      await checkAccessibility(page, "storage");
    }),
);
