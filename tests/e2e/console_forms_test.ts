/**
 * Tests that an edit of a form in `proglog console` takes effect before any timer or
 * event that follows it, also if the page is too busy to paint in between.
 */
import assert from "node:assert/strict";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { type ConsoleSession, withConsole } from "./support/console_page.ts";

testWith(
  chromium(),
  "the console acts on the latest edit of a form",
  (t) =>
    withConsole(async (session) => {
      await session.cluster.run("produce", "first", "second", "third");
      await t.step(
        "keeps an edit that is made when a search is due",
        () => editWhenSearchIsDue(session),
      );
      await t.step(
        "does not confirm a change with the preview of another",
        () => confirmDirectlyAfterEdit(session),
      );
    }, { count: 1 }),
);

async function editWhenSearchIsDue({ page }: ConsoleSession): Promise<void> {
  await page.evaluate(() => location.hash = "#logs/default");
  await page.getByText("Live, newest first; 3 records").waitFor();
  await page.evaluate(async () => {
    const form = document.querySelector("[role=search]");
    const search = form.querySelector("[aria-label='Search text']");
    search.value = "second";
    search.dispatchEvent(new Event("input"));
    // The search is scheduled within 100 ms, and is due before the busy loop ends.
    await new Promise((resolve) => setTimeout(resolve, 100));
    const busyUntil = performance.now() + 1_000;
    while (performance.now() < busyUntil);
    const start = form.querySelector("select");
    start.value = "beginning";
    start.dispatchEvent(new Event("change"));
  });
  await page.getByText("1 of 3 records match").waitFor();
  const start = page.getByRole("combobox", { name: "From" });
  assert.equal(await start.inputValue(), "beginning");
  await page.getByText("1 of 3 records match, oldest first").waitFor();
}

async function confirmDirectlyAfterEdit(
  { page }: ConsoleSession,
): Promise<void> {
  await page.getByRole("button", { name: "Actions for default" }).click();
  await page.getByRole("button", { name: "Trim…" }).click();
  const dialog = page.getByRole("dialog");
  const offset = dialog.getByLabel("Records below offset");
  await offset.fill("1");
  await dialog.getByText("1 record", { exact: true }).waitFor();
  assert.ok(await dialog.locator("button.danger").isEnabled());
  const isDisabled = await offset.evaluate(async (input) => {
    // This task runs directly after the edit, as a key press that is waiting would.
    const nextTask = new Promise((resolve) => setTimeout(resolve));
    input.value = "3";
    input.dispatchEvent(new Event("input"));
    await nextTask;
    return input.form.querySelector("button.danger").disabled;
  });
  assert.ok(isDisabled, "the preview of 1 record permits a trim of 3");
  await dialog.getByText("3 records", { exact: true }).waitFor();
}
