/**
 * Tests `proglog console` in a browser against three agents: operator
 * workflows, access control, and responsiveness with many logs and records. The
 * steps run in order and share one cluster.
 */
import assert from "node:assert/strict";
import { axe } from "../support/browser_tools.ts";
import { isProglogError, type ProglogClient } from "../../net/client/mod.ts";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import type { Cluster } from "./support/cluster.ts";
import {
  checkAccessibility,
  type ConsoleSession,
  saveScreenshot,
  withConsole,
} from "./support/console_page.ts";
import {
  checkUnknownLag,
  exportAndResend,
} from "./support/console_topic_steps.ts";
import {
  checkClusterView,
  checkMenuIsStable,
} from "./support/console_cluster_steps.ts";
import { connect } from "./support/console_sample.ts";
import { until } from "./support/process.ts";

/**
 * The number of logs to create. `PROGLOG_LOGS=100000` tests the maximum and
 * prints how the page performed.
 */
const LOG_COUNT_DEFAULT = 2_000;
const LOG_COUNT = Number(Deno.env.get("PROGLOG_LOGS") ?? LOG_COUNT_DEFAULT);
const CREATE_CONCURRENCY = 64;

const STEPS: readonly [string, (session: ConsoleSession) => Promise<void>][] = [
  ["shows the nodes, their load and a health summary", checkClusterView],
  ["keeps the items of an open menu in place", checkMenuIsStable],
  ["previews and rejects the removal of a live node", planRemoval],
  ["filters logs by a part of their name", findLog],
  ["finds records by text, JavaScript, offset and time", findRecords],
  ["shows exact JSON numbers and each record's time", checkExactValues],
  ["appends a record and shows it live and as hex", writeRecord],
  ["deletes and resets a cursor after a preview", moveCursor],
  ["inspects, retries and discards jobs", repairJobs],
  ["finds a job by ID, and shows results, limits and schedules", findJob],
  ["creates, grows, searches and configures a topic", manageTopic],
  ["shows a group in one row and resets it after a preview", resetGroup],
  ["exports and resends records byte for byte", exportAndResend],
  ["never shows an unknown lag as safe", checkUnknownLag],
  ["drains a node and returns it to service", drainNode],
  ["trims, limits and deletes a log", changeLogs],
  ["supports keyboard navigation", navigateByKeyboard],
  ["follows 10,000 records per second", followFastLog],
  ["lists thousands of logs", checkManyLogs],
  ["charts the time before the page was opened", checkEarlierHistory],
  ["reports a killed node", loseNode],
  ["rejects unauthorized requests", checkAccessControl],
];

testWith(
  chromium(),
  "the console lets an operator inspect and manage a cluster",
  (t) =>
    withConsole(async (session) => {
      const { workspace, cluster } = session;
      const lines = Array.from(
        { length: 50 },
        (_, n) => JSON.stringify({ n, level: n % 10 === 0 ? "error" : "info" }),
      );
      const stdin = `${lines.join("\n")}\n`;
      await workspace.run(["produce", ...cluster.addresses], { stdin });
      for (const [name, step] of STEPS) {
        if (!await t.step(name, () => step(session))) {
          await saveScreenshot(session.page, "failed");
          break;
        }
      }
    }),
);

async function planRemoval({ page, cluster }: ConsoleSession): Promise<void> {
  const leader = await cluster.leader();
  await act(page, leader, "Remove…");
  const dialog = page.getByRole("dialog");
  await dialog.getByText(/3 of 3 reachable, 2 needed/).first().waitFor();
  await dialog.getByText(/alive/).first().waitFor();
  const remove = dialog.getByRole("button", { name: "Remove" });
  assert.equal(await remove.isDisabled(), true);
  await checkAccessibility(page, "remove");
  await page.keyboard.press("Escape");
  await dialog.waitFor({ state: "hidden" });
}

/** Opens the actions menu of a table row and clicks the item `name`. */
async function act(page, rowName: string, name: string): Promise<void> {
  await page.getByRole("button", { name: `Actions for ${rowName}` }).click();
  await page.getByRole("button", { name }).click();
}

async function findLog({ page }: ConsoleSession): Promise<void> {
  await openView(page, "Topics");
  await page.getByRole("row", { name: /^default 1 50/ }).waitFor();
  await checkAccessibility(page, "logs");
  const search = page.getByLabel("Search names");
  await search.fill("x");
  await page.getByText("No name matches “x”").waitFor();
  await search.fill("FAU");
  await page.getByRole("link", { name: "default" }).click();
}

async function findRecords({ page }: ConsoleSession): Promise<void> {
  await page.getByText("Live, newest first; 50 records").waitFor();
  const code = page.getByLabel("JavaScript filter");
  await code.fill("json.level === ");
  await page.getByText("Available variables").waitFor();
  await code.fill("value.level === 'error'");
  await page.getByText("The filter failed on 50 records: value is not defined")
    .waitFor();
  await code.fill("({ json }) => json.level === 'error'");
  await page.getByText("5 of 50 records match").waitFor();
  await page.getByLabel("Search text").fill('"N":40');
  await page.getByText("1 of 50 records match").waitFor();
  await code.fill("");
  await page.getByLabel("Search text").fill("");
  await page.getByRole("combobox", { name: "From" }).selectOption("offset");
  await page.getByRole("spinbutton", { name: "Offset" }).fill("48");
  await page.getByText("2 records, oldest first, up to the end").waitFor();
  await page.getByRole("combobox", { name: "From" }).selectOption("time");
  await page.getByText("50 records, oldest first").waitFor();
  await page.getByLabel("Time", { exact: true }).fill("2099-01-01T00:00:01");
  await page.getByText("There is no record at or after this time").waitFor();
  await page.getByRole("combobox", { name: "From" }).selectOption("newest");
}

/**
 * Checks that JSON numbers keep their digits, and that records appended
 * separately show their own times even when they are read in one batch.
 */
async function checkExactValues(
  { page, cluster }: ConsoleSession,
): Promise<void> {
  const log = ["--log", "exact"];
  await cluster.run("topics", "create", "exact");
  const order = '{"id":9007199254740993,"price":1.10}';
  for (const value of [order, "later"]) {
    await cluster.run("produce", ...log, value);
  }
  const times = await cluster.run("consume", ...log, "--format", "%t\\n");
  const seconds = times.trim().split("\n").map((time) => time.slice(11, 23));
  assert.notEqual(seconds[0], seconds[1]);
  await openView(page, "Topics");
  await page.getByRole("link", { name: "exact" }).click();
  await page.getByText("Live, newest first; 2 records").waitFor();
  const shown = await page.getByRole("listitem").locator("time")
    .allTextContents();
  assert.deepEqual(shown.reverse(), seconds);
  await page.getByRole("listitem").last().getByRole("button").click();
  const expanded = await page.locator(".record-details pre").textContent();
  assert.equal(expanded, '{\n  "id": 9007199254740993,\n  "price": 1.10\n}');
  await openView(page, "Topics");
  await page.getByRole("link", { name: "default" }).click();
}

async function writeRecord({ page }: ConsoleSession): Promise<void> {
  await page.getByRole("button", { name: "New record" }).click();
  await page.getByLabel("Value").fill('{"by":"me"}');
  await checkAccessibility(page, "produce");
  await page.getByRole("button", { name: "Append" }).click();
  await page.getByText("Appended at offset 50").waitFor();
  await page.keyboard.press("Escape");
  const first = page.getByRole("listitem").first();
  await first.getByText('{"by":"me"}').waitFor();
  await first.getByRole("button").click();
  await page.getByText('"by": "me"').waitFor();
  await checkAccessibility(page, "records");
  await page.getByRole("combobox", { name: "As" }).selectOption("hex");
  await page.getByText("7b 22 62 79 22 3a 22 6d 65 22 7d").first().waitFor();
  await page.getByRole("combobox", { name: "As" }).selectOption("auto");
}

async function moveCursor({ page }: ConsoleSession): Promise<void> {
  await openView(page, "Groups");
  await page.getByText("There are no groups or cursors yet").waitFor();
  await putCursor(page);
  await page.getByRole("link", { name: "billing" }).click();
  await page.getByRole("row", { name: /^topic default 51 records/ }).waitFor();
  await checkAccessibility(page, "cursors");
  const rowName = "topic default";
  const expectedText = /skips 51 records/;
  await applyChange(page, { rowName, action: "Delete", expectedText });
  await page.getByText("There is no cursor billing").waitFor();
  await putCursor(page);
  await act(page, rowName, "Reset…");
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("combobox").selectOption("START_TIME");
  // A browser reports a date such as February 30 as an empty value.
  await dialog.getByLabel("Time", { exact: true }).fill("");
  await dialog.getByText("Enter a valid date and time.").waitFor();
  assert.ok(await dialog.locator("button.danger").isDisabled());
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await dialog.waitFor({ state: "hidden" });
  await applyChange(page, { rowName, action: "Reset", expectedText });
  await page.getByRole("cell", { name: "none" }).waitFor();
}

async function repairJobs({ page }: ConsoleSession): Promise<void> {
  const name = { log: "shop/jobs", queue: "mail/eu" };
  const worker = { worker: "me" };
  await call(page, "Logs/Create", { name: name.log });
  await page.request.post(new URL("/log.v1.Log/Produce", page.url()).href, {
    headers: { origin: new URL(page.url()).origin },
    data: {
      log: name.log,
      records: ["<b>a</b>", "b", "c"].map((value) => ({ value: btoa(value) })),
    },
  });
  const take = { options: name, count: 3, waitMs: 5_000, leaseMs: 300_000 };
  await call(page, "Queues/TakeJobs", { ...take, ...worker });
  const results = [
    { offset: "0", outcome: "OUTCOME_DEAD", reason: "<i>550</i>" },
    { offset: "1", outcome: "OUTCOME_RETRY", retryAfterMs: "3600000" },
  ].map((result) => ({ ...result, attempt: 1 }));
  await call(page, "Queues/SettleJobs", { ...name, ...worker, results });
  await openView(page, "Groups");
  await page.getByRole("row", { name: /^billing cursor/ }).waitFor();
  assert.equal(await page.getByRole("row", { name: /^mail/ }).count(), 0);

  await openView(page, "Overview");
  await page.getByRole("link", { name: "has 1 dead job" }).click();
  await page.getByText("<i>550</i>").waitFor();
  await page.getByRole("button", { name: "<b>a</b>" }).click();
  await page.locator("pre", { hasText: "<b>a</b>" }).waitFor();
  await checkAccessibility(page, "dead-jobs");
  const confirm = async (
    button: string,
    action: string,
    expectedText: string,
  ) => {
    await page.getByRole("button", { name: button }).click();
    await page.getByRole("dialog").getByRole("button", { name: action })
      .click();
    await page.getByText(expectedText).waitFor();
  };
  await confirm("Retry job 0", "Retry", "Retried job 0.");
  await page.getByText("No dead jobs.").waitFor();
  await page.getByRole("link", { name: "1 Running" }).click();
  await confirm("Discard job 2", "Discard", "Discarded job 2.");
  await page.getByRole("link", { name: "1 Failed" }).click();
  await confirm("Discard all", "Discard", "Discarded 1 job.");
  const pauseNotice = page.getByText("This queue is paused");
  await act(page, "shop/jobs (mail/eu)", "Pause");
  await pauseNotice.waitFor();
  await act(page, "shop/jobs (mail/eu)", "Resume");
  await pauseNotice.waitFor({ state: "hidden" });

  await openView(page, "Queues");
  await page.getByRole("row", {
    name: /^shop\/jobs \(mail\/eu\) 1 1 0 0 0 2 #0/,
  })
    .waitFor();
  await checkAccessibility(page, "queues");
  await call(page, "Logs/Delete", { name: name.log });
  await call(page, "Logs/Delete", { name: `${name.log}.dead` });
}

async function findJob({ page, cluster }) {
  await using client = connect(cluster);
  await client.topics.create("invoices", { partitionCount: 2 });
  const queue = client.queue("invoices", { attemptsMax: 1, runningMax: 1 });
  // The keys "a" and "d" are in partitions 0 and 1.
  const id = "eu:42/<b>%";
  await queue.add("good", { id: "good", key: "a" });
  await queue.add("bad", { id, key: "d" });
  const worker = queue.work(({ data }) => {
    if (data === "bad") throw new Error("<i>550</i>");
    return { total: 12 };
  });
  await queue.waitFor("good");
  await assert.rejects(queue.waitFor(id));
  await worker.close();
  await queue.schedule("tick", { everyMs: 1_000, overlap: false });
  await queue.schedule("digest", { cron: "0 8 1 1 *", timeZone: "Asia/Tokyo" });

  await page.goto(new URL("#queues/invoices:workers", page.url()).href);
  await page.getByText("at most 1 running").waitFor();
  await page.getByRole("row", {
    name: /digest .*Asia\/Tokyo\) root never \d{4}/,
  })
    .waitFor();
  await act(page, "schedule digest", "Run now…");
  await page.getByRole("dialog").getByRole("button", { name: "Run now" })
    .click();
  await page.getByText(/^Added job digest@/).waitFor();
  await page.getByRole("row", { name: /digest/ }).getByRole("link").waitFor();
  await page.getByRole("link", { name: "Recent Results" }).click();
  await page.getByText('Result: {"total":12}').waitFor();
  await page.getByRole("button", { name: '"good"' }).click();
  await page.locator("pre", { hasText: '"total": 12' }).waitFor();
  await checkAccessibility(page, "job-results");

  const search = page.getByLabel("Show the job with this ID");
  await search.fill("missing");
  await search.press("Enter");
  await page.getByRole("alert").getByText(/missing/).waitFor();
  await search.fill(id);
  await search.press("Enter");
  await page.getByText("in partition 1 of topic invoices").waitFor();
  await page.locator("pre", { hasText: /<i>550<\/i>\s+at / }).waitFor();
  await checkAccessibility(page, "job-by-id");
  await page.getByRole("button", { name: /^Retry job/ }).click();
  await page.getByRole("button", { name: "Correct the value" }).click();
  const value = page.getByRole("dialog").getByLabel("Value");
  assert.equal(await value.inputValue(), '"bad"');
  await value.fill('"corrected"');
  await page.getByRole("dialog").getByRole("button", { name: "Retry" }).click();
  await page.getByText(/^Retried job/).waitFor();
  assert.partialDeepStrictEqual(await queue.get(id), {
    state: "ready",
    data: "corrected",
  });
  await page.getByRole("row", { name: /tick/ }).getByRole("link").click();
  await page.getByText(/^tick@/).first().waitFor();

  await openView(page, "Queues");
  await call(page, "Logs/Delete", { name: "invoices", wholeTopic: true });
  await call(page, "Logs/Delete", { name: "invoices/1.dead" });
}

async function manageTopic({ page }: ConsoleSession): Promise<void> {
  await openView(page, "Topics");
  await page.getByRole("button", { name: "New topic" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Name").fill("sales");
  await dialog.getByLabel("Partitions").fill("2");
  await dialog.getByText("Creates sales with 2 partitions.").waitFor();
  await dialog.getByRole("button", { name: "Create" }).click();
  await page.getByText("There is nothing here yet").waitFor();
  const rowName = "sales";
  await applyChange(page, {
    rowName,
    action: "Add partitions",
    expectedText: /Adds 1 partition\./,
  });
  for (const partition of [2, 0, 1]) {
    const records = [{ value: btoa(`sale ${partition}`) }];
    await call(page, "TopicRecords/Produce", {
      topic: "sales",
      partition,
      records,
    });
  }
  await page.getByText("Live, newest first; 3 records").waitFor();
  const values = await page.locator(".records .text").allTextContents();
  assert.deepEqual(values, ["sale 1", "sale 0", "sale 2"]);
  await page.getByLabel("JavaScript filter").fill("record.partition === 2");
  await page.getByText("1 of 3 records match").waitFor();
  await applyChange(page, {
    rowName,
    action: "Change settings",
    fill: ["Maximum age", "3d"],
    expectedText: /No records are deleted|Nothing is lost/,
  });
  await page.getByText(/^3 partitions, 3 records, .*keeps 3 days/).waitFor();
  await page.getByRole("link", { name: "Partitions" }).click();
  await page.getByRole("link", { name: "Partition 2" }).click();
  await page.getByText("This page covers only partition 2").waitFor();
  await openView(page, "Topics");
  await page.getByRole("row", { name: /^sales 3 3 / }).waitFor();
  assert.equal(await page.getByRole("row", { name: /^sales/ }).count(), 1);
}

async function resetGroup({ page }: ConsoleSession): Promise<void> {
  const name = "reports #1";
  await call(page, "Groups/Reset", {
    name,
    topics: ["sales"],
    start: "START_EARLIEST",
  });
  await openView(page, "Groups");
  await page.getByRole("row", {
    name: /^reports #1 group empty 0 sales 3 records .* if unread/,
  })
    .waitFor();
  await page.getByRole("link", { name }).click();
  await page.getByRole("button", { name: "Reset…" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("The group skips 3 records.").waitFor();
  await dialog.getByRole("combobox").selectOption("relative");
  await dialog.getByLabel("Partition").fill("2");
  await dialog.getByText("The group skips 1 record.").waitFor();
  await saveScreenshot(page, "shift");
  await dialog.getByLabel("Partition").fill("");
  await dialog.getByText("The group skips 3 records.").waitFor();
  await dialog.getByRole("button", { name: "Reset" }).click();
  await page.getByRole("row", { name: /^sales none/ }).waitFor();
  await checkAccessibility(page, "group");
  await page.getByRole("link", { name: "sales", exact: true }).click();
  const expectedText = /3 records, about .*, will be deleted/;
  await applyChange(page, { rowName: "sales", action: "Delete", expectedText });
  await page.getByRole("button", { name: "New topic" }).waitFor();
}

/** Calls an RPC of the `proglog.v1` package from within the page. */
async function call(page, name: string, request: object): Promise<void> {
  await page.evaluate(([name, body]) =>
    fetch(`/proglog.v1.${name}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: body ?? "",
    }).then((response) => response.text()), [name, JSON.stringify(request)]);
}

async function putCursor(page): Promise<void> {
  const put = { name: "billing", start: "START_EARLIEST" };
  await call(page, "Consumers/PutCursor", put);
  await page.getByRole("row", { name: /default 51 records/ })
    .waitFor();
}

/**
 * A change to make through a confirmation dialog, and what the dialog must
 * show.
 */
interface DialogChange {
  /** The name of the row whose actions menu is opened. */
  readonly rowName: string;
  /** The menu item to click. */
  readonly action: string;
  /** A form field to fill in. */
  readonly fill?: readonly [label: string, value: string];
  /** Text that the dialog's preview must contain. */
  readonly expectedText: RegExp;
  /** Whether the confirmation button must be disabled. */
  readonly isRejected?: boolean;
}

/**
 * Opens a confirmation dialog and checks its preview. Confirms the change, or
 * cancels it if it is expected to be rejected.
 */
async function applyChange(page, options: DialogChange): Promise<void> {
  const { rowName, action: name, fill, expectedText, isRejected = false } =
    options;
  await act(page, rowName, `${name}…`);
  const dialog = page.getByRole("dialog");
  if (fill !== undefined) await dialog.getByLabel(fill[0]).fill(fill[1]);
  await dialog.getByText(expectedText).first().waitFor();
  await checkAccessibility(page, `${name.split(" ")[0]}-${rowName}`);
  const button = dialog.locator("button.danger");
  assert.equal(await button.isDisabled(), isRejected, `${name} ${rowName}`);
  await (isRejected ? dialog.getByRole("button", { name: "Cancel" }) : button)
    .click();
  await dialog.waitFor({ state: "hidden" });
}

async function drainNode({ page, cluster }: ConsoleSession): Promise<void> {
  await openView(page, "Overview");
  const rowName = await cluster.leader();
  const expectedText = /2 of 3 reachable, 2 needed, tolerates 0 more failures/;
  await applyChange(page, { rowName, action: "Drain", expectedText });
  const row = page.getByRole("row", { name: rowName });
  await row.getByText("drained").waitFor();
  assert.notEqual(await cluster.leader(), rowName);
  await checkAccessibility(page, "drained");
  await act(page, rowName, "Return to service");
  await row.getByText("voter").waitFor();
  await openHistory(page);
  await page.getByText(`drained ${rowName}`).first().waitFor();
}

async function changeLogs({ page, workspace, cluster }: ConsoleSession) {
  await openView(page, "Topics");
  await page.getByRole("button", { name: "New topic" }).click();
  await page.getByLabel("Name", { exact: true }).fill("old");
  await page.getByLabel("Maximum age").fill("2d");
  await checkAccessibility(page, "create");
  await page.getByRole("button", { name: "Create" }).click();
  await page.getByText("0 records, 0 B; keeps 2 days").waitFor();
  await page.getByRole("link", { name: "Records", exact: true }).click();
  const produce = ["produce", "--log", "old", ...cluster.addresses];
  await workspace.run(produce, { stdin: "x\n".repeat(10) });
  const rowName = "old";
  const limit = "Change retention";
  await applyChange(page, {
    ...{ rowName, action: "Trim", expectedText: /^4 records/ },
    fill: ["Records below offset", "4"],
  });
  await page.getByText("6 records, offsets 4 to 9").waitFor();
  // The dialog fetches its preview only once, so the records must be old enough
  // by then.
  const preview = [
    "topics",
    "set",
    rowName,
    "--retention-age",
    "1s",
    "--dry-run",
  ];
  await until("the records are older than 1 s", async () => {
    const { stdout } = await workspace.run([...preview, ...cluster.addresses]);
    return stdout.includes("6 records");
  });
  await applyChange(page, {
    ...{ rowName, action: limit, expectedText: /^6 records/ },
    fill: ["Maximum age", "1s"],
  });
  await page.getByText("0 records, 0 B; keeps 1 s").waitFor();
  await applyChange(page, {
    rowName,
    action: "Delete",
    expectedText: /Nothing is lost/,
  });
  await page.getByRole("link", { name: "default" }).click();
  await applyChange(page, {
    ...{
      rowName: "default",
      action: limit,
      expectedText: /^No records are deleted/,
    },
    fill: ["Maximum age", "7d"],
  });
  await page.getByText("51 records, offsets 0 to 50").waitFor();
  await page.getByText("keeps 7 days").waitFor();
  const expectedText = /^Cannot delete/;
  await applyChange(page, {
    rowName: "default",
    action: "Delete",
    expectedText,
    isRejected: true,
  });
  await openView(page, "Topics");
  assert.equal(await page.getByRole("link", { name: "old" }).count(), 0);
}

async function navigateByKeyboard({ page }: ConsoleSession): Promise<void> {
  await page.keyboard.press("2");
  await page.getByRole("link", { name: "default" }).press("Enter");
  // The keys act on the rows that are displayed, so all must have arrived.
  await page.getByText("Live, newest first; 51 records").waitFor();
  await page.getByRole("listitem").nth(50).waitFor();
  await page.getByRole("listitem").first().getByRole("button").focus();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await page.getByText('"n": 49').waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("level");
  await page.getByText("50 of 51 records match").waitFor();
  await page.getByLabel("Search text").fill("");
}

/**
 * Produces 30,000 records while the page follows the log, and checks that the
 * list stays bounded.
 */
async function followFastLog(
  { page, cluster }: ConsoleSession,
): Promise<void> {
  await page.getByText("Live, newest first; 51 records").waitFor();
  await page.evaluate(`
    globalThis.longestMs = 0;
    new PerformanceObserver((list) => {
      for (const { duration } of list.getEntries()) {
        longestMs = Math.max(longestMs, duration);
      }
    }).observe({ type: "longtask" });
  `);
  await produceEvenly(cluster);
  await page.getByText("Live, newest first; 30,051 records").waitFor();
  assert.equal(await page.getByRole("listitem").count(), 200);
}

/**
 * Creates many logs, then checks paging, sorting and searching for the last
 * one.
 */
async function checkManyLogs({ page, cluster }: ConsoleSession) {
  await using client = connect(cluster);
  let next = 0;
  const create = async () => {
    while (next < LOG_COUNT) await createLog(client, `many/${next++}`);
  };
  await Promise.all(Array.from({ length: CREATE_CONCURRENCY }, create));
  await openView(page, "Overview");
  await page.evaluate("longestMs = 0");
  const sinceMs = performance.now();
  await openView(page, "Topics");
  await page.getByRole("link", { name: "many/0", exact: true }).waitFor();
  const listMs = performance.now() - sinceMs;
  await page.getByRole("button", { name: "Show 300" }).click();
  await page.getByText("The first 300 by name").waitFor();
  const search = page.getByLabel("Search names");
  await saveScreenshot(page, "many");
  // Role queries are slow on a large table, so use CSS selectors here.
  await page.locator(".sort", { hasText: "Size" }).click();
  await page.locator("tbody tr:first-child a[href='#logs/default']").waitFor();
  await page.locator(".after", { hasText: "The first 300 by size" }).waitFor();
  const last = `many/${LOG_COUNT - 1}`;
  await search.pressSequentially(last);
  await page.getByRole("row").nth(1).getByText(last).waitFor();
  if (LOG_COUNT > LOG_COUNT_DEFAULT) await printPageStats(page, listMs);
  await page.getByRole("link", { name: last }).click();
  await page.getByText("There is nothing here yet").waitFor();
}

/** Creates a log, retrying if a leader change leaves the outcome unknown. */
async function createLog(client: ProglogClient, name: string): Promise<void> {
  try {
    await client.logs.create(name);
  } catch (error) {
    if (isProglogError(error, "already_exists")) return;
    if (!isProglogError(error, "outcome_unknown")) throw error;
    await createLog(client, name);
  }
}

async function printPageStats(page, listMs: number): Promise<void> {
  const session = await page.context().newCDPSession(page);
  await session.send("HeapProfiler.collectGarbage");
  const { usedSize } = await session.send("Runtime.getHeapUsage");
  console.log(
    `${LOG_COUNT} logs: the list after ${
      Math.round(listMs)
    } ms, longest task ${await page
      .evaluate("longestMs")} ms, ${Math.round(usedSize / 1e6)} MB of heap`,
  );
}

/** Produces 1,000 records ten times per second for three seconds. */
async function produceEvenly(cluster: Cluster): Promise<void> {
  const client = connect(cluster);
  const record = JSON.stringify({ text: "x".repeat(80) });
  const records = Array.from({ length: 1_000 }, () => record);
  for (let n = 0; n < 30; n++) {
    const pause = new Promise((resolve) => setTimeout(resolve, 100));
    await client.produce(records);
    await pause;
  }
  await client.close();
}

/**
 * Reloads the page and checks that charts and history cover the time before the
 * reload, which an operator needs after an incident.
 */
async function checkEarlierHistory({ page }: ConsoleSession): Promise<void> {
  const openedMs = Date.now();
  await openView(page, "Overview");
  await page.reload();
  await page.evaluate(axe.source);
  const chart = page.getByRole("img", { name: /^Appended since \d\d:/ });
  const label = await chart.getAttribute("aria-label");
  const since = /since (\S+):/.exec(label ?? "")?.[1] ?? "";
  const clock = new Date(openedMs - 10_000).toTimeString().slice(0, 8);
  assert.ok(since < clock || since > "23:50", `${label} at ${clock}`);
  await openHistory(page);
  await page.getByText(/^root created the topic many/).first().waitFor();
}

async function loseNode({ page, cluster }: ConsoleSession): Promise<void> {
  const dead = await cluster.leader();
  await cluster.agent(dead).stop("SIGKILL");
  await openView(page, "Overview");
  await page.getByText(`${dead} unreachable; tolerates 0 more failures`)
    .waitFor();
  await page.getByLabel("Problems").getByText(`proglog cluster remove ${dead}`)
    .waitFor();
  await openHistory(page);
  // A busy machine may have changed leaders earlier. The newest event is listed
  // first.
  await page.getByText(`took over from ${dead}`).first().waitFor();
  await page.getByText(`${dead} stopped responding and is unreachable now`)
    .first().waitFor();
  await checkAccessibility(page, "history");
}

async function checkAccessControl(
  { url, page }: ConsoleSession,
): Promise<void> {
  const { origin, port } = new URL(url);
  const status = async (init: RequestInit, target = origin) => {
    const response = await fetch(target, { redirect: "manual", ...init });
    await response.body?.cancel();
    return response.status;
  };
  assert.equal(await status({}), 403);
  assert.equal(await status({}, `${origin}/explain`), 403);
  assert.equal(await status({}, `${origin}/findings`), 403);
  assert.equal(
    await status({}, url),
    403,
    "the login link must work only once",
  );
  const [cookie] = await page.context().cookies();
  const headers = { cookie: `${cookie!.name}=${cookie!.value}` };
  assert.equal(await status({ headers }), 200);
  const foreignOrigin = { ...headers, origin: "http://stranger.example" };
  assert.equal(await status({ headers: foreignOrigin }), 403);
  const other = await fetchAsHost(`stranger.example:${port}`, {
    port: Number(port),
    cookie: headers.cookie,
  });
  assert.match(other, /^HTTP\/1.1 403 /);
}

/**
 * Sends a request to the local console with a foreign Host header, as DNS
 * rebinding would, and returns the raw response.
 */
async function fetchAsHost(
  host: string,
  { port, cookie }: { readonly port: number; readonly cookie: string },
): Promise<string> {
  const connection = await Deno.connect({ hostname: "127.0.0.1", port });
  const head =
    `GET / HTTP/1.1\r\nHost: ${host}\r\nCookie: ${cookie}\r\nConnection: close\r\n\r\n`;
  await connection.write(new TextEncoder().encode(head));
  return await new Response(connection.readable).text();
}

/** Opens a view from the navigation bar. A breadcrumb can have the same name. */
function openView(page: ConsoleSession["page"], name: string): Promise<void> {
  return page.getByRole("navigation", { name: "Views" })
    .getByRole("link", { name }).click();
}

async function openHistory(page: ConsoleSession["page"]): Promise<void> {
  await openView(page, "Internals");
  await page.getByRole("link", { name: "History" }).click();
}
