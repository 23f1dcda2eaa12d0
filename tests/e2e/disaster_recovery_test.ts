/**
 * Tests disaster recovery of a three-node cluster. First a majority is lost
 * permanently and `proglog repair recover` turns the survivor into a new cluster. Then
 * all nodes are lost and a backup taken under load is restored on a new agent.
 */
import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { isProglogError } from "../../core/errors.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import { certificateFiles } from "../support/agent_in_process.ts";
import {
  type RecordSnapshot,
  snapshotRecords,
} from "../support/record_snapshot.ts";
import { Cluster } from "./support/cluster.ts";
import { until, Workspace } from "./support/process.ts";

const LOGS = ["default", "orders/eu"] as const;
const utf8 = new TextEncoder();

interface Acknowledged {
  readonly log: string;
  readonly offset: number;
  readonly value: string;
}

/** Appends records to both logs in turn until it is stopped. */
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
        // The record was not acknowledged, so the log may or may not contain
        // it.
        if (!isProglogError(error)) throw error;
      }
    }
  }

  async untilAcknowledged(count: number): Promise<void> {
    const goal = this.acknowledged.length + count;
    await until(
      `${goal} records are acknowledged`,
      () => Promise.resolve(this.acknowledged.length >= goal),
    );
  }

  /**
   * Stops writing. A request in flight is aborted and counts as unacknowledged.
   */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#client.close();
    await this.#running;
  }
}

function connect(workspace: Workspace, ports: readonly number[]) {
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

/**
 * Asserts that each acknowledged record is at its offset, skipping offsets
 * beyond the end of the log.
 */
function assertKept(
  acknowledged: readonly Acknowledged[],
  records: ReadonlyMap<string, readonly RecordSnapshot[]>,
): void {
  for (const { log, offset, value } of acknowledged) {
    const record = records.get(log)?.[offset];
    if (record === undefined) continue;
    assert.equal(record[0], offset);
    assert.ok(record[2].includes(utf8.encode(value).toHex()), value);
  }
}

async function readAllRecords(
  client: ProglogClient,
  consistency: "local" | "linearizable" = "linearizable",
) {
  const records = new Map<string, RecordSnapshot[]>();
  for (const log of LOGS) {
    records.set(log, await snapshotRecords(client, log, consistency));
  }
  return records;
}

Deno.test("recover rebuilds a cluster from one surviving node, and restore rebuilds it from a backup", async () => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    const ports = cluster.names.map((name) => cluster.agent(name).rpcPort);
    await using client = connect(workspace, ports);
    await prepare(client);
    const writer = new Writer(connect(workspace, ports));
    await writer.untilAcknowledged(40);
    const path = workspace.path("all.backup");
    const before = writer.acknowledged.length;
    await cluster.run("backup", path, "--timeout", "60s");
    const acknowledgedBefore = writer.acknowledged.slice(0, before);
    await writer.untilAcknowledged(20);
    const records = await readAllRecords(client);
    await recoverFromOne(cluster, writer);
    for (const name of cluster.names) {
      await cluster.agent(name).stop("SIGKILL");
      await rm(cluster.dataDirectory(name), { recursive: true });
    }
    await restoreElsewhere(workspace, { path, records, acknowledgedBefore });
  });
});

/** Creates the second log and a cursor, retrying if the leader changes. */
async function prepare(client: ProglogClient): Promise<void> {
  const [, log] = LOGS;
  await until("the second log and the cursor exist", async () => {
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

/**
 * Destroys two nodes and their disks under load, then recovers the cluster from
 * the third.
 */
async function recoverFromOne(cluster: Cluster, writer: Writer): Promise<void> {
  const { workspace } = cluster;
  const [first = "", second = "", survivor = ""] = cluster.names;
  const lost = [first, second];
  await Promise.all(lost.map((name) => cluster.agent(name).stop("SIGKILL")));
  await writer.stop();
  await using survivorClient = connect(workspace, [
    cluster.agent(survivor).rpcPort,
  ]);
  const survivorRecords = await readAllRecords(survivorClient, "local");
  await cluster.agent(survivor).stop("SIGKILL");
  for (const name of lost) {
    await rm(cluster.dataDirectory(name), { recursive: true });
  }
  const directory = cluster.dataDirectory(survivor);
  assert.match(
    await run(workspace, "repair", "recover", directory, "--dry-run"),
    /node-3 has the most entries/,
  );
  const unconfirmed = await workspace.run(["repair", "recover", directory]);
  assert.equal(unconfirmed.code, 1);
  assert.match(unconfirmed.stderr, /needs --yes/);
  await run(workspace, "repair", "recover", directory, "--yes");
  // Other tests may have taken the old ports in the meantime.
  await cluster.assignPorts();
  const { rpcPort } = await cluster.launch(survivor);
  const join = ["--join", cluster.seed(survivor)];
  await Promise.all(lost.map((name) => cluster.launch(name, join)));
  await cluster.untilVoters(cluster.names);
  await using client = connect(workspace, [rpcPort]);
  const records = await readAllRecords(client);
  for (const [log, before] of survivorRecords) {
    assert.deepEqual(records.get(log)?.slice(0, before.length), before);
  }
  assertKept(writer.acknowledged, records);
  await client.produce([{ value: utf8.encode("after the loss") }]);
}

/**
 * Restores the backup on a new agent and verifies it. `records` was read after
 * the backup was taken, so each restored log must be a prefix of it.
 */
async function restoreElsewhere(
  workspace: Workspace,
  { path, records, acknowledgedBefore }: {
    readonly path: string;
    readonly records: ReadonlyMap<string, readonly RecordSnapshot[]>;
    readonly acknowledgedBefore: readonly Acknowledged[];
  },
): Promise<void> {
  await run(workspace, "backup", "verify", path);
  const fresh = await workspace.agent({ name: "new", args: ["--bootstrap"] });
  await run(
    workspace,
    "backup",
    "restore",
    path,
    "--timeout",
    "60s",
    ...fresh.address,
  );
  await using client = connect(workspace, [fresh.rpcPort]);
  const restored = await readAllRecords(client);
  for (const [log, found] of restored) {
    assert.deepEqual(found, records.get(log)?.slice(0, found.length), log);
  }
  for (const { log, offset } of acknowledgedBefore) {
    assert.ok(offset < (restored.get(log)?.length ?? 0), `${log} ${offset}`);
  }
  assertKept(acknowledgedBefore, restored);
  const [cursor] = await Array.fromAsync(client.cursors.list());
  assert.equal(cursor?.cursor, "billing");
  await client.produce([{ value: utf8.encode("after the restore") }]);
}
