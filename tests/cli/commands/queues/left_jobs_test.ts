/** Tests which of the jobs that a command leaves unchanged make it fail. */
import assert from "node:assert/strict";
import {
  classifySkipped,
  describeUnlisted,
} from "../../../../cli/commands/queues/left_jobs.ts";
import { requeue } from "../../../../cli/commands/queues/requeue.ts";

const QUEUE = { log: "jobs", queue: "mail" };

Deno.test("classifySkipped() excuses only the jobs that have left the state of --all", async () => {
  const client = { queues: { jobs: () => [{ offset: 7, letter: 1 }] } };
  const skipped = [
    { offset: 1, reason: "its record was deleted" },
    { offset: 2, reason: "it is done" },
  ];
  const [stillDead, done] = skipped;
  const classify = async (fields) => ({
    ...await classifySkipped(client, { ...QUEUE, ...fields }, skipped),
  });
  assert.deepEqual(await classify({ state: "dead", isLetter: true }), {
    failed: [stillDead],
    overtaken: [done],
  });
  assert.deepEqual(await classify({ state: "dead" }), {
    overtaken: [stillDead, done],
  });
  assert.deepEqual(await classify({}), { failed: skipped });
});

Deno.test("describeUnlisted() names the dead jobs whose letters cannot be written", () => {
  const unwrittenLetters = { count: 2, reason: "the disk is full" };
  const messages = describeUnlisted(
    [QUEUE, { ...QUEUE, unwrittenLetters }],
    "retry",
  );
  assert.equal(messages.length, 1);
  assert.match(messages[0], /retry 2 dead jobs .*: the disk is full$/);
});

Deno.test("requeue() retries the dead jobs without a letter, and reports those that are skipped", async () => {
  const requests = [];
  const queues = {
    requeue: () => ({ requeued: { jobs: 3 }, skipped: 0 }),
    list: () => [
      { ...QUEUE, deadLetters: 3 },
      { log: "other", deadLetters: 1 },
    ],
    jobs: () => [{ offset: 9 }, { offset: 4 }, { offset: 5, letter: 0 }],
    retryJobs({ log, offsets }) {
      requests.push([log, offsets]);
      const skipped = [{ offset: 4, reason: "its record was deleted" }];
      return { changed: [{ offset: 9 }], skipped };
    },
  };
  const { counts, problems } = await requeue({ queues }, ["jobs"]);
  assert.deepEqual(requests, [["jobs", [9, 4]]]);
  assert.deepEqual([...counts], [["jobs", 4]]);
  assert.match(
    problems.join(),
    /requeue 1 job .* job 4: .*deleted$/,
  );
});
