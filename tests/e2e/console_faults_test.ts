/**
 * Tests that the console makes no false statement if a clock is wrong, a poll fails, a
 * restore is incomplete, or the partitions of a queue differ. The steps share one cluster.
 */
import assert from "node:assert/strict";
import { positionLabel } from "../../cli/commands/copy/copy_target.ts";
import {
  PAUSE_LABEL,
  UNCHECKED,
} from "../../core/cluster/logs/retention_pause.ts";
import { DAY_MS } from "../../core/timing/time.ts";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { type ConsoleSession, withConsole } from "./support/console_page.ts";
import { connect } from "./support/console_sample.ts";

const STEPS: readonly [string, (session: ConsoleSession) => Promise<void>][] = [
  ["names the partition that a statement covers", checkPartitions],
  ["says that some partitions lack a queue", checkMissingPartitions],
  ["says that a restore is incomplete", checkIncompleteRestore],
  ["marks the values of a failed poll as out of date", checkFailedPolls],
  ["marks the values as out of date while a poll hangs", checkHangingPolls],
  ["drops the records of a deleted topic", checkRecreatedTopic],
  ["does not call a stopping node drained", checkStoppingNode],
  ["blames no permission that it has not checked", checkUnknownPermissions],
  ["does not deny incidents that it cannot know", checkEmptyHistory],
  ["warns of ages from a leader with a wrong clock", checkLeaderClock],
  ["computes ages with the cluster's clock", checkLocalClock],
];

testWith(
  chromium(),
  "the console reports faults correctly",
  (t) =>
    withConsole(async (session) => {
      const { cluster, page } = session;
      await cluster.run("topics", "create", "pay", "--partitions", "2");
      await cluster.run("queues", "set", "pay");
      await cluster.run("produce", "--topic", "pay", "-p", "1", "a", "b");
      for (const [name, step] of STEPS) {
        await t.step(name, () => step(session));
        await page.unrouteAll({ behavior: "ignoreErrors" });
      }
    }),
);

function open(page, fragment: string): Promise<void> {
  return page.evaluate((hash) => location.hash = hash, `#${fragment}`);
}

/** Changes the JSON of each response to a method before the page receives it. */
function changeResponses(page, method: string, change): Promise<void> {
  return page.route(`**/${method}`, async (route) => {
    const json = await (await route.fetch()).json();
    change(json);
    await route.fulfill({ json });
  });
}

async function checkPartitions({ page, cluster }: ConsoleSession) {
  await cluster.run("queues", "pause", "--topic", "pay", "-p", "1");
  await open(page, "queues/pay:workers");
  await page.getByText("No open jobs in partition 0.").waitFor();
  await page.getByText(/Oldest job: #0 in partition 1/).waitFor();
  await page.getByText("This queue is paused in partition 1.").waitFor();
  await open(page, "queues/pay/1:workers");
  await page.getByRole("button", { name: "Discard job 0" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Discard" })
    .click();
  await page.getByText("Discarded job 0 in partition 1.").waitFor();
}

async function checkMissingPartitions({ page, cluster }: ConsoleSession) {
  await using client = connect(cluster);
  await client.topics.create("texts", { partitionCount: 3 });
  await client.queues.put({ log: "texts", queue: "workers" });
  await open(page, "queues/texts:workers");
  await page.getByText("Queue texts exists in only 1 of 3 partitions")
    .waitFor();
}

async function checkIncompleteRestore({ page }: ConsoleSession) {
  const labels = { [PAUSE_LABEL]: UNCHECKED, [positionLabel("1.1")]: "0 0" };
  const addLabels = (log) => log.settings = { ...log.settings, labels };
  await changeResponses(page, "proglog.v1.Logs/Describe", addLabels);
  await changeResponses(page, "proglog.v1.Logs/List", ({ logs }) => {
    logs.filter(({ name }) => name === "pay").forEach(addLabels);
  });
  for (const fragment of ["topics", "topics/pay", "logs/pay/1"]) {
    await open(page, "access");
    await page.getByText("Explain a decision").waitFor();
    await open(page, fragment);
    await page.getByText("The restore of topic pay is incomplete").waitFor();
  }
}

async function checkFailedPolls({ page }: ConsoleSession) {
  const json = { code: "unavailable", message: "There is no leader" };
  const polls = [
    ["overview", "Queues/ListQueues", "Oldest job"],
    ["overview", "Log/GetServers", "Uptime"],
    ["queues/pay:workers", "Queues/ListQueues", "All 2 partitions"],
    ["logs/pay/1", "Logs/Describe", "offsets 0 to 1"],
  ];
  const notice = page.getByText(`are out of date. ${json.message}`);
  for (const [fragment, method, loadedText] of polls) {
    await open(page, fragment);
    await page.getByText(loadedText).first().waitFor();
    await page.route(
      `**/*.${method}`,
      (route) => route.fulfill({ status: 503, json }),
    );
    await notice.waitFor();
    await page.unrouteAll();
    await notice.waitFor({ state: "detached" });
  }
}

async function checkHangingPolls({ page, cluster }: ConsoleSession) {
  await using client = connect(cluster);
  await client.queue("pay").schedule("rent", { everyMs: DAY_MS });
  const polls = [
    ["overview", "Log/GetServers", "Uptime"],
    ["queues/pay:workers", "Queues/ListQueues", "All 2 partitions"],
    ["queues/pay:workers", "Queues/ListSchedules", "Next run"],
  ];
  const notice = page.getByText("are out of date. No response");
  for (const [fragment, method, loadedText] of polls) {
    await open(page, fragment);
    await page.getByText(loadedText).first().waitFor();
    const { promise, resolve } = Promise.withResolvers<void>();
    await page.route(
      `**/*.${method}`,
      (route) => promise.then(() => route.continue()),
    );
    await notice.waitFor();
    resolve();
    await page.unrouteAll({ behavior: "wait" });
    await notice.waitFor({ state: "detached" });
  }
}

async function checkRecreatedTopic({ page, cluster }: ConsoleSession) {
  await cluster.run("topics", "create", "notes");
  await cluster.run("produce", "--topic", "notes", "old note");
  await open(page, "logs/notes");
  await page.getByText("old note").waitFor();
  await cluster.run("topics", "delete", "notes", "--yes");
  await cluster.run("topics", "create", "notes");
  await cluster.run("produce", "--topic", "notes", "new note");
  await page.getByText("new note").waitFor();
  assert.equal(await page.getByText("old note").count(), 0);
}

async function checkStoppingNode({ page }: ConsoleSession) {
  const check = { name: "not_draining", problem: "the agent is stopping" };
  await changeResponses(page, "proglog.v1.Admin/GetStatus", (status) => {
    if (status.nodeName === "node-3") status.failedChecks = [check];
  });
  await open(page, "overview");
  await page.getByLabel("Nodes").getByText("stopping").waitFor();
}

async function checkUnknownPermissions({ page }: ConsoleSession) {
  const json = { code: "unavailable", message: "There is no leader" };
  await page.route(
    "**/*.Access/Explain",
    (route) => route.fulfill({ status: 503, json }),
  );
  await open(page, "groups");
  await page.getByText("No groups or cursors are listed.").waitFor();
}

async function checkEmptyHistory({ page }: ConsoleSession) {
  const json = { explanations: [], events: [], findings: [] };
  await page.route("**/explain", (route) => route.fulfill({ json }));
  await open(page, "history");
  await page.getByText("The available log lines show no").waitFor();
}

async function checkLeaderClock({ page }: ConsoleSession) {
  await changeResponses(page, "proglog.v1.Admin/GetStatus", (status) => {
    if (status.logs[0].raft.isLeader) status.nowMs = `${Date.now() + DAY_MS}`;
  });
  await open(page, "queues");
  await page.getByText(/^The ages may be wrong, because \S+ leads/).waitFor();
}

async function checkLocalClock({ page }: ConsoleSession) {
  await page.evaluate((skewMs) => {
    const { now } = Date;
    Date.now = () => now() + skewMs;
  }, 3 * DAY_MS);
  await open(page, "queues/pay/1:workers");
  await page.getByText("This machine's clock is 3 d ahead of").waitFor();
  for (const fragment of ["queues/pay/1:workers", "topics"]) {
    await open(page, fragment);
    await page.getByText(/ ago/).first().waitFor();
    assert.doesNotMatch(await page.innerText("main"), /3 d(ays)? ago/);
  }
}
