/**
 * Tests a single agent that runs out of disk space: on a full file system, over
 * a quota, and on a copy-on-write file system.
 */
import assert from "node:assert/strict";
import {
  buildFaultyMachine,
  FaultyMachine,
} from "../campaign/faulty_machine.ts";
import { gcc } from "../interop/programs.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { TransactionalProducer } from "../support/transactional_producer.ts";
import { Cluster } from "./support/cluster.ts";
import { testWith, tmpfsMounts } from "../support/requirements.ts";
import { randomText } from "./support/generated_log.ts";
import { until, Workspace } from "./support/process.ts";
import { mountTmpfs } from "./support/small_disk.ts";

const DISK_BYTES = 4 * 1024 * 1024;
/**
 * The timeout of a command whose error must name the disk. The command retries for this
 * long, and knows the cause only if the agent has responded by then.
 */
const REJECTION_TIMEOUT = ["--timeout", "10s"];

testWith(
  tmpfsMounts(),
  "an agent with a full disk rejects appends, serves reads, and recovers once space is freed",
  async () => {
    await Workspace.use(async (workspace) => {
      const disk = workspace.path("disk");
      await Deno.mkdir(disk);
      await mountTmpfs(disk, DISK_BYTES);
      try {
        await fillAndFree(workspace, disk);
      } finally {
        await new Deno.Command("umount", { args: ["-l", disk] }).output();
      }
    });
  },
);

async function fillAndFree(workspace: Workspace, disk: string): Promise<void> {
  const ballast = `${disk}/ballast`;
  await Deno.writeFile(ballast, new Uint8Array(DISK_BYTES / 2));
  const agent = await workspace.agent({ dataDirectory: `${disk}/data` });
  const run = (args: string[], stdin?: string) =>
    workspace.run(
      [...args, ...agent.address],
      stdin === undefined ? {} : { stdin },
    );
  assert.equal((await run(["produce", "before"])).code, 0);

  const lines = Array.from(
    { length: 5_000 },
    (_, n) => randomText(`${n}`, 999),
  );
  const tooMuch = await run(
    ["produce", "--json", ...REJECTION_TIMEOUT],
    `${lines.join("\n")}\n`,
  );
  assert.equal(tooMuch.code, 1);
  assert.match(tooMuch.stderr, /No space|disk is full|ENOSPC/i);
  const status = await run(["status"]);
  assert.match(
    status.stdout,
    /^needs attention: writes fail[^]*appends are rejected/,
  );
  const doctor = await run(["doctor", "--dir", disk]);
  assert.equal(doctor.code, 3, doctor.stderr);
  assert.match(
    doctor.stdout,
    /^!! .*appends are rejected[^]*^recent incidents.*\n.*could not accept appends/m,
  );

  const read = await run(["consume"]);
  assert.equal(read.code, 0, read.stderr);
  const acknowledged = 1 +
    tooMuch.stdout.split("\n").filter((ack) => ack !== "")
      .map((ack) => JSON.parse(ack).count)
      .reduce((sum, count) => sum + count, 0);
  const storedCount = read.stdout.split("\n").length - 1;
  assert.ok(storedCount >= acknowledged, `${storedCount} < ${acknowledged}`);

  await Deno.remove(ballast);
  const after = await workspace.run([
    "produce",
    "after",
    "--timeout",
    "20s",
    ...agent.address,
  ]);
  assert.equal(after.code, 0, after.stderr);
  assert.equal(after.stdout, `${storedCount}\n`);
  await agent.stop("SIGKILL");
  const restarted = await workspace.agent({ dataDirectory: `${disk}/data` });
  const last = await workspace.run([
    "consume",
    "--offset",
    "-1",
    ...restarted.address,
  ]);
  assert.equal(last.stdout, "after\n");
  await restarted.stop("SIGTERM");
}

const library = buildFaultyMachine(Deno.makeTempDirSync());

/**
 * Runs `test` with helpers for an agent whose disk supports fault injection.
 */
async function withMachine(
  test: (helpers: {
    readonly machine: FaultyMachine;
    readonly start: () => ReturnType<Workspace["agent"]>;
    readonly run: (...args: string[]) => ReturnType<Workspace["run"]>;
  }) => Promise<void>,
): Promise<void> {
  await Workspace.use(async (workspace) => {
    const machine = new FaultyMachine({
      library: library ?? "",
      directory: workspace.path("machine"),
      root: workspace.path("disk"),
    });
    let address: string[] = [];
    await test({
      machine,
      start: async () => {
        const agent = await workspace.agent({
          dataDirectory: `${machine.root}/data`,
          env: machine.env,
        });
        ({ address } = agent);
        return agent;
      },
      run: (...args) => workspace.run([...args, ...address]),
    });
  });
}

testWith(
  gcc(),
  "an agent over its disk quota rejects appends, serves reads, and recovers once the quota is lifted",
  async () => {
    await withMachine(async ({ machine, start, run }) => {
      const agent = await start();
      assert.equal((await run("produce", "before")).stdout, "0\n");
      machine.set({ isOverQuota: true });
      const rejected = await run("produce", "x", ...REJECTION_TIMEOUT);
      assert.equal(rejected.code, 1);
      assert.match(rejected.stderr, /quota/);
      assert.equal((await run("consume")).stdout, "before\n");
      machine.set({});
      const after = await run("produce", "after", "--timeout", "20s");
      assert.equal(after.stdout, "1\n", after.stderr);
      assert.equal(await agent.stop("SIGTERM"), 0);
    });
  },
);

testWith(
  gcc(),
  "an agent on a full copy-on-write disk keeps running, restarts and serves reads",
  async () => {
    await withMachine(async ({ machine, start, run }) => {
      machine.set({ copiesOnWrite: true });
      const first = await start();
      assert.equal((await run("produce", "before")).stdout, "0\n");
      machine.set({ copiesOnWrite: true, isFull: true });
      // If this append is the first to find the disk full, it succeeds by using
      // the reserved space. If the agent's periodic check ran earlier, it is
      // rejected.
      const last = await run("produce", "last", "--timeout", "2s");
      const rejected = await run("produce", "x", ...REJECTION_TIMEOUT);
      assert.match(rejected.stderr, /No space|disk is full/);
      // After a timeout, the outcome of the append is unknown.
      const { stdout: lines } = await run("consume");
      assert.match(
        lines,
        last.code === 0 ? /^before\nlast\n$/ : /^before\n(last\n)?$/,
      );
      await first.stop("SIGKILL");
      const second = await start();
      assert.equal((await run("consume")).stdout, lines);
      machine.set({ copiesOnWrite: true });
      const after = await run("produce", "after", "--timeout", "20s");
      assert.equal(
        after.stdout,
        `${lines.split("\n").length - 1}\n`,
        after.stderr,
      );
      assert.equal(await second.stop("SIGTERM"), 0);
    });
  },
);

testWith(
  tmpfsMounts(),
  "health names the transaction that fills a disk through another log, and its abort restores writes",
  () =>
    Workspace.use(async (workspace) => {
      const disk = workspace.path("disk");
      await Deno.mkdir(disk);
      await mountTmpfs(disk, 4 * DISK_BYTES);
      try {
        await fillBehindTransaction(
          await Cluster.start(workspace, {
            count: 1,
            hasKafka: true,
            dataDirectory: () => `${disk}/data`,
            args: () => ["--segment-bytes-max", "512KiB"],
          }),
        );
      } finally {
        await new Deno.Command("umount", { args: ["-l", disk] }).output();
      }
    }),
);

async function fillBehindTransaction(cluster: Cluster): Promise<void> {
  const { workspace, addresses, kafkaPorts } = cluster;
  const health = async () =>
    (await workspace.run(["status", "--check", ...addresses])).stdout;
  await cluster.run("topics", "create", "busy", "--retention-bytes", "100KB");
  await using kafka = await KafkaClient.connect(kafkaPorts[0], {
    tls: workspace.readCredentials(),
  });
  const producer = await TransactionalProducer.start(kafka, "forgotten");
  await producer.send({ topic: "default" }, ["open"]);
  assert.doesNotMatch(await health(), /forgotten/);
  const produce = ["produce", "--log", "busy"];
  const stdin = `${randomText("line", 999)}\n`.repeat(20_000);
  const filling = await workspace.run([
    ...produce,
    "--timeout",
    "2s",
    ...addresses,
  ], { stdin });
  assert.equal(filling.code, 1);
  await until(
    "health names the transaction",
    async () =>
      /transaction "forgotten" holds back packing[^]*transactions abort/.test(
        await health(),
      ),
  );
  await cluster.run("cluster", "transactions", "abort", "forgotten", "--yes");
  await cluster.run(...produce, "after", "--timeout", "60s");
  assert.doesNotMatch(await health(), /forgotten/);
}
