/**
 * Tests the upgrade of data that needs an operator's step, or that two versions have
 * written together. make_edge_cases.ts has written it with the released programs.
 *
 *   n1 n2 n3      a killed cluster of 0.6.0 that is pinned at level 9. In "orders",
 *                 all nodes have record 0, n1 and n2 have record 1, and only n1 has
 *                 record 2, which was not acknowledged
 *   damaged       a node of 0.6.0 with 40 records, of which record 10 is damaged
 *   X.Y.Z.backup  backups that an older CLI took from an agent of 0.9.0. The sections
 *                 that the CLI did not know are in an attachment. Only the last file
 *                 has the setting `grants-only`, which moves the users there too
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { type AgentProcess, until, Workspace } from "../e2e/support/process.ts";
import { checkAccess } from "./access.ts";
import { Archive, produce } from "./archive.ts";
import { HttpApi } from "./http_api.ts";
import { checkPinnedStart, END_OF_PIN } from "./pins.ts";
import { readStoredStates, replayDirectory } from "./replay.ts";
import { EDGE_CASES } from "./tarballs.ts";

const OLD_LEVEL = 9;

Deno.test("the killed nodes of a pinned cluster exit, and keep every entry", () =>
  withArchive(async (_, archive) => {
    await Promise.all(["n1", "n2", "n3"].map(async (node) => {
      // The agent has recovered the log, and marks it as closed.
      assert.deepEqual(await checkPinnedStart(archive, node, OLD_LEVEL), [
        "groups/0/log/closed",
      ]);
      assert.deepEqual(
        replayDirectory(archive.path(node)),
        readStoredStates()[EDGE_CASES]![node],
      );
    }));
  }));

for (
  const { outcome, majority, late, values } of [{
    outcome: "commits the longest tail",
    majority: ["n1", "n3"],
    late: "n2",
    values: ["orders 0", "orders 1", "orders 2", "new"],
  }, {
    outcome: "replaces the tail of a late node",
    majority: ["n2", "n3"],
    late: "n1",
    values: ["orders 0", "orders 1", "new"],
  }]
) {
  Deno.test(`the end of a pin ${outcome}, and raises the level of every node`, () =>
    withArchive(async (workspace, archive) => {
      const agents = await archive.start(majority, END_OF_PIN);
      for (const agent of agents) await untilUpgraded(workspace, agent);
      await using client = await archive.client(agents);
      const retry = { producerId: 7, producerEpoch: 0, sequence: 2, count: 1 };
      assert.equal(await produce(client, { log: "orders", ...retry }), 1);
      await client.produce("new", { log: "orders" });

      const join = ["--join", `127.0.0.1:${agents[0]!.gossipPort}`];
      agents.push(...await archive.start([late], [...END_OF_PIN, ...join]));
      await untilUpgraded(workspace, agents[2]!);
      for (const agent of agents) {
        using api = new HttpApi(workspace, agent);
        let found: string[] = [];
        await until("the node has the new record", async () => {
          found = await readLocally(api, "orders");
          return found.includes("new");
        });
        assert.deepEqual(found, values);
      }
    }));
}

Deno.test("a damaged node serves reads and trims, and raises the level once the damage is trimmed", () =>
  withArchive(async (workspace, archive) => {
    const [agent = assert.fail()] = await archive.start(["damaged"]);
    await using client = await archive.client([agent]);
    using api = new HttpApi(workspace, agent);
    const intact = Array.from({ length: 8 }, (_, n) => `default ${32 + n}`);
    assert.deepEqual(await read(client, "default", 32), intact);
    await assert.rejects(read(client, "default", 10), { code: "corrupt" });

    const checkWriteIsRefused = async () => {
      const { status, text } = await api.post("log.v1.Log/Produce", {
        records: [{ value: btoa("refused") }],
      });
      assert.equal(status, 503);
      assert.match(text, /"upgrade_pending"/);
      assert.equal((await client.status()).featureLevel?.level, OLD_LEVEL);
    };
    await checkWriteIsRefused();
    await client.trim({ log: "default", before: 5 });
    assert.equal((await client.logs.describe("default")).lowestOffset, 5);
    await checkWriteIsRefused();

    await client.trim({ log: "default", before: 32 });
    await api.untilUpgraded();
    await client.produce("new");
    assert.deepEqual(await read(client, "default", 32), [...intact, "new"]);
  }));

for (const version of ["0.2.0", "0.6.0", "0.7.0"]) {
  Deno.test(`backup restore unpacks the attachment in a file that the CLI of ${version} took`, () =>
    withArchive(async (workspace, archive) => {
      const [agent = assert.fail()] = await archive.start(["new"]);
      const file = archive.path(`${version}.backup`);
      await archive.call(agent, ["backup", "restore", file]);
      await using client = await archive.client([agent]);
      await using kafka = await archive.connectKafka(agent);
      using api = new HttpApi(workspace, agent);

      for (const log of ["orders", "orders/1"]) {
        assert.deepEqual(await read(client, log, 0), [`${log} 0`]);
      }
      assert.equal((await kafka.listTopics()).get("orders"), 2);
      assert.deepEqual(await kafka.fetchOffsets("shop"), [
        ["orders", 0, 1, ""],
        ["orders", 1, 1, ""],
      ]);
      assert.partialDeepStrictEqual(
        await api.call("proglog.v1.Queues/ListQueues", { log: "mail" }),
        { queues: [{ name: "workers", attemptsMax: 7, open: "1" }] },
      );
      const job = { log: "mail", queue: "workers", id: "later" };
      assert.partialDeepStrictEqual(
        await api.call("proglog.v1.Queues/GetJob", job),
        { dueMs: `${Date.UTC(2100, 0)}`, record: { value: btoa("mail 0") } },
      );
      await checkAccess(api, [
        { kind: "user", subject: "anna" },
        { kind: "token", subject: "anna" },
        { kind: "grant", action: "consume", resource: { name: "orders" } },
      ]);
      const { isGrantsOnly } = await api.call("proglog.v1.Access/List", {});
      assert.equal(isGrantsOnly, version === "0.7.0");
    }));
}

function withArchive(
  test: (workspace: Workspace, archive: Archive) => Promise<void>,
): Promise<void> {
  return Workspace.use((workspace) =>
    test(workspace, Archive.open(workspace, EDGE_CASES))
  );
}

async function untilUpgraded(
  workspace: Workspace,
  agent: AgentProcess,
): Promise<void> {
  using api = new HttpApi(workspace, agent);
  await api.untilUpgraded();
}

function read(
  client: ProglogClient,
  log: string,
  offset: number,
): Promise<string[]> {
  return Array.fromAsync(
    client.records({ log, offset }),
    ({ value }) => new TextDecoder().decode(value),
  );
}

/** Returns the values of a log as one node has applied them. */
async function readLocally(api: HttpApi, log: string): Promise<string[]> {
  const { status, text } = await api.post("log.v1.Log/ConsumeStream", {
    log,
    atEnd: "AT_END_STOP",
    consistency: "CONSISTENCY_LOCAL",
  });
  assert.equal(status, 200, text);
  return text.trim().split("\n").map((line) =>
    atob(JSON.parse(line).record.value)
  );
}
