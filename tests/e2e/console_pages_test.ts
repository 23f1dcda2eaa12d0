/**
 * Tests the navigation, the vocabulary and the Overview page of `proglog console`, and
 * its share groups, schedules and filtered listings. The steps share one cluster.
 */
import assert from "node:assert/strict";
import { chromium } from "../interop/programs.ts";
import { axe } from "../support/browser_tools.ts";
import { testWith } from "../support/requirements.ts";
import {
  checkAccessibility,
  type ConsoleSession,
  openConsole,
  saveScreenshot,
  withConsole,
} from "./support/console_page.ts";
import {
  addDeadJob,
  addSampleData,
  addShareGroup,
  connect,
} from "./support/console_sample.ts";

/** Matches the stored names that no page may show. */
const STORED_NAME_PATTERN =
  /orders ?\/ ?\d|kafka\/|:ledger|^workers\b|queues? \/? ?workers|\d logs/im;
/** Matches the former terms. Only the internals have tables and log lines that use them. */
const FORMER_TERM_PATTERN =
  /\b(logs?|letters?|silent|subjects?|servers?|agents?)\b/i;

/** The fragment of each page, and a text that it shows when it has loaded. */
const PAGES: Readonly<Record<string, string>> = {
  "overview": "orders (share group packers)",
  "topics": "sessions/42",
  "topics/orders": '{"order":12}',
  "topics/orders:partitions": "Last record",
  "topics/orders:groups": "packers",
  "topics/orders:settings": "cleanup.policy",
  "logs/orders/1": "partition 1 of topic orders",
  "groups": "audit",
  "groups/billing": "partition 2 of topic orders",
  "groups/packers": "in partition 1 of topic orders",
  "cursors/audit": "topic sessions/42",
  "queues": "orders (share group packers)",
  "queues/mail:workers": "sales@example.com",
  "queues/mail:workers:dead": "550 mailbox unavailable",
  "queues/orders/1:kafka/packers:dead": '{"order":5}',
  "access": "Explain a decision",
  "internals": "Shared table",
  "history": "schedule digest of topic mail was set",
};

const STEPS: readonly [string, (session: ConsoleSession) => Promise<void>][] = [
  ["shows no retired word on any page", checkVocabulary],
  ["lists groups, share groups and cursors together", listReaders],
  ["opens the right page for each released link", followReleasedLinks],
  ["shows a share group's dead jobs, settings and queue", inspectShareGroup],
  ["says how far the history reaches back", checkHistoryCoverage],
  ["pauses and resumes all partitions of a queue", pauseQueue],
  ["inspects, runs and removes a schedule", manageSchedule],
  ["says that permissions have filtered a listing", checkFilteredListings],
  ["shows a wrong clock and a stuck queue with remedies", checkFindings],
  ["shows an unreachable node before dead jobs", loseNode],
];

testWith(
  chromium(),
  "the console presents topics, groups and queues",
  (t) =>
    withConsole(async (session) => {
      const { cluster, page } = session;
      await addSampleData(cluster);
      await addShareGroup(cluster);
      await cluster.run("topics", "create", "sessions/42");
      await cluster.run("produce", "--log", "sessions/42", "login");
      await cluster.run(
        "consume",
        "--log",
        "sessions/42",
        "--cursor",
        "audit",
        "-n",
        "1",
      );
      for (const [name, step] of STEPS) {
        if (await t.step(name, () => step(session))) continue;
        await saveScreenshot(page, `failed-${step.name}`);
      }
    }, { hasKafka: true }),
);

function open(page, fragment: string): Promise<void> {
  return page.evaluate((hash) => location.hash = hash, `#${fragment}`);
}

async function checkVocabulary({ page }: ConsoleSession): Promise<void> {
  for (const [fragment, loadedText] of Object.entries(PAGES)) {
    await open(page, fragment);
    await page.locator("main").getByText(loadedText).first().waitFor();
    await page.getByText("Loading…").first().waitFor({ state: "detached" });
    await saveScreenshot(page, `page-${fragment.replace(/\W/g, "-")}`);
    const text = await page.locator("body").innerText();
    assert.doesNotMatch(text, STORED_NAME_PATTERN);
    if (["internals", "history"].includes(fragment)) continue;
    assert.doesNotMatch(text, FORMER_TERM_PATTERN);
  }
}

async function listReaders({ page }: ConsoleSession): Promise<void> {
  const views = page.getByRole("navigation", { name: "Views" });
  assert.deepEqual(
    await views.getByRole("link").allTextContents(),
    ["Overview", "Topics", "Groups", "Queues", "Access", "Internals"],
  );
  await views.getByRole("link", { name: "Groups" }).click();
  const rows = [
    /^billing group empty 0 orders 12 records/,
    /^packers share group empty 0 orders/,
    /^audit cursor idle – payments none/,
    /^audit cursor idle – sessions\/42 none/,
  ];
  for (const name of rows) await page.getByRole("row", { name }).waitFor();
  assert.equal(await page.locator("tbody tr").count(), rows.length);
  assert.equal(await page.getByText("may be incomplete").count(), 0);
}

async function followReleasedLinks({ page }: ConsoleSession): Promise<void> {
  const links = [
    ["cluster", "Overview", "Overview"],
    ["logs", "Topics", "Topics"],
    ["logs/payments", "Topics", "Topics / payments"],
    ["logs/sessions/42", "Topics", "Topics / sessions/42"],
    ["cursors", "Groups", "Groups"],
    ["cursors/audit", "Groups", "Groups / audit"],
    ["queues/:workers", "Queues", "Queues"],
    ["queues/mail:workers", "Queues", "Queues / mail"],
    ["history", "Internals", "Internals"],
    ["cursors/kafka/billing", "Groups", "Groups / billing"],
  ];
  for (const [fragment, view, title] of links) {
    await open(page, fragment);
    await page.locator("h2", { hasText: new RegExp(`^${title}$`) }).waitFor();
    await page.locator("header [aria-current]", { hasText: view }).waitFor();
  }
  await page.waitForURL(/#groups\/billing$/);
}

async function inspectShareGroup({ page }: ConsoleSession): Promise<void> {
  await open(page, "groups/packers");
  await page.getByLabel("Settings").getByText("earliest").waitFor();
  const jobs = page.getByLabel("Jobs", { exact: true }).getByRole("listitem");
  await jobs.nth(2).waitFor();
  await checkAccessibility(page, "share-group");
  assert.equal(await page.getByRole("button", { name: "Reset…" }).count(), 0);
  await page.getByText("To reset a share group, open its queue").waitFor();
  const job = jobs.filter({ hasText: "in partition 1 of topic orders" });
  await job.getByRole("button", { name: '{"order":5}' }).click();
  await job.locator("pre", { hasText: '"order": 5' }).waitFor();
  await job.getByRole("button", { name: "Retry" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Retry" }).click();
  await job.waitFor({ state: "detached" });
  assert.equal(await jobs.count(), 2);

  await page.getByRole("link", { name: "orders (share group packers)" })
    .click();
  await page.getByText("All 3 partitions: 10 open, 2 dead").waitFor();
  await page.getByRole("link", { name: /Failed$/ }).click();
  await page.getByText(/All 3 partitions: 10 open, \d+ failed, 2 dead/)
    .waitFor();
  await page.goBack();
  await page.getByLabel("Partition").selectOption({ index: 1 });
  await page.getByText('{"order":5}').waitFor();
  // The member has released these jobs, so they are due although they have failed.
  assert.equal(await page.getByRole("button", { name: /^Retry/ }).count(), 0);
  await checkAccessibility(page, "queue-partition");
}

async function checkHistoryCoverage({ page }: ConsoleSession): Promise<void> {
  await open(page, "history");
  await page.getByText("This history reaches back only to").waitFor();
}

async function pauseQueue({ page }: ConsoleSession): Promise<void> {
  const title = "orders (share group packers)";
  for (const [action, suffix] of [["Pause", " (paused)"], ["Resume", ""]]) {
    await open(page, "queues/orders/1:kafka/packers");
    await page.getByLabel(`Actions for ${title}`).click();
    await page.getByRole("button", { name: action }).click();
    await page.getByText(`${action}d share group packers`).waitFor();
    await open(page, "queues");
    await page.getByRole("cell", { name: title + suffix, exact: true })
      .waitFor();
  }
}

async function manageSchedule({ page, cluster }: ConsoleSession) {
  await open(page, "queues/mail:workers");
  await page.getByRole("button", { name: "Discard job 1" }).waitFor();
  assert.equal(await page.getByRole("button", { name: /^Retry/ }).count(), 0);
  const dialog = page.getByRole("dialog");
  const choose = async (item: string, button: string) => {
    await page.getByLabel("Actions for schedule digest").click();
    await page.getByRole("button", { name: item }).click();
    await dialog.getByRole("button", { name: button }).click();
    await dialog.waitFor({ state: "detached" });
  };
  await page.getByRole("button", { name: "Inspect digest" }).click();
  await dialog.getByText('"report": "sales"').waitFor();
  assert.match(
    await dialog.innerText(),
    /Author\s+root\s+Last run\s+never\s+Next run\s+\d{4}-.*\s+Last error\s+none/,
  );
  await checkAccessibility(page, "schedule");
  await dialog.getByRole("button", { name: "Close" }).click();

  await choose("Run now…", "Run now");
  await page.getByRole("link", { name: "3 Open" }).waitFor();
  await page.getByText('{"report":"sales"}').waitFor();
  await choose("Remove…", "Cancel");
  await using client = connect(cluster);
  assert.equal((await client.queue("mail").schedules()).length, 1);
  // A topic has its schedules too, because it may have no queue.
  await open(page, "topics/mail:settings");
  await page.getByText("cleanup.policy").waitFor();
  await choose("Remove…", "Remove");
  await page.getByLabel("Schedules").waitFor({ state: "detached" });
  assert.deepEqual(await client.queue("mail").schedules(), []);
}

async function checkFilteredListings({ cluster, workspace }: ConsoleSession) {
  const grant = ["--grant", "admin:cluster"];
  const token = await cluster.run("users", "create", "ops", ...grant);
  const path = workspace.path("ops.token");
  await Deno.writeTextFile(path, token);
  await openConsole(cluster, ["--token-file", path], async ({ page }) => {
    const emptyTexts = {
      topics: "You can see no topics",
      groups: "You can see no groups or cursors",
      queues: "You can see no queues",
      overview: "You can see no topics",
    };
    for (const [view, text] of Object.entries(emptyTexts)) {
      await open(page, view);
      await page.getByText(text).waitFor();
      await page.getByText(/may be incomplete.* you lack \w+:/).waitFor();
      await saveScreenshot(page, `filtered-${view}`);
    }
  });
}

/** Replaces two responses, because a test can neither set a clock nor wedge a queue. */
async function checkFindings({ page }: ConsoleSession): Promise<void> {
  const clock = { problem: "its clock is wrong", remedy: "Correct the clock" };
  const findings = ["node-2", "node-3"].map((node) => (
    { severity: "care", node, ...clock }
  ));
  await page.route(
    "**/findings",
    (route) => route.fulfill({ json: findings }),
  );
  const idle = { workers: 1, running: 0, oldestMs: "3600000" };
  const queues = await page.evaluate(async () => {
    const response = await fetch("/proglog.v1.Queues/ListQueues", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: "{}",
    });
    return (await response.json()).queues;
  });
  const mail = { ...queues.find(({ log }) => log === "mail"), ...idle };
  await page.route(
    "**/ListQueues",
    (route) => route.fulfill({ json: { queues: [mail] } }),
  );
  try {
    await open(page, "overview");
    // A new page checks for stuck queues at once.
    await page.reload();
    await page.evaluate(axe.source);
    const notices = page.getByLabel("Problems").locator(".notice");
    await notices.getByText("Restart its workers").waitFor();
    const [first, second, ...others] = await notices.allInnerTexts();
    assert.match(first, /^node-2, node-3: its clock is wrong\s+Correct the/);
    assert.match(second, /mail/);
    assert.deepEqual(others.map((text) => text.split("\n")[0]), [
      "Queue mail has 1 dead job",
    ]);
  } finally {
    await page.unrouteAll();
  }
}

async function loseNode({ page, cluster }: ConsoleSession): Promise<void> {
  {
    await using client = connect(cluster);
    await addDeadJob(client, "texts");
  }
  const [name] = cluster.others(await cluster.leader());
  await cluster.agent(name).stop("SIGKILL");
  await open(page, "overview");
  const notices = page.getByLabel("Problems").locator(".notice");
  await notices.first().getByText(`proglog cluster remove ${name}`).waitFor();
  await notices.last().getByText(/^3 queues have dead jobs: mail, /).waitFor();
  assert.equal(await notices.filter({ hasText: "dead job" }).count(), 1);
  await page.getByRole("row", { name: new RegExp(`^${name}.* unreachable`) })
    .waitFor();
  const sections = await page.locator("main > section").evaluateAll((all) =>
    all.map(({ ariaLabel }) => ariaLabel)
  );
  assert.deepEqual(sections, ["Problems", "Nodes", "Past hour"]);
  await checkAccessibility(page, "node-down");
}
