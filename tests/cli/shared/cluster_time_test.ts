/** Tests the commands on a machine whose clock differs from that of the cluster. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import {
  PAUSE_LABEL,
  UNCHECKED,
} from "../../../core/cluster/logs/retention_pause.ts";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import { issueToken } from "../../../net/auth/tokens.ts";
import { until } from "../../e2e/support/process.ts";
import { TestCluster } from "../support/cluster.ts";
import { withSecureCluster } from "../support/secure_cluster.ts";
import { skewLocalClock } from "../support/local_clock.ts";

/** Runs a command line that must succeed, and returns its stdout. */
async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out;
}

Deno.test("topics trim keeps recent records if the local clock is ahead", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  using _ = skewLocalClock(7 * DAY_MS);
  const { code, err } = await cluster.run(
    "topics trim pay --before 7d --yes".split(" "),
  );
  assert.equal(code, 0, err);
  assert.deepEqual(await cluster.values("pay"), ["a"]);
  assert.match(err, /machine's clock is 7 d ahead/);
});

Deno.test("relative times count from the clock of the cluster", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  for (const aheadMs of [2 * HOUR_MS, -2 * HOUR_MS]) {
    using _ = skewLocalClock(aheadMs);
    assert.equal(await run(cluster, "consume -t pay --since 1h"), "a\n");
    assert.equal(await run(cluster, "consume -t pay -o @1h"), "a\n");
    assert.equal(await run(cluster, "consume -t pay --until 10m"), "");
    assert.equal(await run(cluster, "consume -t pay --until 10m -f"), "");
    await run(cluster, "groups reset bill -t pay --to latest --yes");
    await run(cluster, "groups reset bill -t pay --to @1h --yes");
    assert.match(await run(cluster, "groups"), /^bill +group .* 0 +1 /m);
  }
});

Deno.test("ages and delays count from the clock of the cluster", async () => {
  await using cluster = await TestCluster.start();
  await run(cluster, "queues set mail");
  for (const aheadMs of [45 * DAY_MS, -45 * DAY_MS]) {
    using _ = skewLocalClock(aheadMs);
    await run(cluster, "produce -t mail --delay 10m a");
    const expected = [
      ["topics", /^mail .* \d+ s ago$/m],
      ["topics describe mail", / \d+ s ago/],
      ["queues jobs mail", /due in (9|10) min/],
      ["queues show mail 0", /\(in (9|10) min\)/],
      ["queues schedule mail s --every 10s", /\((in \d+ s|\d s ago)\)/],
      ["queues schedule mail", /\((in \d+ s|\d s ago)\)/],
    ] as const;
    for (const [line, pattern] of expected) {
      const out = await run(cluster, line);
      assert.match(out, pattern, `${line}: ${out}`);
      assert.doesNotMatch(out, /\b4\d d\b/, `${line}: ${out}`);
    }
  }
});

Deno.test("the lifetime of a token counts from the clock of the cluster", () =>
  withSecureCluster(async ({ expect }) => {
    await expect("users create shop --expires 1h", /^proglog_/);
    {
      using _ = skewLocalClock(-2 * HOUR_MS);
      await expect("users token create shop --expires 1h", /^proglog_/);
    }
    using _ = skewLocalClock(2 * HOUR_MS);
    await expect("users token list shop", /valid until[^]*valid until/);
    await expect("users show shop", /valid until[^]*valid until/);
    await expect("users list", /^shop .* token/m);
  }));

Deno.test("doctor history shows the times of the cluster", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  await run(cluster, "topics delete pay --yes");
  const skewMs = 45 * DAY_MS;
  for (const aheadMs of [skewMs, -skewMs]) {
    using _ = skewLocalClock(aheadMs);
    const { events } = JSON.parse(
      await run(cluster, "doctor history --since 1h --events --json"),
    );
    assert.ok(events.length > 0);
    for (const { time } of events) {
      assert.ok(Math.abs(Date.parse(time) - Date.now()) < HOUR_MS, time);
    }
  }
});

Deno.test("backup set --archive-keep counts the lost history from the clock of the cluster", async () => {
  await using cluster = await TestCluster.start();
  Deno.mkdirSync(`${cluster.directory}/archive`);
  await run(
    cluster,
    `backup enable --archive file://${cluster.directory}/archive`,
  );
  await until(
    "a state is restorable",
    async () =>
      (await run(cluster, "backup status")).includes("it can restore"),
  );
  using _ = skewLocalClock(45 * DAY_MS);
  const out = await run(cluster, "backup set --archive-keep 7d --dry-run");
  assert.doesNotMatch(out, /would give up/);
});

Deno.test("access import keeps the tokens that have expired only by the local clock", () =>
  withSecureCluster(async ({ expect }) => {
    const file = `${Deno.makeTempDirSync()}/tokens`;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Deno.removeSync(dirname(file), { recursive: true }));
    issueToken(file, { subject: "shop", untilMs: Date.now() + HOUR_MS });
    {
      using _ = skewLocalClock(2 * HOUR_MS);
      await expect(`access import --tokens-file ${file}`, /^/);
    }
    await expect("users token list shop", /valid until/);
  }));

Deno.test("an absolute time is in the future only if it is so for the cluster", async () => {
  await using cluster = await TestCluster.start();
  const past = new Date(Date.now() - 1_000).toISOString();
  const future = new Date(Date.now() + HOUR_MS).toISOString();
  await cluster.create("pay", "a");
  using _ = skewLocalClock(-3 * DAY_MS);
  assert.equal(await run(cluster, `consume -t pay --since ${past}`), "a\n");
  assert.equal(await run(cluster, `consume -t pay -o @${past}`), "a\n");
  await run(cluster, `groups reset bill -t pay --to @${past} --yes`);
  for (
    const line of [
      `consume -t pay --since ${future}`,
      `groups reset bill -t pay --to @${future} --yes`,
      `topics trim pay --before ${future} --yes`,
      // A trim uses the earlier clock.
      `topics trim pay --before ${past} --yes`,
    ]
  ) {
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 2, line);
    assert.match(err, /invalid.* in the future.* clock shows /);
  }
});

Deno.test("backup restore --topic --to places the time by the clock of the cluster", async () => {
  await using cluster = await TestCluster.start();
  const url = `file://${cluster.directory}/archive`;
  Deno.mkdirSync(`${cluster.directory}/archive`);
  await run(cluster, `backup enable --archive ${url}`);
  await run(cluster, "backup set --backup-every 1s");
  await cluster.create("pay", "a");
  const waitForUpload = () =>
    until(
      "the backup is current",
      async () =>
        /up to date; it can restore/.test(await run(cluster, "backup status")),
    );
  await waitForUpload();
  const to = new Date().toISOString();
  {
    // The next entry is appended five minutes after the target.
    const { now } = Date;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Date.now = now);
    const aheadMs = 5 * 60_000;
    Date.now = () => now() + aheadMs;
    await run(cluster, "produce -t pay b");
    await waitForUpload();
    using _ = skewLocalClock(-DAY_MS);
    await run(cluster, `backup restore ${url} --topic pay=old --to ${to}`);
  }
  assert.deepEqual(await cluster.values("old"), ["a"]);
});

Deno.test("backup restore forecasts retention by the clock of the cluster", async () => {
  await using source = await TestCluster.start();
  const file = `${source.directory}/backup`;
  await run(source, "topics create pay --retention-age 1h");
  await run(source, "produce -t pay a");
  await run(source, `backup take ${file}`);

  const { now } = Date;
  using cleanup = new DisposableStack();
  cleanup.defer(() => Date.now = now);
  Date.now = () => now() + 2 * HOUR_MS;
  await using target = await TestCluster.start();
  using _ = skewLocalClock(-DAY_MS);
  assert.match(
    await run(target, `backup restore ${file} --dry-run`),
    /retention would delete .* of topic pay/,
  );
});

/** Moves the clock of both the agents and the commands, until the result is disposed. */
function stepClock(aheadMs: number): Disposable {
  const { now } = Date;
  Date.now = () => now() + aheadMs;
  return { [Symbol.dispose]: () => Date.now = now };
}

Deno.test("commands that delete or skip by age warn of a jump that the local clock shares", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  const lines = [
    "topics trim pay --before 7d --dry-run",
    "groups reset bill -t pay --to @7d --dry-run",
    "topics set pay --retention-age 7d --dry-run",
  ];
  for (const line of lines) {
    assert.doesNotMatch((await cluster.run(line.split(" "))).err, /clock/);
  }
  using _ = stepClock(45 * DAY_MS);
  for (const line of lines) {
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    assert.match(err, /warning: .* 45 d ahead .*trusted/, line);
  }
});

Deno.test("commands warn of the wrong clock of a sole node", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  using _step = stepClock(45 * DAY_MS);
  using _skew = skewLocalClock(-45 * DAY_MS);
  for (
    const line of [
      "topics",
      "topics set pay --retention-age 7d --dry-run",
      "consume -t pay --since 1h",
    ]
  ) {
    const { err } = await cluster.run(line.split(" "));
    assert.match(
      err,
      /may be wrong.* leads .* 45 d ahead/,
      line,
    );
  }
});

Deno.test("topics release --all does not take a running copy for abandoned if the local clock is ahead", async () => {
  await using cluster = await TestCluster.start();
  await cluster.create("pay", "a");
  await cluster.client.logs.alter("pay", {
    labels: { [PAUSE_LABEL]: UNCHECKED },
  });
  using _ = skewLocalClock(HOUR_MS);
  assert.match(
    await run(cluster, "topics release --all --dry-run"),
    /retention stays paused in pay/,
  );
});

Deno.test("consume --since says if it prints records with earlier append times", async () => {
  await using cluster = await TestCluster.start();
  const consume = () => cluster.run("consume -t pay --since 10m".split(" "));
  await cluster.create("other", "a");
  {
    using _ = stepClock(-HOUR_MS);
    await cluster.create("pay", "b");
  }
  await run(cluster, "produce -t pay c");
  const { out, err } = await consume();
  assert.equal(out, "b\nc\n");
  assert.match(err, /some of these records may be older/);
  const other = await cluster.run("consume -t other --since 10m".split(" "));
  assert.deepEqual([other.out, other.err], ["a\n", ""]);
});
