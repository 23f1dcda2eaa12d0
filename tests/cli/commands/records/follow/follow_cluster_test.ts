/**
 * Tests of `produce --follow` against real agents: record limits, restores, and
 * changes to the target log.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { followFile } from "../../../../../cli/commands/records/follow/produce_follow.ts";
import { createClock, createScheduler } from "../../../../../net/os/clock.ts";
import {
  agentOptions,
  withAgent,
} from "../../../../support/agent_in_process.ts";
import {
  DEFAULT_FOLLOW_OPTIONS,
  FollowFixture,
} from "../../../support/follow_fixture.ts";
import { proglog } from "../../../support/proglog.ts";

/**
 * Starts a single-node cluster, and calls `test` with helpers for following the
 * fixture's file.
 */
function withCluster(fixture: FollowFixture, test, overrides = {}) {
  const directory = join(fixture.root, crypto.randomUUID());
  const options = agentOptions(directory, { kind: "insecure" });
  return withAgent({ ...options, ...overrides }, async (running) => {
    const client = running.client();
    const values = (log: string) =>
      Array.fromAsync(
        client.records({ log }),
        ({ value }) => new TextDecoder().decode(value),
      );
    await test({
      client,
      async run(...args: string[]) {
        const address = ["--insecure", "--addr", running.address];
        const { code, err } = await proglog([...args, ...address]);
        assert.equal(code, 0, err);
      },
      /** Follows until the log ends with `last`, and returns its values. */
      async follow(log: string, last: string, options = {}) {
        const stop = new AbortController();
        const done = followFile(client, {
          ...DEFAULT_FOLLOW_OPTIONS,
          file: fixture.path(),
          log,
          signal: stop.signal,
          report: () => {},
          ...options,
        }, {
          clock: createClock(),
          scheduler: createScheduler(),
          stateDirectory: fixture.root,
          warn: (text) => fixture.warnings.push(text),
        });
        const deadlineMs = performance.now() + 60_000;
        try {
          while ((await values(log).catch(() => [])).at(-1) !== last) {
            assert.ok(performance.now() < deadlineMs, `no "${last}" in ${log}`);
            await Promise.race([wait(20), done]);
          }
        } finally {
          stop.abort();
          await done;
        }
        return await values(log);
      },
    });
  });
}

Deno.test("followFile() stops at a line that exceeds the limits of the agent, and skips it on request", async () => {
  await using fixture = new FollowFixture();
  const short = Array.from({ length: 100 }, (_, n) => `${n}`.padEnd(1000));
  const long = [3_000, 100_000, 5_000_000].map((size) => "x".repeat(size));
  fixture.write(`${["first", ...long, ...short, "last"].join("\n")}\n`);
  await withCluster(fixture, async ({ follow }) => {
    await assert.rejects(follow("default", "last"), { code: "too_large" });
    assert.deepEqual(await follow("default", "last", { skipInvalid: true }), [
      "first",
      ...short,
      "last",
    ]);
  }, { recordBytesMax: 2_000, messageBytesMax: 65_536 });
  assert.deepEqual(
    fixture.warnings.map((text) =>
      /^skipped a line of (\d+) bytes/.exec(text)?.[1]
    ),
    ["3000", "100000", "5000000"],
  );
});

Deno.test("followFile() continues at the end of a restored log", async () => {
  await using fixture = new FollowFixture();
  const [older, newer] = ["older", "newer"].map((name) =>
    join(fixture.root, name)
  );
  await withCluster(fixture, async ({ follow, run, client }) => {
    await client.logs.create("app");
    fixture.write("1\n2\n");
    await follow("app", "2");
    await run("backup", older);
    fixture.write("3\n");
    fixture.rename("app.log.1");
    fixture.write("4\n");
    await follow("app", "4");
    await run("backup", newer);
  });
  const lines = ["1", "2", "3", "4"];
  for (const restore of [[newer, "--log", "app"], [older], [newer]]) {
    lines.push(`${lines.length + 1}`);
    fixture.write(`${lines.at(-1)}\n`);
    await withCluster(fixture, async ({ follow, run }) => {
      await run("backup", "restore", ...restore);
      assert.deepEqual(await follow("app", lines.at(-1)), lines);
    });
    assert.match(
      fixture.warnings.splice(0).join(),
      /^topic "app" already has [^,]*$/,
    );
  }
});

Deno.test("followFile() starts again in another cluster only if that repeats no line", async () => {
  await using fixture = new FollowFixture();
  fixture.write("1\n2\n");
  for (const _ of ["first cluster", "second cluster"]) {
    await withCluster(fixture, async ({ follow }) => {
      assert.deepEqual(await follow("default", "2"), ["1", "2"]);
    });
  }
  assert.deepEqual(fixture.warnings, []);
  await withCluster(fixture, async ({ follow, client }) => {
    await client.produce("1");
    await assert.rejects(follow("default", "2"), { code: "conflict" });
    const values = await follow("default", "2", { allowRepeats: true });
    assert.deepEqual(values, ["1", "1", "2"]);
  });
});

Deno.test("followFile() ends when its log is renamed or deleted, and a restart loses no line", async () => {
  await using fixture = new FollowFixture();
  await withCluster(fixture, async ({ follow, client }) => {
    const interrupt = (log: string, change, line: string) => {
      const report = () => change().then(() => fixture.write(line));
      return assert.rejects(follow(log, "never", { report }), {
        code: "not_found",
      });
    };
    await client.logs.create("a");
    fixture.write("1\n");
    await interrupt("a", () => client.logs.rename("a", "b"), "2\n");
    assert.deepEqual(await follow("b", "2"), ["1", "2"]);

    await client.logs.rename("b", "a");
    fixture.write("3\n");
    assert.deepEqual(await follow("a", "3"), ["1", "2", "3"]);

    fixture.write("4\n");
    await interrupt("a", () => client.logs.delete("a"), "5\n");
    await client.logs.create("a");
    assert.deepEqual(await follow("a", "5"), ["5"]);
  });
});
