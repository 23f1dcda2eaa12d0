/** Tests that a dialog of `proglog console` does what it showed, and only once. */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { withConsole } from "./support/console_page.ts";
import { addFailedJob, connect } from "./support/console_sample.ts";

const queue = "workers";

testWith(
  chromium(),
  "the console confirms only what its dialog showed",
  (t) =>
    withConsole(async ({ page, cluster }) => {
      await using client = connect(cluster);
      const steps = {
        "previews a deletion again if its topic has changed": deleteTopic,
        "resets a queue to the previewed end": resetQueue,
        "names the queue of a job, and closes on navigation": leaveJobDialog,
        "stays open during a discard, and shows its error": discardEndedJob,
        "asks before it replaces JSON with other text": correctJob,
        "appends once for two presses of Enter": appendOnce,
      };
      for (const [name, step] of Object.entries(steps)) {
        await t.step(name, () => step(page, client));
      }
    }, { count: 1 }),
);

/** Goes to a page, and opens a dialog with a sequence of buttons. */
async function openDialog(page, hash: string, ...buttons: string[]) {
  await page.evaluate((hash) => location.hash = hash, hash);
  for (const name of buttons) await page.getByRole("button", { name }).click();
  return page.getByRole("dialog");
}

async function deleteTopic(page, client: ProglogClient): Promise<void> {
  const log = "orders";
  await client.topics.create(log);
  await client.produce(["a", "b"], { log });
  const dialog = await openDialog(
    page,
    "#logs/orders",
    "Actions for",
    "Delete…",
  );
  const confirm = async (records: string) => {
    await dialog.getByText(records, { exact: true }).waitFor();
    await dialog.getByRole("button", { name: "Delete" }).click();
  };
  await dialog.getByText("2 records", { exact: true }).waitFor();
  await client.topics.delete(log);
  await client.topics.create(log);
  await client.produce(["c"], { log });
  await confirm("2 records");
  await dialog.getByText("1 record", { exact: true }).waitFor();
  await client.produce(["d", "e"], { log });
  await confirm("1 record");
  await dialog.getByText("covers whatever is written").waitFor();
  await dialog.getByText("3 records", { exact: true }).waitFor();
  await client.produce(["f"], { log });
  await confirm("3 records");
  await dialog.waitFor({ state: "detached" });
  await assert.rejects(client.topics.describe(log), { code: "not_found" });
}

async function resetQueue(page, client: ProglogClient): Promise<void> {
  const log = "mail";
  await addFailedJob(client, log, "a");
  const dialog = await openDialog(
    page,
    "#queues/mail:workers",
    "Actions for",
    "Reset…",
  );
  await dialog.getByRole("combobox").selectOption({ label: "the end" });
  await dialog.getByText("skips 1 record").waitFor();
  await client.produce(["b", "c"], { log });
  await dialog.getByRole("button", { name: "Reset" }).click();
  await dialog.waitFor({ state: "detached" });
  const jobs = client.queues.jobs({ log, queue });
  assert.deepEqual(await Array.fromAsync(jobs, (job) => job.offset), [1, 2]);
}

async function leaveJobDialog(page, client: ProglogClient): Promise<void> {
  await addFailedJob(client, "alpha", "a");
  await addFailedJob(client, "beta", "b");
  await page.evaluate(() => location.hash = "#queues/alpha:workers");
  await page.getByRole("button", { name: "Actions for alpha" }).waitFor();
  await page.evaluate(() => location.hash = "#queues/beta:workers");
  await page.getByRole("button", { name: "Actions for beta" }).waitFor();
  await page.getByRole("button", { name: "Discard job 0" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("In the queue beta").waitFor();
  await page.goBack();
  await dialog.waitFor({ state: "detached" });
}

async function discardEndedJob(page, client: ProglogClient): Promise<void> {
  const dialog = await openDialog(
    page,
    "#queues/alpha:workers",
    "Discard job 0",
  );
  await client.queues.discardJobs({
    log: "alpha",
    queue,
    offsets: [0],
    drop: true,
  });
  const held = Promise.withResolvers();
  await page.route("**/DiscardJobs", held.resolve, { times: 1 });
  await dialog.getByRole("button", { name: "Discard" }).click();
  const route = await held.promise;
  await page.keyboard.press("Escape");
  await page.keyboard.press("Escape");
  assert.ok(await dialog.getByRole("button", { name: "Cancel" }).isDisabled());
  await route.continue();
  await dialog.getByRole("alert").getByText("Cannot discard job 0").waitFor();
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "detached" });
}

async function correctJob(page, client: ProglogClient): Promise<void> {
  await addFailedJob(client, "json", '{"to":"a"}');
  const dialog = await openDialog(page, "#queues/json:workers");
  await page.getByRole("button", { name: "Actions for json" }).waitFor();
  await page.getByRole("button", { name: "Correct job 0" }).click();
  await dialog.getByRole("textbox").fill('{"to":"b",}');
  const questions: string[] = [];
  page.once("dialog", (question) => {
    questions.push(question.message());
    question.dismiss();
  });
  await dialog.getByRole("button", { name: "Retry" }).click();
  assert.match(questions.join(), /not valid JSON/);
  const job = await client.queues.job({ log: "json", queue, offset: 0 });
  assert.equal(job.state, "retrying");
  await dialog.getByRole("button", { name: "Cancel" }).click();
}

async function appendOnce(page, client: ProglogClient): Promise<void> {
  await client.topics.create("prices");
  const dialog = await openDialog(page, "#logs/prices", "New record");
  await dialog.getByRole("textbox", { name: "Value" }).fill("7");
  const key = dialog.getByRole("textbox", { name: "Key" });
  await key.fill("plums");
  await key.press("Enter");
  await dialog.getByText("Appended at offset 0").waitFor();
  assert.ok(await dialog.getByRole("button", { name: "Append" }).isDisabled());
  await key.press("Enter");
  await dialog.getByRole("textbox", { name: "Value" }).fill("8");
  await key.press("Enter");
  await dialog.getByText("Appended at offset 1").waitFor();
  assert.equal((await client.logs.describe("prices")).nextOffset, 2);
}
