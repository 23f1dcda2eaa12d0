/**
 * Runs every command that takes a log or a topic against a topic with three partitions.
 * A command must cover all of them, or say on stderr that it does not.
 */
import assert from "node:assert/strict";
import { buildProgram } from "../../../../cli/main.ts";
import type { AnyCommand } from "../../../../cli/options/commander.ts";
import { TestCluster } from "../../support/cluster.ts";

/**
 * A command line and its result. "$T" stands for a new topic, whose partition n has
 * one record with the key "kn" and the value "vn", and the cursor "c". For the
 * commands on queues it also has the queue "q".
 * The group "g$T" has an offset in each partition. "$D" is a directory.
 */
interface Row {
  readonly line: string;
  /** The text that stdout or stderr must have. */
  readonly output: RegExp;
  /** The command that the warning about partition 0 names. Without it there is none. */
  readonly advice?: string;
  readonly code?: number;
  /** A command line that runs first. */
  readonly before?: string;
  /** A command line that runs afterwards, and whose output is appended. */
  readonly after?: string;
}

const partial = (line: string, output: RegExp, advice: string): Row => (
  { line, output, advice }
);
const whole = (line: string, output: RegExp): Row => ({ line, output });
const bench = (name: string, options: string): Row[] => [
  partial(
    `cluster bench ${name} --log $T ${options}`,
    /\d/,
    `cluster bench ${name} --topic $T -p 1`,
  ),
  whole(`cluster bench ${name} --topic $T -p 0 ${options}`, /\d/),
];
const jobs = (line: string, output: RegExp): Row[] => [
  partial(`queues ${line}`, output, "queues --topic $T"),
  partial(
    `queues ${line.replace("$T", "--log $T")}`,
    output,
    "queues --topic $T",
  ),
  whole(`queues ${line.replace("$T", "--topic $T --partition 0")}`, output),
];
const COMPACT = { before: "topics set $T --compact --yes" };
const BACKUP = { before: "backup $D/$T.backup --log $T" };

/** The rows of each command. */
const TABLE: Record<string, readonly Row[]> = {
  produce: [
    partial("produce x --log $T", /^1\n/, "produce --topic $T"),
    {
      ...whole("produce x y z --topic $T", /"record_count":6/),
      after: "topics describe $T --json",
    },
  ],
  consume: [
    partial("consume --log $T", /^v0\n[^v]/, "consume --topic $T"),
    whole("consume --topic $T", /^(v\d\n){3}$/),
  ],
  get: [
    { ...whole("get k2 --log $T", /^v2\n$/), ...COMPACT },
    { ...whole("get k2 --topic $T", /^v2\n$/), ...COMPACT },
  ],
  copy: [
    partial("copy --from $T --to copy-$T", /opied 1 record/, "copy --topic $T"),
    whole("copy --topic $T --to copy-$T", /opied 3 records/),
  ],
  work: [
    {
      ...partial("work --log $T --requeue", /1/, "work --topic $T"),
      before: "queues discard $T 0 --yes",
    },
    {
      ...partial("work $T --requeue", /1/, "work --topic $T"),
      before: "queues discard $T 0 --yes",
    },
    {
      ...whole("work --topic $T --requeue", /1/),
      before: "queues discard $T/2 0 --yes",
    },
  ],
  "queues list": [
    partial("queues list --log $T", /\nt\d+ \(q\) /, "queues --topic $T"),
    whole("queues list --topic $T", /(\nt\d+ \(q\) .*){3}/),
  ],
  "queues jobs": [
    ...jobs("jobs $T", /v0/),
    whole("queues jobs --topic $T", /v0.*partition 1 .*v1.*partition 2 .*v2/s),
    { ...whole("queues jobs $T --topic $T", /exactly one topic/), code: 2 },
    { ...whole("queues jobs --topic $T -p 3", /no partition 3/), code: 1 },
  ],
  "queues failures": jobs("failures $T", /./),
  "queues show": jobs("show $T 0", /v0/),
  "queues retry": [...jobs("retry $T --all dead --dry-run", /would retry 0/), {
    ...whole(
      "queues retry --topic $T --all dead",
      /(retried job 0 of queue q of topic .*){3}/s,
    ),
    before: "queues discard --topic $T --all ready --yes",
  }],
  "queues discard": [...jobs("discard $T 0 --yes", /discarded job 0/), {
    ...whole("queues discard --topic $T 0", /choose one with --partition/),
    code: 1,
  }],
  "queues set": [whole("queues set $T --rate 5/s", /queue q .*3 partitions/)],
  "queues schedule": [whole("queues schedule $T s --every 1h", /of topic/)],
  "queues pause": [
    partial("queues pause $T", /queue q of topic/, "queues --topic $T"),
    whole("queues pause --topic $T", /3 partitions/),
  ],
  "queues resume": [
    partial("queues resume $T", /queue q of topic/, "queues --topic $T"),
    whole("queues resume --topic $T", /3 partitions/),
  ],
  "topics describe": [whole("topics describe $T", /records +3,/), {
    ...whole("topics describe $T", /retention +paused in partition 2;/),
    before: "topics set $T -p 2 --label proglog.retention-pause=confirmed",
  }],
  "topics set": [
    whole("topics set $T --retention-age 1ms --dry-run", /delete 3 records/),
  ],
  "topics grow": [
    whole("topics grow $T --partitions 4 --yes", /to 4 partitions/),
  ],
  "topics delete": [whole("topics delete $T --yes", /deleted 3 records/)],
  "topics rename": [{
    ...whole("topics rename $T new", /proglog copy --topic/),
    code: 1,
  }],
  "topics release": [{
    ...whole(
      "topics release $T --yes",
      /released 1 paused partition\npartition 2 of topic t\d+: /,
    ),
    before: "topics set $T -p 2 --label proglog.retention-pause=confirmed",
  }],
  "topics trim": [
    whole("topics trim $T --before latest --yes", /deleted 3 records/),
    whole("topics trim $T -p 0 --before 1 --yes", /deleted 1 record/),
    {
      ...whole("topics trim $T --before 1", /choose one with --partition/),
      code: 1,
    },
  ],
  "groups describe": [
    whole("groups describe c --kind cursor --topic $T", /lag +3 records/),
  ],
  "groups delete": [
    whole("groups delete c --kind cursor --topic $T --yes", /(\nc .*){3}/),
    whole("groups delete c -t $T -p 0 --yes", /HELD BY\nc +t\d+ +0 .*\n$/),
    { ...whole("groups delete c -p 0", /requires --topic/), code: 2 },
  ],
  "groups list": [
    whole("groups list --topic $T", /\ngt\d+ +group +t\d+ +Empty +0 +3 /),
  ],
  "groups reset": [
    whole("groups reset g$T --topic $T --to latest --yes", /skips 3 records/),
    whole("groups reset c --topic $T --to 1 --yes", /(\nc .*){3}/),
  ],
  // All logs have the same leader.
  "cluster transfer-leader": [{
    ...whole("cluster transfer-leader --log $T", /no other|only/),
    code: 1,
  }],
  "repair accept-loss": [
    partial(
      "repair accept-loss --log $T --dry-run",
      /./,
      "repair accept-loss",
    ),
  ],
  "backup take": [whole("backup $D/$T.backup --log $T", /3 records/)],
  "backup restore": [{
    ...whole(
      "backup restore $D/$T.backup --log $T=new-$T",
      /^new-t\d+: restored, 3 records$/m,
    ),
    ...BACKUP,
  }],
  "cluster bench produce": bench("produce", "--yes --duration 10ms"),
  "cluster bench stream": bench("stream", "--yes --records 1"),
  "cluster bench consume": bench("consume", "--records 1"),
  "cluster bench latency": bench("latency", "--yes --duration 10ms"),
  "cluster bench failover": bench("failover", "--yes --duration 10ms"),
};

/** The commands that read a data directory, and have no agent to ask about topics. */
const OFFLINE_COMMANDS = ["repair log", "repair discarded"];

Deno.test("the table has a row for every command that takes a log or a topic", async () => {
  assert.deepEqual(
    new Set(listCommands(await buildProgram(), [])),
    new Set([...Object.keys(TABLE), ...OFFLINE_COMMANDS]),
  );
});

Deno.test("every command covers a whole topic, or says that it does not", async (t) => {
  await using cluster = await TestCluster.start();
  for (const [index, row] of Object.values(TABLE).flat().entries()) {
    await t.step(row.line, () => check(cluster, row, `t${index}`));
  }
});

function listCommands(command: AnyCommand, path: readonly string[]): string[] {
  const names = [
    ...command.options.map((option) => option.name()),
    // The topics of `proglog help` are a fixed list.
    ...command.registeredArguments.filter(({ argChoices }) => !argChoices)
      .map((argument) => argument.name()),
  ];
  return [
    ...names.some((name) => /^(logs?|topics?|from)$/.test(name))
      ? [path.join(" ")]
      : [],
    ...command.commands.flatMap((child) =>
      listCommands(child, [...path, child.name()])
    ),
  ];
}

async function check(
  cluster: TestCluster,
  row: Row,
  topic: string,
): Promise<void> {
  const expand = (text: string) =>
    text.replaceAll("$T", topic).replaceAll("$D", cluster.directory);
  const run = (line: string) => cluster.run(expand(line).split(" "));
  await createTopic(cluster, topic, {
    hasQueues: /^(work|queues)/.test(row.line),
  });
  if (row.before !== undefined) assert.equal((await run(row.before)).code, 0);
  const { code, out, err } = await run(row.line);
  assert.equal(code, row.code ?? 0, err);
  const later = row.after === undefined ? "" : (await run(row.after)).out;
  assert.match(out + err + later, row.output);
  const advice = /is only partition 0 .* `proglog (.*)`/.exec(err)?.[1];
  if (row.advice === undefined) assert.equal(advice, undefined);
  else assert.ok(advice?.startsWith(expand(row.advice)), err);
}

async function createTopic(
  { client }: TestCluster,
  topic: string,
  { hasQueues }: { readonly hasQueues: boolean },
): Promise<void> {
  await client.topics.create(topic, { partitionCount: 3 });
  for (const [n, log] of [topic, `${topic}/1`, `${topic}/2`].entries()) {
    await client.produce([`v${n}`], { log, key: `k${n}` });
    await client.cursors.put({ log, cursor: "c" });
    if (hasQueues) await client.queues.put({ log, queue: "q" });
  }
  await client.groups.reset(`g${topic}`, { topics: [topic], offset: 0 });
}
