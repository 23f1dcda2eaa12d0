/** The steps of the console test that inspect the nodes and change nothing. */
import assert from "node:assert/strict";
import { checkAccessibility, type ConsoleSession } from "./console_page.ts";

/** Checks the nodes, the charts and the summaries of a healthy cluster. */
export async function checkClusterView(
  { page, cluster }: ConsoleSession,
): Promise<void> {
  await page.getByText("All 3 nodes are up; tolerates 1 more failure")
    .waitFor();
  for (const name of cluster.names) {
    await page.getByRole("row", { name: new RegExp(`^${name}`) }).waitFor();
  }
  await page.getByRole("img", { name: /^Commit latency.*: median/ })
    .waitFor();
  await page.getByText("There are no groups or cursors yet").waitFor();
  await page.getByRole("cell", { name: "default" }).waitFor();
  await checkAccessibility(page, "overview");

  await page.getByRole("link", { name: "Internals" }).click();
  for (const name of cluster.names) {
    const pass = new RegExp(`^segment scrub ${name} .* ago$`);
    await page.getByRole("row", { name: pass }).waitFor();
  }
  await page.getByRole("row", { name: /^queues 0 \d+,000 0%/ }).waitFor();
  await page.getByText(/^expire in 36\d days$/).waitFor();
  await checkAccessibility(page, "internals");
  await page.getByRole("link", { name: "Overview" }).click();
}

/** Checks that a status which arrives late moves no item of an open menu. */
export async function checkMenuIsStable(
  { page, cluster }: ConsoleSession,
): Promise<void> {
  const [name] = cluster.names;
  const locateItem = (text: string) =>
    page.getByRole("button", { name: text, disabled: false });
  const measureRemove = () =>
    locateItem("Remove…").evaluate((item) => item.offsetTop);
  const statusCalls = "**/proglog.v1.Admin/GetStatus";
  await page.route(
    statusCalls,
    (route) => route.fulfill({ status: 503, json: { code: "unavailable" } }),
  );
  await page.getByRole("row", { name: new RegExp(`^${name}.* unreachable`) })
    .waitFor();
  await page.getByRole("button", { name: `Actions for ${name}` }).click();
  const item = await locateItem("Remove…").elementHandle();
  const top = await measureRemove();
  await page.unroute(statusCalls);
  await locateItem("Drain…").waitFor();
  assert.equal(await item.textContent(), "Remove…");
  assert.equal(await measureRemove(), top);
  await page.keyboard.press("Escape");
}
