/** Tests that a command that raises the feature level says so, also in a dry run. */
import assert from "node:assert/strict";
import { MAIL } from "../../support/queue_fixture.ts";
import { captureWarnings } from "../../support/warnings.ts";
import { TestCluster } from "../support/cluster.ts";

/** Starts a cluster that has been upgraded at level 3, and has a queue and a cursor. */
async function startUpgraded() {
  const settings = { featureLevelPin: 3 };
  const cluster = await TestCluster.start(settings);
  await cluster.create("jobs", "a", "b");
  await cluster.client.queues.put(MAIL);
  await cluster.client.cursors.put({ log: "jobs", cursor: "audit" });
  await cluster.stop();
  settings.featureLevelPin = undefined;
  await cluster.resume();
  return cluster;
}

async function getLevel({ client }: TestCluster) {
  return (await client.status()).featureLevel.level;
}

/** Commands, the level that the runbook gives for each, and whether it has --dry-run. */
const COMMANDS = [
  ["queues pause jobs", 11, false],
  ["cursors reset audit --log jobs --by 1 --yes", 11, true],
  ["produce --log jobs --idempotency-key k c", 11, false],
  ["logs create states --compact", 4, false],
  ["logs set default --compact --yes", 4, true],
  [`logs rename jobs ${"n".repeat(201)}`, 7, false],
  ["topics create orders --partitions 2", 5, false],
  ["groups set billing proglog.rate.max=5", 14, true],
  ["groups reset billing --topic jobs --to earliest", 5, true],
  ["storage set --erase-within 1h", 4, true],
] as const;

for (const [line, level, hasDryRun] of COMMANDS) {
  Deno.test(`${line.slice(0, 48)} says that it raises the feature level`, async () => {
    await using cluster = await startUpgraded();
    const run = async (...flags: string[]) => {
      const { code, err } = await cluster.run([...line.split(" "), ...flags]);
      assert.equal(code, 0, err);
      return err.match(
        /(would raise|raised) the feature level from \d+ to \d+/g,
      );
    };
    if (hasDryRun) {
      assert.deepEqual(await run("--dry-run"), [
        `would raise the feature level from 3 to ${level}`,
      ]);
      assert.equal(await getLevel(cluster), 3);
    }
    assert.deepEqual(await run(), [
      `raised the feature level from 3 to ${level}`,
    ]);
    assert.equal(await getLevel(cluster), level);
  });
}

Deno.test("restore --dry-run says that the restore would raise the feature level", async () => {
  await using source = await TestCluster.start();
  await source.client.topics.create("orders", { partitionCount: 2 });
  const file = `${source.directory}/full.backup`;
  assert.equal((await source.run(["backup", file])).code, 0);
  await using target = await startUpgraded();
  const args = ["restore", file, "--log", "orders"];
  assert.match(
    (await target.run([...args, "--dry-run"])).err,
    /would raise the feature level from 3 to 5/,
  );
  assert.match(
    (await target.run(args)).err,
    /raised the feature level from 3 to 5/,
  );
});

Deno.test("a command mentions no raise in a new or a pinned cluster", async () => {
  for (const featureLevelPin of [undefined, 3]) {
    await using cluster = await TestCluster.start({ featureLevelPin });
    const { code, err } = await cluster.run([
      "topics",
      "create",
      "a",
      "--partitions",
      "2",
    ]);
    assert.equal(code, featureLevelPin === undefined ? 0 : 1, err);
    assert.doesNotMatch(err, /raise/);
  }
});

Deno.test("the client warns when its request has raised the feature level", async () => {
  await using cluster = await startUpgraded();
  await cluster.client.logs.describe("jobs");
  const warnings = await captureWarnings(async () => {
    await cluster.client.queues.pause(MAIL);
    await cluster.client.queues.resume(MAIL);
  });
  assert.deepEqual(warnings, [
    "a request raised the feature level from 3 to 11 for paused queues; versions before 0.7.0 cannot run a cluster at level 11",
  ]);
});

Deno.test("a response over HTTP has the raise as a header", async () => {
  await using cluster = await startUpgraded();
  const pause = async (headers = {}) => {
    const response = await fetch(
      `http://${cluster.address}/proglog.v1.Queues/PauseQueue`,
      {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify(MAIL),
      },
    );
    await response.text();
    return [
      response.status,
      response.headers.get("proglog-feature-level-raise"),
    ];
  };
  assert.deepEqual(await pause({ "proglog-feature-level-max": "10" }), [
    400,
    null,
  ]);
  assert.deepEqual(await pause(), [
    200,
    "from=3&to=11&version=0.7.0&feature=paused+queues&done=true",
  ]);
  assert.deepEqual(await pause(), [200, null]);
});
