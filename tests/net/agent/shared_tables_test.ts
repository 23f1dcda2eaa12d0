/** Tests the tables that subjects share, on an agent with small limits. */
import assert from "node:assert/strict";
import {
  REPLICATED_TABLES,
  TABLE_NAMES,
  type TableName,
} from "../../../core/cluster/tables.ts";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { KAFKA_ERROR } from "../../../net/protocol/kafka/error_codes.ts";
import { JOIN_GROUP } from "../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_COMMIT } from "../../../net/protocol/kafka/messages/offsets.ts";
import { PRODUCE } from "../../../net/protocol/kafka/messages/records.ts";
import { proglog } from "../../cli/support/proglog.ts";
import { until } from "../../e2e/support/process.ts";
import { encodeKafkaBatch } from "../../sim/node/workloads/kafka_batches.ts";
import {
  agentOptions,
  certificateFiles,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";
import {
  MAIL,
  produce,
  readValues,
  TestWorker,
} from "../../support/queue_fixture.ts";

/** A limit with a headroom of 4, of which a subject may hold 1, and a reserve of 1. */
const LIMIT = 20;
/** The file limit that leaves `LIMIT` connections for clients. */
const OPEN_FILES_MAX = 104;
const { NONE, POLICY_VIOLATION } = KAFKA_ERROR;

const CERTIFICATES = Deno.makeTempDirSync({ prefix: "proglog_tables_" });
addEventListener(
  "unload",
  () => Deno.removeSync(CERTIFICATES, { recursive: true }),
);
initSecurityFiles({ directory: CERTIFICATES });
const SECURITY = tlsSecurity(CERTIFICATES);
Deno.writeTextFileSync(
  SECURITY.acl.policyFile,
  "p, root, *, *\np, nobody, *, *\n",
);

/** The clients of one subject. */
interface Tenant {
  readonly client: ProglogClient;
  readonly kafka: KafkaClient;
  /** Returns a client with a connection of its own. */
  connect(): ProglogClient;
}

interface Fixture extends RunningAgent {
  /** The subject "nobody", which fills the tables. */
  readonly filler: Tenant;
  /** The subject "root". */
  readonly other: Tenant;
  run(line: string): ReturnType<typeof proglog>;
  scrape(): Promise<string>;
}

/** The requests that add entry `n` to each table. */
const ADD: Record<TableName, (tenant: Tenant, n: number) => Promise<unknown>> =
  {
    logs: ({ client }, n) => client.logs.create(`n${n}`),
    cursors: ({ client }, n) => client.cursors.put({ cursor: `n${n}` }),
    queues: ({ client }, n) => client.queues.put({ queue: `n${n}` }),
    groups: async (tenant, n) =>
      throwIfError((await commit(tenant, `n${n}`))[0]),
    producers: async ({ kafka }, n) => {
      const producer = { id: BigInt(n + 1), epoch: 0, sequence: 0 };
      const partitions = [{ records: encodeKafkaBatch(["x"], producer) }];
      const { topics } = await kafka.request(PRODUCE, 9, {
        acks: -1,
        timeoutMs: 30_000,
        topics: [{ name: "default", partitions }],
      });
      throwIfError(topics[0].partitions[0].errorCode);
    },
    connections: (tenant) => tenant.connect().servers(),
  };

for (const table of TABLE_NAMES) {
  const options = table === "connections"
    ? { openFilesMax: OPEN_FILES_MAX }
    : { tableLimits: { [table]: LIMIT } };
  Deno.test(`a subject that fills the table of ${table} does not lock out another`, () =>
    withTenants(options, async ({ filler, other, scrape, lines }) => {
      const count = table === "groups" ? LIMIT / 2 : LIMIT;
      for (let n = 0; n < count; n++) await ADD[table](filler, n);
      // The producer table evicts entries instead of rejecting them.
      if (table !== "producers") {
        const excess = assert.rejects(ADD[table](filler, count));
        const entries = table === "logs" ? "partitions" : table;
        const reason = new RegExp(`of ${count} (client )?${entries}`);
        await until(
          "the agent logs the limit",
          () => lines.some((line) => reason.test(line)),
        );
        await excess;
      }
      const labels = `table="${table}"${
        table === "connections" ? ',port="rpc"' : ""
      }`;
      const metrics = (await scrape()).split("\n");
      for (
        const line of [
          `proglog_table_entries{${labels}} ${count}`,
          `proglog_table_limit_entries{${labels}} ${LIMIT}`,
          `proglog_table_subject_entries{${labels},subject="nobody"} ${count}`,
        ]
      ) assert.ok(metrics.includes(line), line);
      await ADD[table](other, 100);
    }));
}

Deno.test("a quota holds for concurrent requests, and a reload changes it", async () => {
  for (const resource of REPLICATED_TABLES) {
    const toRules = (max: number) => [{ subject: "nobody", resource, max }];
    await withTenants(
      { limits: toRules(3) },
      async ({ filler, other, agent }) => {
        const add = ADD[resource];
        const results = await Promise.allSettled(
          Array.from({ length: 10 }, (_, n) => add(filler, n)),
        );
        const errors = results.filter((result) => result.status === "rejected");
        assert.equal(errors.length, 7, resource);
        for (const { reason } of errors) {
          assert.match(
            reason.message,
            /quota of 3 \w+ \("nobody" holds 3 .* Delete (unused|abandoned)|^Kafka error 44$/,
          );
        }
        for (let n = 10; n < 14; n++) await add(other, n);
        agent.reload({ logLevel: "debug", limits: toRules(1) });
        const repeated = add(
          filler,
          results.findIndex(({ status }) => status === "fulfilled"),
        );
        if (resource !== "logs") await repeated;
        else await assert.rejects(repeated, { code: "already_exists" });
        agent.reload({ logLevel: "debug", limits: toRules(4) });
        await add(filler, 20);
        await assert.rejects(add(filler, 21));
      },
    );
  }
});

Deno.test("produce fails at once at the quota of producers, with a remedy that works", () =>
  withTenants(
    { limits: [{ subject: "root", resource: "producers", max: 1 }] },
    async ({ other, run }) => {
      const file = `${CERTIFICATES}/one_line`;
      Deno.writeTextFileSync(file, "a\n");
      await ADD.producers(other, 1);
      const { code, err } = await run(`produce --file ${file}`);
      assert.equal(code, 1);
      assert.match(err, /`proglog access quotas set /);
      const raised = await run("access quotas set root producers=10");
      assert.equal(raised.code, 0, raised.err);
      assert.equal((await run(`produce --file ${file}`)).code, 0);
    },
  ));

Deno.test("the quota of logs covers topics and automatic creation, and a deletion frees it", () =>
  withTenants({
    limits: [{ subject: "*", resource: "logs", max: 4 }],
    autoCreate: true,
  }, async ({ filler: { client }, other }) => {
    const overQuota = { code: "too_large", message: /quota of 4 partitions/ };
    await assert.rejects(
      client.topics.create("t", { partitionCount: 5 }, "dry_run"),
      overQuota,
    );
    await client.topics.create("t", { partitionCount: 3 });
    await assert.rejects(client.topics.grow("t", 5), overQuota);
    await client.produce("x", { log: "a" });
    await other.client.logs.rename("a", "b");
    await client.produce("x", { log: "b" });
    await assert.rejects(client.produce("x", { log: "c" }), overQuota);
    await other.client.topics.delete("t");
    await client.topics.create("u", { partitionCount: 3 });
  }));

Deno.test("concurrent requests for the last entry of a quota all succeed", () =>
  withTenants(
    { limits: [{ subject: "*", resource: "queues", max: 1 }] },
    async ({ filler }) => {
      await Promise.all([1, 2, 3].map(() => ADD.queues(filler, 0)));
      await filler.client.cursors.reset({ cursor: "n0", offset: 0 });
      assert.equal(
        (await Array.fromAsync(filler.client.queues.list())).length,
        1,
      );
    },
  ));

Deno.test("a subject at its quotas commits its existing offsets, and cannot join a new group", () =>
  withTenants({
    limits: [
      { subject: "*", resource: "cursors", max: 1 },
      { subject: "*", resource: "groups", max: 1 },
    ],
  }, async ({ filler }) => {
    await filler.client.logs.create("new");
    assert.deepEqual(await commit(filler, "g"), [NONE]);
    assert.deepEqual(
      await commit(filler, "g", { topics: ["new", "default"], offset: 7 }),
      [POLICY_VIOLATION, NONE],
    );
    assert.equal(
      (await filler.client.cursors.get({ cursor: "kafka/g" })).nextOffset,
      7,
    );
    for (
      const [groupId, expected] of [
        ["h", POLICY_VIOLATION],
        ["g", NONE],
      ] as const
    ) {
      const { errorCode } = await filler.kafka.request(JOIN_GROUP, 3, {
        groupId,
        sessionTimeoutMs: 30_000,
        rebalanceTimeoutMs: 30_000,
        protocolType: "test",
        protocols: [{ name: "all", metadata: new Uint8Array(1) }],
      });
      assert.equal(errorCode, expected);
    }
  }));

Deno.test("dead letters are written and retried for the subject that has filled the tables", () =>
  withTenants(
    { tableLimits: { logs: 1, cursors: 1, queues: 1 } },
    async ({ filler: { client } }) => {
      await createJob(client);
      await assert.rejects(client.logs.create("fake.dead"), {
        code: "too_large",
      });
      await new TestWorker(client).kill(1);
      await client.queues.retryJobs({ ...MAIL, offsets: [0] });
      const { state } = await client.queues.job({ ...MAIL, offset: 0 });
      assert.equal(state, "ready");
      assert.deepEqual(await readValues(client), ["a"]);
    },
  ));

Deno.test("a retry or requeue that fails at a limit appends no job", () => {
  const tableLimits = { cursors: 1 };
  return withTenants({ tableLimits }, async ({ filler: { client } }) => {
    await createJob(client);
    await new TestWorker(client).kill(1);
    tableLimits.cursors = 0;
    const error = { code: "too_large" };
    await assert.rejects(
      client.queues.retryJobs({ ...MAIL, offsets: [0] }),
      error,
    );
    assert.equal(
      (await client.queues.job({ ...MAIL, offset: 0 })).state,
      "dead",
    );
    await assert.rejects(client.queues.requeue("jobs"), { code: "too_large" });
    assert.deepEqual(await readValues(client), ["a"]);
  });
});

Deno.test("a dead job that cannot be stored is reported until its table has room", () => {
  const tableLimits = { logs: 1 };
  return withTenants(
    { tableLimits },
    async ({ other: { client }, run, scrape, lines }) => {
      await createJob(client);
      tableLimits.logs = 0;
      await client.queues.discardJobs({ ...MAIL, offsets: [0] });
      const worker = new TestWorker(client);
      await until(
        "the write has failed",
        async () => (await worker.info()).unwrittenLetters?.count === 1,
      );
      for (
        const command of ["queues", "queues failures jobs", "status --check"]
      ) {
        const { out, err } = await run(command);
        assert.match(
          out + err,
          /1 dead job cannot be stored: .*create topic/,
        );
        assert.doesNotMatch(out, /no failed jobs/);
      }
      assert.match(
        await scrape(),
        /^proglog_queue_unwritten_letters\{.*\} 1$/m,
      );
      assert.equal(
        lines.filter((line) => line.includes("cannot write a dead job"))
          .length,
        1,
      );
      tableLimits.logs = 1;
      await until(
        "the job is finished",
        async () => (await worker.info()).open === 0,
      );
      const { deadLetters, unwrittenLetters } = await worker.info();
      assert.deepEqual([deadLetters, unwrittenLetters], [1, undefined]);
    },
  );
});

Deno.test("status, usage and the metrics show the memory budget and its pools", () =>
  withTenants({ memoryBudgetBytes: 2 ** 30 }, async ({ run, scrape }) => {
    assert.match(
      (await run("status only")).out,
      /budget of 1\.1 GB, .*option/,
    );
    assert.match(
      (await run("cluster usage")).out,
      /^MEMORY OF.*\nonly .* 1\.1 GB/m,
    );
    assert.partialDeepStrictEqual(
      JSON.parse((await run("cluster usage --json")).out).memory,
      [{
        limit_bytes: 2 ** 30,
        pools: [{ name: "jobs", used_bytes: 0, limit_bytes: 2 ** 27 }],
      }],
    );
    assert.match(
      await scrape(),
      /^proglog_memory_pool_limit_bytes\{pool="jobs"\} 134217728$/m,
    );
  }));

Deno.test("usage, health and doctor name the holder of a table that is 80% full", () =>
  withTenants({
    tableLimits: { logs: LIMIT },
    limits: [{ subject: "root", resource: "logs", max: 1 }],
  }, async ({ filler, run }) => {
    await filler.client.topics.create("t", { partitionCount: 15 });
    assert.doesNotMatch((await run("status --check")).out, /limit/);
    await run("topics create a");
    const finding = /80% .* 20 partitions: nobody holds 15/;
    for (const [command, exitCode] of [
      ["status --check", 3],
      ["status --check --wait", 0],
    ]) {
      const { code, out } = await run(command);
      assert.match(out, finding);
      assert.equal(code, exitCode, out);
    }
    const doctor = await run(`doctor --dir ${CERTIFICATES}`);
    assert.match(doctor.out, finding);
    assert.match(doctor.out, /user root: holds 1 of its quota of 1 /);
    assert.match(
      (await run("cluster usage")).out,
      /^producer_requests +\d+ +1280000 +0% +0$/m,
    );
    assert.match(
      (await run("cluster usage")).out,
      /^logs +16 +20 +80%\n +nobody +15 +- +-\n +root +1 +1 +100%$/m,
    );
    assert.partialDeepStrictEqual(
      JSON.parse((await run("cluster usage --json")).out).tables[0],
      {
        name: "logs",
        used: 16,
        holders: [{ subject: "nobody", used: 15, quota: null }],
      },
    );
    const { err } = await run("topics create b");
    assert.match(err, /proglog cluster usage/);
    assert.doesNotMatch(err, /bytes-max/);
  }));

Deno.test("a backup of tables in their headroom is restored with its holders", async () => {
  const file = `${CERTIFICATES}/backup`;
  const options = { tableLimits: { logs: 1, cursors: 1, queues: 1 } };
  await withTenants(options, async ({ filler, other, run }) => {
    await ADD.logs(filler, 0);
    await ADD.queues(filler, 0);
    await createJob(other.client);
    assert.equal((await run(`backup ${file}`)).code, 0);
  });
  await withTenants(options, async ({ filler, other, run }) => {
    assert.equal((await run(`backup restore ${file}`)).code, 0);
    assert.deepEqual(await readValues(other.client), ["a"]);
    const holders = [
      { subject: "nobody", used: 1 },
      { subject: "root", used: 1 },
    ];
    assert.partialDeepStrictEqual(
      (await other.client.status()).tables,
      ["logs", "cursors", "queues"].map((name) => ({ name, holders })),
    );
    await assert.rejects(ADD.logs(filler, 1), { code: "too_large" });
  });
});

Deno.test("produce --follow fails at the limit of logs instead of skipping lines", () =>
  withTenants(
    { tableLimits: { logs: 1 }, autoCreate: true },
    async ({ other, run }) => {
      await ADD.logs(other, 0);
      const file = `${CERTIFICATES}/lines`;
      Deno.writeTextFileSync(file, "a\n");
      const { code, err } = await run(`produce --log new --follow ${file}`);
      assert.match(err, /limit of 1 partition /);
      assert.doesNotMatch(err, /skip/);
      assert.equal(code, 1);
    },
  ));

async function createJob(client: ProglogClient): Promise<void> {
  await client.logs.create("jobs");
  await produce(client, ["a"]);
  await client.queues.put(MAIL);
}

/** Commits an offset in each topic, and returns the error codes. */
async function commit(
  { kafka }: Tenant,
  groupId: string,
  { topics = ["default"], offset = 0 } = {},
): Promise<number[]> {
  const partitions = [{ committedOffset: offset }];
  const response = await kafka.request(OFFSET_COMMIT, 8, {
    groupId,
    generationId: -1,
    topics: topics.map((name) => ({ name, partitions })),
  });
  return response.topics.map(({ partitions }) => partitions[0].errorCode);
}

function throwIfError(errorCode: number): void {
  if (errorCode !== NONE) throw new Error(`Kafka error ${errorCode}`);
}

/** Runs a test against a new agent with two subjects that have all permissions. */
function withTenants(
  overrides: Partial<AgentOptions>,
  test: (fixture: Fixture) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ dir: CERTIFICATES });
  const options = {
    ...agentOptions(directory, SECURITY),
    kafkaAddress: KAFKA_LOOPBACK,
    httpAddress: KAFKA_LOOPBACK,
    ...overrides,
  };
  return withAgent(options, async (running) => {
    const { agent, address } = running;
    await using stack = new AsyncDisposableStack();
    const openTenant = async (subject: string): Promise<Tenant> => {
      const files = certificateFiles(CERTIFICATES, `${subject}-client`);
      const [ca, cert, key] = [files.caFile, files.certFile, files.keyFile].map(
        (path) => Deno.readTextFileSync(path),
      );
      const kafka = stack.use(
        await KafkaClient.connect(agent.kafkaPort, { tls: { ca, cert, key } }),
      );
      const connect = () => running.client(files);
      return { client: connect(), kafka, connect };
    };
    const root = certificateFiles(CERTIFICATES, "root-client");
    const flags = [
      `--addr=${address}`,
      `--tls-ca-file=${root.caFile}`,
      `--tls-cert-file=${root.certFile}`,
      `--tls-key-file=${root.keyFile}`,
    ];
    await test({
      ...running,
      filler: await openTenant("nobody"),
      other: await openTenant("root"),
      run: (line) => proglog([...line.split(" "), ...flags]),
      scrape: async () =>
        (await fetch(`http://127.0.0.1:${agent.httpPort}/metrics`)).text(),
    });
  });
}

Deno.test("health reports low memory, which does not stop a rolling upgrade", () =>
  withTenants({ memoryBudgetBytes: 1 }, async ({ run }) => {
    for (const [command, exitCode] of [
      ["status --check", 3],
      ["status --check --wait", 0],
    ]) {
      const { code, out } = await run(command);
      assert.match(out, /its memory budget of 1 B/);
      assert.equal(code, exitCode, out);
    }
  }));
