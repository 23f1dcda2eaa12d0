/** Tests the restore of a topic of dead jobs without the topic of its queue. */
import assert from "node:assert/strict";
import { ORIGIN_LABEL } from "../../../../core/cluster/logs/restore_origin.ts";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, ...lines: string[]): Promise<string> {
  let output = "";
  for (const line of lines) {
    const words = line.replace("FILE", `${cluster.directory}/f`).split(" ");
    const { code, out, err } = await cluster.run(words);
    assert.equal(code, 0, `${line}: ${err}`);
    output = out + err;
  }
  return output;
}

/** Adds a job to the topic "mail", and waits until it is dead. */
async function addDeadJob({ client }: TestCluster, id: string): Promise<void> {
  const queue = client.queue("mail", { attemptsMax: 1 });
  await queue.add(`data of ${id}`, { id });
  const worker = queue.work(() => Promise.reject(new Error("no")));
  await queue.waitFor(id).catch(() => undefined);
  await worker.close();
  await Array.fromAsync(
    client.queues.jobs({ log: "mail", queue: "workers", state: "dead" }),
  );
}

/** Returns the commands that replace a topic with its restored copy. */
function replaceTopic(topic: string, suffix: string): string[] {
  return [
    `backup take FILE${suffix}`,
    `topics delete ${topic} --yes`,
    `backup restore FILE${suffix} --topic ${topic}`,
  ];
}

const TRIM = "topics trim mail --before latest --yes";
const HISTORIES = {
  "trimmed": {
    topic: "mail",
    lines: [TRIM, ...replaceTopic("mail.dead", "1")],
  },
  "trimmed and restored": {
    topic: "mail",
    lines: [
      TRIM,
      ...replaceTopic("mail", "1"),
      ...replaceTopic("mail.dead", "2"),
      ...replaceTopic("mail.dead", "3"),
    ],
  },
  "trimmed and renamed": {
    topic: "post",
    lines: [
      TRIM,
      "backup take FILE",
      "topics delete mail.dead --yes",
      "topics rename mail post",
      "backup restore FILE --topic mail.dead=post.dead",
    ],
  },
};

for (const [name, { topic, lines }] of Object.entries(HISTORIES)) {
  Deno.test(`restore --topic returns the dead jobs to a topic that was ${name}`, async () => {
    await using cluster = await TestCluster.start();
    await addDeadJob(cluster, "a");
    await run(cluster, ...lines);
    const failures = await run(cluster, `queues failures -t ${topic}`);
    assert.doesNotMatch(failures, /another topic/);
    assert.match(failures, /^0 +a +dead/m);
    const show = `queues show -t ${topic} --id a`;
    assert.match(await run(cluster, show), /^state +dead$/m);
    await run(cluster, `queues retry -t ${topic} --id a --yes`);
    assert.match(await run(cluster, show), /^job +0 of[^]*^state +ready/m);
  });
}

Deno.test("restore --topic does not give a queue the dead jobs of an earlier topic", async () => {
  await using cluster = await TestCluster.start();
  await addDeadJob(cluster, "a");
  await run(cluster, "backup take FILE", "topics delete mail mail.dead --yes");
  await addDeadJob(cluster, "b");
  await run(cluster, TRIM, "topics delete mail.dead --yes");
  await run(cluster, "backup restore FILE --topic mail.dead");
  assert.match(await run(cluster, "queues failures -t mail"), /another topic/);
  const details = await run(cluster, "queues show -t mail --id b");
  assert.doesNotMatch(details, /data of a/);
});

Deno.test("queues makes no false claim about restored dead jobs of unknown origin", async () => {
  await using cluster = await TestCluster.start();
  await addDeadJob(cluster, "a");
  await run(cluster, TRIM, ...replaceTopic("mail.dead", "1"));
  // A restore without the permission admin does not set this label.
  await cluster.client.logs.alter("mail.dead", {
    labels: { [ORIGIN_LABEL]: "" },
  });
  assert.match(await run(cluster, "queues failures -t mail"), /\(possibly of/);
  assert.match(
    await run(cluster, "queues show -t mail --id a"),
    /its copy cannot be found/,
  );
  const retry = await cluster.run(
    "queues retry -t mail --id a --yes".split(" "),
  );
  assert.match(retry.err, /cannot be matched to the job/);
});

Deno.test("restore --topic keeps a job dead that died while the clock was behind", async () => {
  await using cluster = await TestCluster.start();
  await run(cluster, "topics create mail");
  {
    const { now } = Date;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Date.now = now);
    Date.now = () => now() - 600_000;
    await addDeadJob(cluster, "a");
  }
  await run(cluster, "backup take FILE", "backup restore FILE --topic mail=b");
  assert.match(await run(cluster, "queues failures -t b"), /^0 +a +dead/m);
});

Deno.test("restore --topic warns if the original of a restored queue still exists", async () => {
  await using cluster = await TestCluster.start();
  await addDeadJob(cluster, "a");
  await cluster.create("plain", "record");
  await run(cluster, "backup take FILE", "topics rename mail aside");
  const restore = (topic: string) =>
    run(cluster, `backup restore FILE --topic ${topic}`);
  const warning = /topic mail is a copy of aside.* twice/;
  assert.match(await restore("mail --dry-run"), warning);
  assert.match(await restore("mail"), warning);
  assert.doesNotMatch(await restore("plain=copy"), /still exists/);
  await run(cluster, "topics delete aside --yes");
  assert.doesNotMatch(await restore("mail=post"), /still exists/);
});
