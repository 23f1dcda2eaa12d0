/**
 * Tests of mirrors between two clusters, under outages, restores and changes to
 * their logs.
 */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { copyLog } from "../../../../cli/commands/copy/copy_log.ts";
import { copyMatching } from "../../../../cli/commands/copy/copy_matching.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { TestCluster } from "../../support/cluster.ts";

async function until(condition: () => boolean | Promise<boolean>) {
  const deadline = Date.now() + 60_000;
  while (!await condition()) {
    assert.ok(Date.now() < deadline, `timed out: ${condition}`);
    await delay(10);
  }
}

function hasValues(cluster: TestCluster, log: string, expected: string[]) {
  return until(async () => {
    const values = await cluster.values(log).catch((error) => {
      assert.equal(error.code, "not_found");
      return [];
    });
    assert.deepEqual(values, expected.slice(0, values.length));
    return values.length === expected.length;
  });
}

/** Starts a mirror of a log or a pattern, with the same name at both ends. */
function startMirror(
  source: TestCluster,
  target: TestCluster,
  log: string,
  more = {},
) {
  const [reader, writer] = [source.connect(500), target.connect(500)];
  const stop = new AbortController();
  const events = { warnings: [] as string[], retries: 0 };
  const options = {
    source: { client: reader, log, clusterId: () => reader.clusterId },
    target: { client: writer, log },
    follow: true,
    signal: stop.signal,
    clock: createClock(),
    scheduler: createScheduler(),
    getIdleCheckIntervalMs: () => 20,
    listIntervalMs: 20,
    onBegin: () => {},
    onCopied: () => {},
    onWarning: (message: string) => events.warnings.push(message),
    onRetry: () => events.retries++,
    ...more,
  };
  const done = log.includes("*") ? copyMatching(options) : copyLog(options);
  const settled = Promise.allSettled([done]);
  return {
    done,
    events,
    warned: (pattern: RegExp) =>
      until(() => events.warnings.some((text) => pattern.test(text))),
    async [Symbol.asyncDispose]() {
      stop.abort();
      await settled;
      await reader.close();
      await writer.close();
    },
  };
}

Deno.test("a mirror", async (t) => {
  await using source = await TestCluster.start();
  await using target = await TestCluster.start();
  const clusters = Object.entries({ source, target });

  for (const [role, cluster] of clusters) {
    for (const event of ["delete", "rename", "recreate"]) {
      await t.step(`ends after a ${event} of the ${role} log`, async () => {
        const log = `${role}-${event}`;
        await source.create(log, "1");
        await using mirror = startMirror(source, target, log);
        await hasValues(target, log, ["1"]);
        if (event === "rename") {
          await cluster.client.logs.rename(log, `${log}2`);
        } else await cluster.client.logs.delete(log);
        if (event === "recreate") await cluster.create(log, "x", "y");
        await assert.rejects(mirror.done, {
          message: new RegExp(`${role} topic "${log}" was deleted or renamed`),
        });
      });
    }
  }

  await t.step(
    "survives outages, and reports records trimmed during them",
    async () => {
      await source.create("outage/a", "1");
      await using mirror = startMirror(source, target, "outage/*");
      await hasValues(target, "outage/a", ["1"]);
      for (const [role, cluster] of clusters) {
        await cluster.stop();
        const { retries } = mirror.events;
        await until(() => mirror.events.retries > retries);
        if (role === "target") {
          await source.client.produce(["2", "3"], { log: "outage/a" });
          await source.client.trim({ log: "outage/a", before: 2 });
        }
        await cluster.resume();
      }
      await hasValues(target, "outage/a", ["1", "3"]);
      await mirror.warned(/deleted 1 record of topic outage\/a/);
    },
  );

  await t.step("fails during an outage if failsOnOutage is set", async () => {
    await source.create("limit", "1");
    await using mirror = startMirror(source, target, "limit", {
      failsOnOutage: true,
      source: { client: source.client, log: "limit", clusterId: () => "a" },
      target: { client: target.client, log: "limit" },
    });
    await hasValues(target, "limit", ["1"]);
    await target.stop();
    await assert.rejects(mirror.done, { code: "unavailable" });
    await target.resume();
  });

  await t.step("continues after a trim of the target", async () => {
    await source.create("trim", "1");
    await using _ = startMirror(source, target, "trim");
    await hasValues(target, "trim", ["1"]);
    await target.client.trim({ log: "trim", before: 1 });
    await source.client.produce("2", { log: "trim" });
    await hasValues(target, "trim", ["2"]);
  });

  await t.step("follows all logs that match a pattern", async () => {
    const start = { start: "latest" };
    await using mirror = startMirror(source, target, "p/*", { start });
    await mirror.warned(/no topic matches "p\/\*" yet/);
    await source.create("p/a", "a1");
    await source.create("p/b", "b1");
    await hasValues(target, "p/a", ["a1"]);
    await source.client.logs.delete("p/a");
    await mirror.warned(/the copy of p\/a to p\/a ended/);
    await source.client.produce("b2", { log: "p/b" });
    await hasValues(target, "p/b", ["b1", "b2"]);
    await source.create("p/a", "new");
    await hasValues(target, "p/a", ["a1", "new"]);
    await source.client.logs.rename("p/b", "p/c");
    await hasValues(target, "p/c", ["b1", "b2"]);
    await target.client.logs.delete("p/c");
    await hasValues(target, "p/c", ["b1", "b2"]);
  });
});

Deno.test("a copy resumes after a restore of either cluster", async () => {
  await using source = await TestCluster.start();
  await using target = await TestCluster.start();
  const file = `${source.directory}/backup`;
  const copy = (log: string, ...args: string[]) =>
    source.run([
      "copy",
      ...["--from", log, "--to", `${target.address}/${log}`, ...args],
    ]);
  for (const log of ["same", "ahead"]) await source.create(log, "1");
  await source.client.produce("1");
  await source.run(["backup", file]);
  await source.client.produce("lost", { log: "ahead" });
  for (const log of ["ahead", "default"]) await copy(log);
  {
    await using mirror = startMirror(source, target, "same");
    await hasValues(target, "same", ["1"]);
    await source.replace();
    await assert.rejects(mirror.done, { code: "wrong_cluster" });
  }
  await source.run(["backup", "restore", file]);
  for (const log of ["same", "default", "ahead"]) {
    await source.client.produce(["2", "3"], { log });
  }
  for (const log of ["same", "default"]) {
    await copy(log);
    assert.deepEqual(await target.values(log), ["1", "2", "3"]);
  }
  assert.match((await copy("ahead")).err, /restored from a backup.*--offset/);
  await copy("ahead", "--offset", "1");
  assert.deepEqual(await target.values("ahead"), ["1", "lost", "2", "3"]);

  await target.run(["backup", file, "--force"]);
  await source.client.produce("4", { log: "same" });
  await copy("same");
  await target.replace();
  await target.run(["backup", "restore", file]);
  await copy("same");
  assert.deepEqual(await target.values("same"), ["1", "2", "3", "4"]);
});
