/**
 * Tests work queues with real worker processes, including killed workers and
 * the `proglog work` command.
 */
import assert from "node:assert/strict";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";
import { runQueue } from "./support/queue_run.ts";

Deno.test("every job is completed or dead-lettered, and jobs with the same key never overlap, despite killed workers and a killed leader", async () => {
  const stats = await runQueue({
    ...{ jobs: 2_000, keys: 100, processes: 3, concurrency: 8 },
    ...{ workerKills: 3, leaderKills: 1 },
  });
  assert.ok(stats.deadLetters >= 2);
});

/**
 * Runs `test` against one agent whose log "jobs" has one job for each line of
 * `lines`.
 */
async function withJobs(
  lines: string,
  test: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace, { count: 1 });
    await cluster.run("topics", "create", "jobs");
    const produce = ["produce", "--log", "jobs", ...cluster.addresses];
    const { code, stderr } = await workspace.run(produce, { stdin: lines });
    assert.equal(code, 0, stderr);
    await test(cluster);
  });
}

/** Waits until a file contains exactly the given words, in any order. */
function untilWritten(path: string, words: string): Promise<void> {
  const sorted = (text: string) => text.trim().split(/\s+/).sort().join(" ");
  return until(`${path} contains ${words}`, () => {
    try {
      return sorted(Deno.readTextFileSync(path)) === sorted(words);
    } catch {
      return false;
    }
  });
}

Deno.test("work runs a command per job, dead-letters a failing job with its reason, and requeues it", async () => {
  await withJobs("good\nbad\n", async (cluster) => {
    const { workspace } = cluster;
    const seen = workspace.path("seen");
    const command =
      `read job; echo "$job$PROGLOG_RECORD_OFFSET$PROGLOG_RECORD_ATTEMPT" >> ${seen}; ` +
      `test "$job" = good || { echo "no such user" >&2; exit 3; }`;
    const work = ["work", "jobs", "--exec", command, "--workers", "2"];
    const limits = ["--max-attempts", "2", "--retry-after", "0"];
    const worker = workspace.spawn([...work, ...limits, ...cluster.addresses]);
    await untilWritten(seen, "good01 bad11 bad12");
    await until("the dead letter is written", async () => {
      const { stdout } = await workspace.run([
        ...["consume", "--log", "jobs.dead", "--json", ...cluster.addresses],
      ]);
      if (stdout === "") return false;
      const { value, headers } = JSON.parse(stdout);
      assert.equal(value, "bad");
      assert.match(JSON.stringify(headers), /no such user/);
      return true;
    });
    worker.kill("SIGTERM");
    const { code, stderr } = await worker.output();
    assert.equal(code, 0);
    assert.match(
      new TextDecoder().decode(stderr),
      /no such user\n.*job 1 failed in attempt 1: the command exited with status 3/,
    );
    const requeue = ["work", "jobs.dead", "--requeue"];
    assert.equal(await cluster.run(...requeue), "1 to jobs\n");
    assert.equal(await cluster.run(...requeue), "no dead jobs to requeue\n");
    const last = ["consume", "--log", "jobs", "--offset", "2", "--json"];
    assert.equal(await cluster.run(...last), "");
    const second = workspace.spawn([...work, ...cluster.addresses]);
    await untilWritten(seen, "good01 bad11 bad12 bad11 bad12");
    second.kill("SIGTERM");
    assert.equal((await second.output()).code, 0);
  });
});

Deno.test("work finishes the running job on SIGTERM and takes no new one", async () => {
  await withJobs("a\nb\n", async (cluster) => {
    const { workspace } = cluster;
    const [seen, go] = [workspace.path("seen"), workspace.path("go")];
    const command =
      `echo begun >> ${seen}; until test -e ${go}; do sleep 0.05; done; echo ended >> ${seen}`;
    const worker = workspace.spawn([
      ...["work", "jobs", "--exec", command, ...cluster.addresses],
    ]);
    await untilWritten(seen, "begun");
    worker.kill("SIGTERM");
    await Deno.writeTextFile(go, "");
    assert.equal((await worker.output()).code, 0);
    await untilWritten(seen, "begun ended");
    const { cursors: [cursor] } = JSON.parse(
      await cluster.run(
        "topics",
        "describe",
        "jobs",
        "--partition",
        "0",
        "--json",
      ),
    );
    assert.equal(cursor.next_offset, 1);
  });
});

Deno.test("work terminates a command and its child processes when the job's lease is lost", async () => {
  await withJobs("a\n", async (cluster) => {
    const { workspace } = cluster;
    const seen = workspace.path("seen");
    const command = `trap 'echo ended >> ${seen}; exit 1' TERM; ` +
      `echo begun >> ${seen}; sleep 60 & wait`;
    const worker = workspace.spawn([
      ...["work", "jobs", "--exec", command, ...cluster.addresses],
    ]);
    await untilWritten(seen, "begun");
    // Deleting the cursor deletes the queue and cancels its jobs.
    await cluster.run(
      "groups",
      "delete",
      "workers",
      "--topic",
      "jobs",
      "--yes",
    );
    await untilWritten(seen, "begun ended");
    const { code, stderr } = await worker.output();
    assert.equal(code, 1);
    assert.match(new TextDecoder().decode(stderr), /was deleted/);
  });
});

Deno.test("produce --delay postpones delivery to workers", async () => {
  await withJobs("", async (cluster) => {
    const { workspace } = cluster;
    const seen = workspace.path("seen");
    const produce = ["produce", "--log", "jobs"];
    const producedMs = Date.now();
    await cluster.run(...produce, "later", "--delay", "2s");
    const worker = workspace.spawn([
      ...["work", "jobs", "--exec", `cat >> ${seen}`, ...cluster.addresses],
    ]);
    await untilWritten(seen, "later");
    assert.ok(Date.now() - producedMs >= 2_000);
    worker.kill("SIGTERM");
    assert.equal((await worker.output()).code, 0);
  });
});
