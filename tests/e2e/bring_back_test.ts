/**
 * Three agents that lose everything, twice: first a majority for ever, and the one
 * that is left goes on as a new cluster; then all of them, and a backup that was
 * taken under load comes back elsewhere.
 */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { isProglogError } from "../../core/errors.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { certificateFiles } from "../support/agent_in_process.ts";
import { type WholeRecord, wholeRecordsOf } from "../support/whole_records.ts";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

const LOGS = ["default", "orders/eu"] as const;
const utf8 = new TextEncoder();

interface Acknowledged {
  readonly log: string;
  readonly offset: number;
  readonly value: string;
}

/** Appends to both logs, one record after another, until it is told to stop. */
class Writer {
  readonly acknowledged: Acknowledged[] = [];
  readonly #client: ProglogClient;
  #isStopped = false;
  readonly #running: Promise<void>;

  constructor(client: ProglogClient) {
    this.#client = client;
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    for (let n = 0; !this.#isStopped; n++) {
      const value = `record ${n}`;
      const log = LOGS[n % LOGS.length] ?? "";
      const record = {
        value: utf8.encode(value),
        key: utf8.encode(`${n % 7}`),
      };
      try {
        const { offset } = await this.#client.produce([record], { log });
        this.acknowledged.push({ log, offset, value });
      } catch (error) {
        // Nobody was promised this one, there or not.
        if (!isProglogError(error)) throw error;
      }
    }
  }

  async untilMore(count: number): Promise<void> {
    const goal = this.acknowledged.length + count;
    await until(
      `${goal} records are acknowledged`,
      () => Promise.resolve(this.acknowledged.length >= goal),
    );
  }

  /** What is under way gets no answer, and was not promised to anybody. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#client.close();
    await this.#running;
  }
}

function clientOf(workspace: Workspace, ports: readonly number[]) {
  return createClient({
    addrs: ports.map((port) => `127.0.0.1:${port}`),
    tls: certificateFiles(workspace.path("config"), "root-client"),
    timeoutMs: 60_000,
  });
}

async function run(workspace: Workspace, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await workspace.run(args);
  assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
  return stdout;
}

/** What was acknowledged is there, where the log reaches that far. */
function assertKept(
  acknowledged: readonly Acknowledged[],
  records: ReadonlyMap<string, readonly WholeRecord[]>,
): void {
  for (const { log, offset, value } of acknowledged) {
    const record = records.get(log)?.[offset];
    if (record === undefined) continue;
    assert.equal(record[0], offset);
    assert.ok(record[2].includes(utf8.encode(value).toHex()), value);
  }
}

async function allRecords(
  client: ProglogClient,
  consistency: "local" | "linearizable" = "linearizable",
) {
  const records = new Map<string, WholeRecord[]>();
  for (const log of LOGS) {
    records.set(log, await wholeRecordsOf(client, log, consistency));
  }
  return records;
}

Deno.test("a lost majority is recovered from one node, and a loss of all nodes from a backup", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const ports = cluster.names.map((name) => cluster.agent(name).rpcPort);
    await using client = clientOf(workspace, ports);
    await prepare(client);
    const writer = new Writer(clientOf(workspace, ports));
    await writer.untilMore(40);
    const path = workspace.path("all.backup");
    const before = writer.acknowledged.length;
    await cluster.run("backup", path, "--timeout", "60s");
    const promisedBefore = writer.acknowledged.slice(0, before);
    await writer.untilMore(20);
    const records = await allRecords(client);
    await recoverFromOne(cluster, writer);
    for (const name of cluster.names) {
      await cluster.agent(name).end("SIGKILL");
      await rm(cluster.dataDirectory(name), { recursive: true });
    }
    await restoreElsewhere(workspace, { path, records, promisedBefore });
  });
});

/** As often as it takes: who leads may change under load. */
async function prepare(client: ProglogClient): Promise<void> {
  const [, log] = LOGS;
  await until("there are a second log and a cursor", async () => {
    try {
      const names = await Array.fromAsync(client.logs.list());
      if (!names.some(({ name }) => name === log)) {
        await client.logs.create(log);
      }
      await client.cursors.put({ log, cursor: "billing", start: "earliest" });
      return true;
    } catch (error) {
      if (isProglogError(error)) return false;
      throw error;
    }
  });
}

/** All but the last node are killed under load, and their disks are lost. */
async function recoverFromOne(cluster: Cluster, writer: Writer): Promise<void> {
  const { workspace } = cluster;
  const [first = "", second = "", survivor = ""] = cluster.names;
  const lost = [first, second];
  await Promise.all(lost.map((name) => cluster.agent(name).end("SIGKILL")));
  await writer.stop();
  await using left = clientOf(workspace, [cluster.agent(survivor).rpcPort]);
  const had = await allRecords(left, "local");
  await cluster.agent(survivor).end("SIGKILL");
  for (const name of lost) {
    await rm(cluster.dataDirectory(name), { recursive: true });
  }
  const directory = cluster.dataDirectory(survivor);
  assert.match(
    await run(workspace, "recover", directory),
    /node-3 has the most entries/,
  );
  await run(workspace, "recover", directory, "--yes");
  // Others may have taken the old ones meanwhile.
  await cluster.newPorts();
  const { rpcPort } = await cluster.launch(survivor);
  const join = ["--join", cluster.seed(survivor)];
  await Promise.all(lost.map((name) => cluster.launch(name, join)));
  await cluster.untilVoters(cluster.names);
  await using client = clientOf(workspace, [rpcPort]);
  const records = await allRecords(client);
  for (const [log, before] of had) {
    assert.deepEqual(records.get(log)?.slice(0, before.length), before);
  }
  assertKept(writer.acknowledged, records);
  await client.produce([{ value: utf8.encode("after the loss") }]);
}

/** `records` is what the old cluster had; it went on after the backup. */
async function restoreElsewhere(
  workspace: Workspace,
  { path, records, promisedBefore }: {
    readonly path: string;
    readonly records: ReadonlyMap<string, readonly WholeRecord[]>;
    readonly promisedBefore: readonly Acknowledged[];
  },
): Promise<void> {
  await run(workspace, "backup", "verify", path);
  const fresh = await workspace.agent({ name: "new", args: ["--bootstrap"] });
  await run(workspace, "restore", path, "--timeout", "60s", ...fresh.address);
  await using client = clientOf(workspace, [fresh.rpcPort]);
  const restored = await allRecords(client);
  for (const [log, found] of restored) {
    assert.deepEqual(found, records.get(log)?.slice(0, found.length), log);
  }
  for (const { log, offset } of promisedBefore) {
    assert.ok(offset < (restored.get(log)?.length ?? 0), `${log} ${offset}`);
  }
  assertKept(promisedBefore, restored);
  const [cursor] = await Array.fromAsync(client.cursors.list());
  assert.equal(cursor?.cursor, "billing");
  await client.produce([{ value: utf8.encode("after the restore") }]);
}
