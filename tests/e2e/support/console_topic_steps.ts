/** Steps of the console's browser test that share a topic with unusual records. */
import assert from "node:assert/strict";
import { checkAccessibility, type ConsoleSession } from "./console_page.ts";

const TOPIC = "shop.inventory.reservations.confirmed.eu-central-1.v2";
const RECORDS = [
  { value: "\x1b[32mINFO\x1b[0m started" },
  { key: "\u202ekey", value: "invoice\u202efdp.exe" },
  { value: '\ufeff{"id":9007199254740993}\r\n', empty_key: true },
  { key: "deleted", tombstone: true },
  {
    key_base64: "/wA=",
    value_base64: "AP/+",
    timestamp_ms: 1_700_000_000_000,
    headers: [
      { name: "a", value_base64: "gA==" },
      { name: "a", value: "" },
      { name: "b", is_null: true },
    ],
  },
];

/** Checks how the records are shown, resends one, and compares an export with `consume`. */
export async function exportAndResend(
  { page, cluster, workspace }: ConsoleSession,
): Promise<void> {
  const produce = (topic: string, stdin: string, ...args: string[]) =>
    workspace.run([
      "produce",
      "--topic",
      topic,
      "--json-input",
      ...args,
      ...cluster.addresses,
    ], { stdin });
  const consume = (topic: string) =>
    cluster.run(
      "consume",
      "--topic",
      topic,
      "--json",
      "--consistency",
      "linearizable",
    );
  const parse = (text: string) =>
    text.trim().split("\n").map((line) => {
      const { offset: _offset, append_time_ms: _time, ...record } = JSON.parse(
        line,
      );
      return record;
    });
  for (const topic of [TOPIC, "imported"]) {
    await cluster.run("topics", "create", topic, "--partitions", "3");
  }
  await produce(
    TOPIC,
    RECORDS.map((record) => JSON.stringify(record)).join("\n"),
    "--partition",
    "2",
  );
  await page.getByLabel("Search names").fill("reservations");
  await page.getByRole("link", { name: TOPIC }).click();
  await page.getByText("INFO started").waitFor();
  await page.getByText("invoice\\u{202e}fdp.exe").waitFor();
  assert.doesNotMatch(await page.locator("main").innerText(), /\u202e/);

  const dialog = page.getByRole("dialog");
  await page.getByRole("button", { name: "00 ff fe" }).click();
  await page.getByRole("button", { name: "Resend…" }).click();
  await dialog.getByRole("button", { name: "Resend" }).dblclick();
  await dialog.getByText("Appended to partition 2 at offset 5").waitFor();
  await checkAccessibility(page, "resend");
  await dialog.getByRole("button", { name: "Close" }).click();

  await page.getByRole("combobox", { name: "From" }).selectOption("beginning");
  await page.getByText("6 records, oldest first").waitFor();
  await page.getByRole("button", { name: "Export…" }).click();
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    dialog.getByRole("button", { name: "Download" }).click(),
  ]);
  assert.equal(download.suggestedFilename(), `${TOPIC}.jsonl`);
  const exported = await Deno.readTextFile(await download.path());
  await dialog.getByRole("button", { name: "Close" }).click();
  assert.equal(exported, await consume(TOPIC));
  const records = parse(exported);
  assert.deepEqual(records[5], records[4]);
  await produce("imported", exported, "--keep-partitions");
  assert.deepEqual(parse(await consume("imported")), records);
  await cluster.run("topics", "delete", "imported", "--yes");
}

/** Checks each page for a group that has no offset in the partition with the records. */
export async function checkUnknownLag(
  { page, cluster }: ConsoleSession,
): Promise<void> {
  const group = "console-consumer-warehouse-sync-eu-central-1-production";
  await cluster.run(
    "groups",
    "reset",
    group,
    "--topic",
    TOPIC,
    "--partition",
    "0",
    "--to",
    "latest",
    "--yes",
  );
  for (const view of ["overview", `groups/${group}`, "groups"]) {
    await page.evaluate(`location.hash = "#${view}"`);
    const row = page.getByRole("row", { name: /up to 6 .*unknown/ }).first();
    await row.waitFor();
    const overflow = await row.evaluate((row) => {
      const card = row.closest("section")!;
      return card.scrollWidth - card.clientWidth;
    });
    assert.equal(overflow, 0, `long names hide a column of ${view}`);
  }
  await checkAccessibility(page, "groups");
  await cluster.run("topics", "delete", TOPIC, "--yes");
}
