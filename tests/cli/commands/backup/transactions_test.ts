/** Tests that backups, restores, copies and dumps keep transactions whole or absent. */
import assert from "node:assert/strict";
import { takeBackup } from "../../../../cli/commands/backup/take_backup.ts";
import { copyTopic } from "../../../../cli/commands/copy/copy_topic.ts";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { encodeAtomicCommand } from "../../../../core/cluster/atomic_writes/commands.ts";
import { Sections } from "../../../../core/cluster/sections.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { createDisk } from "../../../../net/os/disk.ts";
import { encodeRecords } from "../../../../net/embed/log.ts";
import { until } from "../../../e2e/support/process.ts";
import { committedEntry } from "../../../support/committed_entry.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

/** Starts a cluster with the logs "a" and "b", and two transactional producers. */
async function setUp(settings = {}) {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(
    await TestCluster.start({ kafkaAddress: KAFKA_LOOPBACK }),
  );
  for (const log of ["a", "b"]) await cluster.client.logs.create(log, settings);
  const kafka = stack.use(await KafkaClient.connect(cluster.kafkaPort));
  const file = `${cluster.directory}/backup`;
  const fixture = {
    cluster,
    file,
    first: await TransactionalProducer.start(kafka, "first"),
    second: await TransactionalProducer.start(kafka, "second"),
    run: async (...args: string[]) => {
      const { code, out, err } = await cluster.run(args);
      assert.equal(code, 0, err);
      return out;
    },
    read: (log: string) =>
      Array.fromAsync(
        cluster.client.records({ log, consistency: "linearizable" }),
        ({ offset, value }) =>
          `${offset} ${new TextDecoder().decode(value).trimEnd()}`,
      ),
    /** Takes a backup, and calls `onState` before it reads the records. */
    backUp: (
      onState: (state: Sections) => unknown,
      { keepsLease = false } = {},
    ) => {
      const { backups } = cluster.client;
      const readState = async (level: number) => {
        const state = await backups.readState(level);
        const sections = new Sections({});
        sections.reset(concatBytes(state.parts));
        // A completed request for records ends the delay of compaction, as its bound does.
        if (!keepsLease) {
          await Array.fromAsync(
            backups.readRecords([{ logId: 1, from: 0, end: 0 }]),
          );
        }
        await onState(sections);
        return { ...state, parts: [sections.encode()] };
      };
      return takeBackup({
        client: {
          backups: {
            readState,
            readRecords: backups.readRecords.bind(backups),
          },
        },
        disk: createDisk(),
        path: file,
        patterns: ["*"],
        nowMs: Date.now(),
        throttle: { consume: () => {} },
        onBegin: () => {},
        onRecords: () => {},
      });
    },
  };
  return Object.assign(stack.move(), fixture);
}

for (const outcome of ["stays open", "commits", "aborts"]) {
  Deno.test(`a backup omits a transaction that ${outcome} while it runs, and has the later ones`, async () => {
    await using fixture = await setUp();
    const { cluster, file, first, second, run, read, backUp } = fixture;
    await first.send({ topic: "a" }, ["open", "open"]);
    await second.send({ topic: "a" }, ["debit"]);
    await second.send({ topic: "b" }, ["credit"]);
    await second.commit();
    // This batch is large enough to be stored compressed.
    await second.send({ topic: "b" }, ["aborted".padEnd(5_000), "aborted"], {
      codec: "gzip",
    });
    await second.abort();
    await first.send({ topic: "a" }, ["open"]);
    await first.sendOffset({ groupId: "group", topic: "b", offset: 1 });
    await cluster.client.cursors.put({ log: "b", cursor: "end", offset: 3 });
    await backUp(async () => {
      if (outcome === "stays open") return;
      await first.send({ topic: "b" }, ["late"]);
      await (outcome === "commits" ? first.commit() : first.abort());
      await run("cluster", "pack");
    });

    await run("backup", "restore", file, "--log", "a=a2,b=b2");
    assert.deepEqual(
      [await read("a2"), await read("b2")],
      [["2 debit"], ["0 credit"]],
    );
    const { nextOffset } = await cluster.client.cursors.get({
      log: "b2",
      cursor: "end",
    });
    assert.equal(nextOffset, 1);

    await cluster.replace();
    await run("backup", "restore", file);
    await cluster.client.produce("next", { log: "b" });
    const expected = [["2 debit"], ["0 credit", "3 next"]];
    assert.deepEqual([await read("a"), await read("b")], expected);
    await run("cluster", "pack");
    assert.deepEqual([await read("a"), await read("b")], expected);
    const cursors = await Array.fromAsync(
      cluster.client.cursors.list(),
      ({ cursor }) => cursor,
    );
    assert.deepEqual(cursors, ["end"]);
  });
}

Deno.test("a backup fails if compaction replaces its records with parts of later transactions", async () => {
  await using fixture = await setUp({ compact: true });
  const { cluster, first, run, backUp } = fixture;
  await cluster.client.produce({ key: "k", value: "k1" }, { log: "a" });
  await first.send({ topic: "a" }, ["k2"], { key: "k" });
  await assert.rejects(
    backUp(() => first.commit().then(() => run("cluster", "pack"))),
    { code: "conflict", message: /compaction changed topic "a"/ },
  );
  const appends = [{ log: "b", records: [{ key: "k", value: "v" }] }];
  await cluster.client.transact({ appends });
  await assert.rejects(
    backUp(() =>
      cluster.client.transact({ appends }).then(() => run("cluster", "pack"))
    ),
    { code: "conflict", message: /compaction changed topic "b"/ },
  );
  assert.equal((await backUp(() => run("cluster", "pack"))).recordCount, 2);
});

Deno.test("a backup delays compaction until it has read the compacted logs", async () => {
  await using fixture = await setUp({ compact: true });
  const { cluster: { client }, file, run, read, backUp } = fixture;
  const put = (value: string) =>
    client.transact({
      appends: [{ log: "a", records: [{ key: "k", value }] }],
    });
  await put("old");
  await backUp(async () => {
    await put("new");
    await client.storage.erase();
    await until("compaction waits or is complete", async () => {
      const { isWaitingForBackup, isErased } = (await client.status()).storage;
      return isWaitingForBackup || isErased;
    });
    assert.match(
      await run("backup", "status"),
      /delaying compaction for a backup/,
    );
  }, { keepsLease: true });
  await run("cluster", "pack");
  await run("backup", "restore", file, "--log", "a=a2");
  assert.deepEqual([await read("a"), await read("a2")], [["1 new"], ["0 old"]]);
});

Deno.test("a restore appends the unpublished records of a native transaction once", async () => {
  await using fixture = await setUp();
  const { cluster, file, run, read, backUp } = fixture;
  await cluster.client.produce("old", { log: "a" });
  await cluster.client.logs.alter("b", { compact: true });
  await backUp(({ atomicWrites, logs }) => {
    const appends = ["a", "b"].map((name, position) => (
      {
        position,
        logId: logs.findId(name),
        count: 1,
        records: encodeRecords([{ key: name, value: name }]),
      }
    ));
    const command = {
      kind: "write",
      producerId: 1n,
      sequence: 1,
      appends,
      commits: [],
      jobs: [],
    };
    atomicWrites.execute(encodeAtomicCommand(command), committedEntry(99));
  });
  const expected = [["0 old", "1 a"], ["0 b"]];
  await run("backup", "restore", file, "--log", "a=a2,b=b2");
  assert.deepEqual([await read("a2"), await read("b2")], expected);
  await cluster.replace();
  await run("backup", "restore", file);
  assert.deepEqual([await read("a"), await read("b")], expected);
});

Deno.test("restore --log keeps the progress of a queue on a trimmed log that ends with an abort", async () => {
  await using fixture = await setUp();
  const { cluster: { client }, file, first, run } = fixture;
  await first.send({ topic: "a" }, ["trimmed", "unfinished", "done"]);
  await first.commit();
  await first.send({ topic: "a" }, ["aborted"]);
  await first.abort();
  await client.trim({ log: "a", before: 1 });
  await client.queues.import({
    options: { log: "a", queue: "q" },
    finished: [{ offset: 2n, count: 2n }],
    failed: [],
  });
  await run("backup", file);
  await run("backup", "restore", file, "--log", "a=a2");
  await client.produce("new", { log: "a2" });
  const offsets: number[] = [];
  await using work = client.work({
    log: "a2",
    queue: "q",
    signal: AbortSignal.timeout(60_000),
  });
  for await (const job of work) {
    await job.done();
    if (offsets.push(job.offset) === 2) break;
  }
  assert.deepEqual(offsets, [1, 3]);
});

Deno.test("copy takes only committed records, and a mirror notices a commit", async () => {
  await using fixture = await setUp();
  const { cluster: { client }, first, run, read } = fixture;
  await first.send({ topic: "a" }, ["one"]);
  await first.commit();
  await first.send({ topic: "a" }, ["aborted"]);
  await first.abort();
  await first.send({ topic: "a" }, ["two"]);
  for (let n = 0; n < 2; n++) await run("copy", "--from", "a", "--to", "copy");
  assert.deepEqual(await read("copy"), ["0 one"]);
  const stop = new AbortController();
  let copiedCount = 0;
  const mirror = copyTopic({
    source: { client, topic: "a" },
    target: { client, topic: "mirror" },
    follow: true,
    signal: stop.signal,
    clock: createClock(),
    scheduler: createScheduler(),
    onCopied: (count) => copiedCount += count,
  });
  try {
    await until("the mirror has the first record", () => copiedCount === 1);
    await first.commit();
    await until("the mirror has the second record", () => copiedCount === 2);
  } finally {
    stop.abort();
    await mirror;
  }
  await run("copy", "--from", "a", "--to", "copy");
  for (const log of ["copy", "mirror"]) {
    assert.deepEqual(await read(log), ["0 one", "2 two"]);
  }
});

Deno.test("storage names the transaction that delays packing, and log dump marks its records", async () => {
  await using fixture = await setUp();
  const { cluster, first, second, run } = fixture;
  await first.send({ topic: "a" }, ["one"]);
  await second.send({ topic: "a" }, ["two"]);
  await second.abort();
  await cluster.client.produce("three", { log: "a" });
  await cluster.client.storage.erase();
  await until(
    "the status names the transaction",
    async () =>
      (await run("backup", "status")).includes(
        'waiting for the transaction "first"',
      ),
  );
  await cluster.stop();
  const lines = (await run("repair", "dump", `${cluster.directory}/data`))
    .trim()
    .split("\n");
  assert.deepEqual(
    lines.map((line) => JSON.parse(line)).filter(({ kind }) =>
      kind === "record"
    )
      .map(({ value, transaction }) => [value, transaction]),
    [["one", "open"], ["two", "aborted"], ["three", undefined]],
  );
});
