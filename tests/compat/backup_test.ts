/**
 * Runs `proglog backup` and `proglog restore` of each release against current
 * agents at each feature level. The agents run in the test process, and a
 * release runs many commands in one process.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import {
  FEATURES,
  SUPPORTED_LEVEL,
} from "../../core/cluster/features/feature_levels.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { proglog } from "../cli/support/proglog.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { GroupClient } from "../net/gateway/kafka/support/group_client.ts";
import { agentOptions, withAgent } from "../support/agent_in_process.ts";
import { freePort } from "../support/free_port.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../support/kafka_client.ts";
import {
  checkLedgerSample,
  writeLedgerSample,
} from "../support/ledger_sample.ts";
import { scale } from "../support/scale.ts";
import {
  type Released,
  testWithEachRelease,
} from "./support/released_program.ts";
import { runCommands } from "./support/run_commands.ts";

/** A single-node cluster without TLS. */
interface Node {
  readonly client: ProglogClient;
  /** The flags that point a command at the node. */
  readonly flags: readonly string[];
  readonly kafkaPort: number;
}

/** Uses the features of one level, and checks them in a restored cluster. */
interface LevelSample {
  write(node: Node): Promise<unknown>;
  check(node: Node): Promise<void>;
}

const QUEUE = { log: "jobs", queue: "mail" };
const HOUR_MS = 3_600_000;
/** The highest level at which the waiting jobs of the samples stay in their log. */
const LEVEL_WITHOUT_STORES = FEATURES.jobStores.level - 1;

/**
 * The samples of the levels from 1 on. A later level needs one only if its
 * state belongs in a backup.
 */
const SAMPLES: readonly LevelSample[] = [{
  async write({ client }) {
    await client.produce(["a", "b", "c"]);
    await client.trim({ log: "default", before: 1 });
    await client.cursors.put({ cursor: "billing", offset: 2 });
  },
  async check({ client }) {
    assert.deepEqual(await read(client, "default"), ["1 b", "2 c"]);
    assert.equal(
      (await client.cursors.get({ cursor: "billing" })).nextOffset,
      2,
    );
  },
}, {
  async write({ client }) {
    await client.logs.create(QUEUE.log);
    await client.produce("later", { log: QUEUE.log, delayMs: HOUR_MS });
    await client.produce("done", { log: QUEUE.log });
    await using work = client.work({ ...QUEUE, attemptsMax: 7 });
    for await (const job of work) return await job.done();
  },
  async check({ client }) {
    const [queue] = await Array.fromAsync(client.queues.list());
    assert.equal(queue?.attemptsMax, 7);
    // The finished job follows an open one, so the cursor alone does not cover it.
    const { nextOffset } = await client.logs.describe(QUEUE.log);
    assert.equal(queue?.open, nextOffset - 1);
  },
}, {
  async write({ client }) {
    await client.produce("flaky", { log: QUEUE.log });
    await using work = client.work(QUEUE);
    for await (const job of work) {
      return await job.retry({ afterMs: HOUR_MS, reason: "busy" });
    }
  },
  async check({ client }) {
    const { reason } = await client.queues.job({ ...QUEUE, offset: 2 });
    assert.equal(reason, "busy");
  },
}, {
  async write({ client }) {
    await client.logs.create("users", { compact: true });
    const records = [{ key: "ann", value: "1" }, {
      key: "bob",
      tombstone: true,
    }];
    await client.produce(records, { log: "users" });
    await pack(client);
  },
  async check({ client }) {
    assert.equal((await client.get("ann", { log: "users" })).offset, 0);
    await assert.rejects(client.get("bob", { log: "users" }), {
      code: "not_found",
    });
  },
}, {
  async write({ client, kafkaPort }) {
    for (const log of ["orders", "orders/1"]) {
      await client.logs.create(log);
      await client.produce(log, { log });
    }
    await client.logs.adoptTopic({ name: "orders", partitionCount: 2 });
    await using kafka = await KafkaClient.connect(kafkaPort);
    assert.equal(await new GroupClient(kafka, "shop").commit("orders", 1), 0);
  },
  async check({ client, kafkaPort }) {
    assert.deepEqual(await read(client, "orders/1"), ["0 orders/1"]);
    await assert.rejects(
      client.logs.rename("orders/1", "x"),
      // The agents may be those of the release, whose wording differs.
      /Cannot rename .* 2 partitions/,
    );
    await using kafka = await KafkaClient.connect(kafkaPort);
    const group = new GroupClient(kafka, "shop");
    assert.equal(await group.fetch("orders"), 1);
    assert.equal(await group.delete(), 0);
  },
}];

/** The sample of the level that added ledgers. Released clients take them for plain logs. */
const LEDGER_SAMPLE: LevelSample = {
  write: ({ client }) => writeLedgerSample(client, "mail"),
  check: ({ client }) => checkLedgerSample(client, "mail"),
};

/** The sample of the level that added stores. The earlier samples add its jobs. */
const STORE_SAMPLE: LevelSample = {
  write: ({ client }) =>
    until("the waiting jobs have moved to the store", async () => {
      const cursor = { log: QUEUE.log, cursor: QUEUE.queue };
      return (await client.cursors.get(cursor)).nextOffset === 3;
    }),
  async check({ client }) {
    const { state } = await client.queues.job({ ...QUEUE, offset: 0 });
    assert.equal(state, "delayed");
  },
};

function listSamples(level: number): LevelSample[] {
  const later = level >= FEATURES.ledgers.level ? [LEDGER_SAMPLE] : [];
  if (level > LEVEL_WITHOUT_STORES) later.push(STORE_SAMPLE);
  return [...SAMPLES.slice(0, level), ...later];
}

/**
 * Returns the levels at which a release takes a backup. Unless the run has its full
 * size, they are the lowest, the highest with and without stores, and that of the release.
 */
function listLevels(released: Released): number[] {
  return scale({
    small: [
      ...new Set([1, released.level, LEVEL_WITHOUT_STORES, SUPPORTED_LEVEL]),
    ],
    full: Array.from({ length: SUPPORTED_LEVEL }, (_, n) => n + 1),
  });
}

testWithEachRelease(
  "a release backs up a cluster at each feature level, and its file restores",
  (released, test) =>
    Workspace.use(async (workspace) => {
      await using nodes = new InProcessNodes(workspace);
      const levels = listLevels(released);
      const file = (level: number) => workspace.path(`${level}.backup`);
      const sources = await Promise.all(
        levels.map((level) => nodes.startAt(level)),
      );
      const targets = await Promise.all(levels.map(() => nodes.start()));
      await runReleased(
        released,
        levels.flatMap((level, n) => [
          ["backup", "take", file(level), ...sources[n]!.flags],
          ["backup", "verify", file(level)],
          ["restore", file(level), ...targets[n]!.flags],
        ]),
      );
      for (const [n, level] of levels.entries()) {
        await test.step(`level ${level}, restored by the release`, () =>
          check(targets[n]!, level));
        await test.step(`level ${level}, restored by the current CLI`, async () => {
          const target = await nodes.start();
          await runCurrent(["restore", file(level), ...target.flags]);
          await check(target, level);
        });
      }
      await test.step("restored into agents of the release", () =>
        checkRollback(workspace, released, file));
      await test.step("selected logs, and a log with gaps", () =>
        checkSelection({
          workspace,
          released,
          nodes,
          source: sources[levels.indexOf(LEVEL_WITHOUT_STORES)]!,
        }));
    }),
);

/**
 * Restores into agents of the release. Its own CLI restores the records and
 * cursors of any level without stores, and the current CLI everything that the agent
 * supports. An agent must reject stored jobs, which it would take for finished.
 */
async function checkRollback(
  workspace: Workspace,
  released: Released,
  file: (level: number) => string,
): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const start = async (name: string): Promise<Node> => {
    const kafkaPort = await freePort();
    const kafkaArgs = released.level < 5
      ? []
      : ["--kafka-addr", `127.0.0.1:${kafkaPort}`];
    const args = ["--insecure", ...kafkaArgs];
    const agent = await workspace.agent({
      name,
      program: released.program,
      args,
    });
    const client = stack.use(
      createClient({ addrs: [`127.0.0.1:${agent.rpcPort}`] }),
    );
    return { client, flags: ["--insecure", ...agent.address], kafkaPort };
  };
  const [first, second] = await Promise.all([start("first"), start("second")]);
  await runReleased(released, [[
    "restore",
    file(LEVEL_WITHOUT_STORES),
    ...first.flags,
  ]]);
  await check(first, released.level < 5 ? 1 : released.level);
  assert.deepEqual(await read(first.client, "orders/1"), ["0 orders/1"]);
  if (released.level === 2) {
    // The queue resumes at its cursor, so the finished job is delivered again.
    await using work = first.client.work(QUEUE);
    for await (const job of work) {
      assert.equal(job.offset, 1);
      break;
    }
  }
  await runCurrent(["restore", file(released.level), ...second.flags]);
  await check(second, released.level);
  if (released.level === LEVEL_WITHOUT_STORES) {
    const { flags } = await start("third");
    await assert.rejects(
      runReleased(released, [["restore", file(SUPPORTED_LEVEL), ...flags]]),
      /written by a newer version/,
    );
  }
}

/** Only the file of a release before 0.5.0 cannot hold gaps, and ignores topics. */
async function checkSelection(
  { workspace, released, nodes, source }: {
    workspace: Workspace;
    released: Released;
    nodes: InProcessNodes;
    source: Node;
  },
): Promise<void> {
  await source.client.produce({ key: "ann", value: "2" }, { log: "users" });
  await pack(source.client);
  const [all, some] = [workspace.path("all"), workspace.path("some")];
  const target = await nodes.start();
  const [takeAll, ...others] = await runCommands(
    released.sources,
    [
      ["backup", "take", all, ...source.flags],
      [
        "backup",
        "take",
        some,
        "--log",
        "jobs",
        "--log",
        "orders",
        ...source.flags,
      ],
      ["restore", some, ...target.flags],
    ].map((args) => ({ args })),
    {},
  );
  for (const { code, stderr } of others) assert.equal(code, 0, stderr);
  await SAMPLES[2]!.check(target);
  const logs = await Array.fromAsync(
    target.client.logs.list(),
    ({ name }) => name,
  );
  if (released.level >= 5) {
    assert.deepEqual(logs, ["default", "jobs", "orders", "orders/1"]);
    assert.equal(takeAll!.code, 0, takeAll!.stderr);
    return;
  }
  assert.deepEqual(logs, ["default", "jobs", "orders"]);
  assert.equal(takeAll!.code, 1);
  assert.match(
    takeAll!.stderr,
    /Cannot back up topic "users" with this client: compaction or an abort has left gaps .* use version 0\.5\.0 or later/,
  );
  assert.equal(existsSync(all), false);
}

/** Starts current agents in this process, and stops them when it is disposed. */
class InProcessNodes implements AsyncDisposable {
  readonly #workspace: Workspace;
  readonly #stopping = Promise.withResolvers<void>();
  readonly #runs: Promise<void>[] = [];

  constructor(workspace: Workspace) {
    this.#workspace = workspace;
  }

  /** Starts a new cluster. */
  start(featureLevelPin?: number): Promise<Node> {
    const directory = this.#workspace.path(`node-${this.#runs.length}`);
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      kafkaAddress: KAFKA_LOOPBACK,
      featureLevelPin,
    };
    return new Promise((resolve, reject) => {
      const run = withAgent(options, async ({ agent, address }) => {
        await using client = createClient({
          addrs: [address],
          timeoutMs: 60_000,
        });
        resolve({
          client,
          flags: ["--insecure", "--addr", address],
          kafkaPort: agent.kafkaPort,
        });
        await this.#stopping.promise;
      });
      run.catch(reject);
      this.#runs.push(run);
    });
  }

  /** Starts a cluster at `level` that has used the features up to that level. */
  async startAt(level: number): Promise<Node> {
    const node = await this.start(level);
    for (const sample of listSamples(level)) await sample.write(node);
    assert.equal((await node.client.status()).featureLevel?.level, level);
    return node;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.resolve();
    await Promise.all(this.#runs);
  }
}

async function check(node: Node, level: number): Promise<void> {
  for (const sample of listSamples(level)) await sample.check(node);
}

async function runReleased(
  { sources }: Released,
  commands: readonly (readonly string[])[],
): Promise<void> {
  const results = await runCommands(
    sources,
    commands.map((args) => ({ args })),
    {},
  );
  for (const [n, { code, stderr }] of results.entries()) {
    assert.equal(code, 0, `${commands[n]!.join(" ")}: ${stderr}`);
  }
}

async function runCurrent(args: string[]): Promise<void> {
  const { code, err } = await proglog(args);
  assert.equal(code, 0, err);
}

async function pack(client: ProglogClient): Promise<void> {
  const { erasureIndex } = await client.storage.erase();
  await until("all records are packed", async () => {
    const { storage } = await client.status();
    return storage!.isErased && storage!.erasureIndex >= erasureIndex;
  });
}

function read(client: ProglogClient, log: string): Promise<string[]> {
  return Array.fromAsync(
    client.records({ log }),
    ({ offset, value }) => `${offset} ${new TextDecoder().decode(value)}`,
  );
}
