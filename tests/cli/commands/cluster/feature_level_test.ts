/**
 * Tests of the feature level through the CLI and the client, against an
 * in-process agent.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { AgentOptions } from "../../../../net/agent/agent_config.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import { until } from "../../../e2e/support/process.ts";
import {
  agentOptions,
  certificateFiles,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";

const PIN_LABEL = "proglog.feature-level-pin";

interface Node extends Pick<RunningAgent, "agent" | "lines"> {
  readonly client: ProglogClient;
  /** Runs a command against this agent. */
  run(...args: string[]): ReturnType<typeof proglog>;
}

async function withDirectory(test: (directory: string) => Promise<void>) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_level_" });
  try {
    await test(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

function startNode(
  { directory, ...overrides }: { directory: string } & Partial<AgentOptions>,
  test: (node: Node) => Promise<unknown>,
): Promise<void> {
  const options = agentOptions(directory, { kind: "insecure" });
  return withAgent({ ...options, ...overrides }, async (running) => {
    const client = running.client();
    // The status has the level only once the node has applied its log.
    await client.logs.describe("default");
    await test({
      ...running,
      client,
      run: (...args) =>
        proglog([...args, "--insecure", "--addr", running.address]),
    });
  });
}

/** Runs a test against an unpinned node at level 1, as an upgrade leaves it. */
function withNode(test: (node: Node) => Promise<void>): Promise<void> {
  return withDirectory((directory) =>
    startNode({ directory }, async (node) => {
      await node.client.pinFeatureLevel(1);
      await node.client.unpinFeatureLevel();
      await test(node);
    })
  );
}

async function runJob(client: ProglogClient, log = "default"): Promise<void> {
  await client.produce("job", { log });
  await using work = client.work({ log, queue: "workers" });
  for await (const job of work) return await job.done();
}

async function levelAndPin({ client }: Node) {
  const { level, pinnedLevel } = (await client.status()).featureLevel!;
  return [level, pinnedLevel];
}

Deno.test("feature-level shows, pins and unpins, and status shows the result", () =>
  withNode(async ({ run, client, lines }) => {
    assert.match(
      (await run("feature-level")).out,
      /^feature level 1 \(needs 0\.1\.0 or later\), not pinned\n\nNODE +VERSION +SUPPORTS\nonly +[\d.]+ +16\n$/,
    );
    assert.equal(
      (await run("feature-level", "pin")).out,
      "feature level 1 (needs 0.1.0 or later), pinned at 1\n",
    );
    const work = await run("work", "default", "--exec", "true");
    assert.equal(work.code, 1);
    assert.match(work.err, /pinned at level 1[^]*feature-level unpin/);
    assert.deepEqual(
      JSON.parse((await run("feature-level", "pin", "2", "--json")).out),
      {
        level: 1,
        min_version: "0.1.0",
        pinned_level: 2,
        pinned_by: [],
      },
    );
    await runJob(client);
    assert.equal(
      lines.filter((line) => /raised the feature level/.test(line)).length,
      1,
    );
    const text = /level 2 \(needs 0\.2\.0 or later\), pinned at 2/;
    assert.match((await run("status")).out, text);
    assert.match((await run("status", "only")).out, text);
    await run("feature-level", "unpin");
    const status = JSON.parse((await run("status", "--json")).out);
    assert.deepEqual(status.feature_level, {
      level: 2,
      min_version: "0.2.0",
      pinned_level: null,
      pinned_by: [],
    });
    assert.equal(status.nodes[0].supported_feature_level, 16);
  }));

Deno.test("a new cluster starts at the highest level, and its backup has the level of its contents", () =>
  withDirectory(async (directory) => {
    const file = join(directory, "backup");
    await startNode({ directory }, async (node) => {
      assert.deepEqual(await levelAndPin(node), [16, 0]);
      await node.client.produce("record");
      await node.client.logs.create("deleted");
      await node.client.logs.delete("deleted");
      const { err } = await node.run("feature-level", "pin", "5");
      assert.match(err, /already at level 16/);
      await node.run("backup", "take", file);
    });
    await withNode(async (node) => {
      await node.client.pinFeatureLevel();
      assert.equal((await node.run("restore", file)).code, 0);
      assert.deepEqual(await levelAndPin(node), [1, 1]);
    });
  }));

Deno.test("--feature-level-pin sets the level of a new cluster, and pins it while it is set", () =>
  withDirectory(async (directory) => {
    const file = join(directory, "backup");
    await withNode(async ({ client, run }) => {
      await client.logs.create("table", { compact: true });
      await run("backup", "take", file);
    });
    await startNode(
      { directory, featureLevelPin: 2 },
      async ({ client, run }) => {
        assert.match(
          (await run("feature-level")).out,
          /^feature level 2 \(needs 0\.2\.0 or later\), pinned at 2 by --feature-level-pin on only\n/,
        );
        assert.match(
          (await run("restore", file, "--dry-run")).err,
          /pinned at level 2/,
        );
        await client.produce("record");
        assert.match(
          (await run("storage", "pack")).err,
          /pinned at level 2 by --feature-level-pin on only/,
        );
        const unpin = await run("feature-level", "unpin");
        assert.equal(unpin.code, 1);
        assert.match(
          unpin.err,
          /only runs with --feature-level-pin[^]*without the flag/,
        );
        assert.equal((await run("health")).code, 0);
      },
    );
    await startNode({ directory }, async (node) => {
      assert.deepEqual(await levelAndPin(node), [2, 0]);
    });
  }));

Deno.test("--feature-level-pin prevents packing that is due when the agent starts", () =>
  withDirectory(async (directory) => {
    await startNode({ directory, featureLevelPin: 1 }, async ({ client }) => {
      for (let n = 0; n < 8; n++) await client.produce("a".repeat(500_000));
    });
    await startNode(
      { directory, featureLevelPin: 2, localBytes: 1 },
      async (node) => {
        await until(
          "the leader has tried to pack",
          async () =>
            (await node.client.status()).storage!.isBlockedByFeatureLevel,
        );
        assert.deepEqual(await levelAndPin(node), [1, 2]);
      },
    );
  }));

Deno.test("an agent whose data is above --feature-level-pin starts, warns, and goes no higher", () =>
  withDirectory(async (directory) => {
    await startNode(
      { directory, featureLevelPin: 4 },
      ({ client }) => client.logs.create("table", { compact: true }),
    );
    await startNode({ directory, featureLevelPin: 2 }, async (node) => {
      assert.match(node.lines.join("\n"), /already above --feature-level-pin/);
      const { code, out } = await node.run("health");
      assert.equal(code, 3);
      assert.match(
        out,
        /only: runs with --feature-level-pin 2, but the feature level is already 4/,
      );
      assert.equal((await node.run("storage", "pack")).code, 0);
      assert.equal((await node.run("feature-level", "raise")).code, 1);
      assert.deepEqual(await levelAndPin(node), [4, 2]);
    });
  }));

Deno.test("feature-level raise moves an upgraded cluster to the requested or the highest level", () =>
  withNode(async (node) => {
    const raise = (...args: string[]) =>
      node.run("feature-level", "raise", ...args);
    assert.equal(
      (await raise("--dry-run")).out,
      "would raise the feature level from 1 to 16\nversions before 0.10.0 cannot run a cluster at level 16\n",
    );
    await node.client.pinFeatureLevel(5);
    assert.match(
      (await raise()).err,
      /Cannot raise the feature level to 16: the cluster is pinned at level 5/,
    );
    assert.match((await raise("17")).err, /supports levels up to 16/);
    assert.deepEqual(await levelAndPin(node), [1, 5]);
    assert.deepEqual(JSON.parse((await raise("5", "--json", "--yes")).out), {
      level: 5,
      min_version: "0.5.0",
      pinned_level: 5,
      pinned_by: [],
      previous_level: 1,
      done: true,
    });
    await node.client.unpinFeatureLevel();
    assert.match(
      (await raise("--yes")).out,
      /^raised the feature level from 5 to 16/,
    );
    assert.match((await raise("2")).out, /^the feature level is already 16/);
    assert.deepEqual(await levelAndPin(node), [16, 0]);
  }));

Deno.test("an invalid pin is rejected and leaves the pin unchanged", () =>
  withNode(async (node) => {
    const { run, client } = node;
    await runJob(client);
    await client.pinFeatureLevel();
    for (const level of ["0", "-1", "1.5", "0.2.0", "two", ""]) {
      assert.equal((await run("feature-level", "pin", level)).code, 2, level);
    }
    assert.equal((await run("feature-level", "unpinn")).code, 2);
    assert.match(
      (await run("feature-level", "pin", "1")).err,
      /already at level 2/,
    );
    assert.match(
      (await run("feature-level", "pin", "17")).err,
      /levels up to 16/,
    );
    for (const level of [0, 2 ** 32, 1.5, {}]) {
      await assert.rejects(client.pinFeatureLevel(level), /Invalid level/);
    }
    assert.deepEqual(await levelAndPin(node), [2, 2]);
  }));

Deno.test("the labels of the level and the pin are hidden and protected", () =>
  withNode(async (node) => {
    const { client } = node;
    await runJob(client);
    await client.pinFeatureLevel();
    const { log: { labels } } = await client.logs.alter("default", {
      labels: { site: "north" },
    });
    assert.deepEqual(labels, { site: "north" });
    const [listed] = await Array.fromAsync(client.logs.list());
    assert.deepEqual(listed?.labels, { site: "north" });
    for (const key of [PIN_LABEL, "proglog.feature-level"]) {
      await assert.rejects(
        client.logs.alter("default", { labels: { [key]: "" } }),
        /reserved for the feature level/,
      );
    }
    const other = await client.logs.create("other", {
      labels: { [PIN_LABEL]: "16" },
    });
    assert.deepEqual(other.labels, { [PIN_LABEL]: "16" });
    assert.deepEqual(await levelAndPin(node), [2, 2]);
  }));

Deno.test("a backup has the level of its contents, and a restore keeps the target's pin", () =>
  withDirectory(async (directory) => {
    const all = join(directory, "all");
    const plain = join(directory, "plain");
    await withNode(async ({ run, client }) => {
      await client.produce("record");
      await client.logs.create("jobs");
      await runJob(client, "jobs");
      await client.pinFeatureLevel();
      await run("backup", "take", all);
      await run("backup", "take", plain, "--log", "default");
    });
    await withNode(async (node) => {
      await node.client.pinFeatureLevel();
      for (const flags of [["--dry-run"], []]) {
        assert.match(
          (await node.run("restore", all, ...flags)).err,
          /Cannot use this backup \(feature level 2\): the cluster is pinned at level 1/,
        );
      }
      assert.equal((await node.run("restore", plain)).code, 0);
      const restoreLog = (log: string) =>
        node.run("restore", all, "--log", log);
      assert.equal((await restoreLog("default=copy")).code, 0);
      assert.match(
        (await restoreLog("jobs")).err,
        /work queues.*pinned at level 1/,
      );
      assert.deepEqual((await node.client.logs.describe("copy")).labels, {
        "proglog.restored-from": "- 1",
      });
      assert.deepEqual(await levelAndPin(node), [1, 1]);
    });
    await withNode(async (node) => {
      assert.equal((await node.run("restore", all)).code, 0);
      assert.deepEqual(await levelAndPin(node), [2, 0]);
    });
  }));

Deno.test("changing the pin or the level requires the admin permission and is audited", () =>
  withDirectory(async (directory) => {
    initSecurityFiles({ directory });
    const auditFile = join(directory, "audit.jsonl");
    const options = {
      ...agentOptions(directory, tlsSecurity(directory)),
      auditFile,
    };
    await withAgent(options, async ({ client }) => {
      const root = client(certificateFiles(directory, "root-client"));
      const nobody = client(certificateFiles(directory, "nobody-client"));
      await assert.rejects(nobody.pinFeatureLevel(), {
        code: "permission_denied",
      });
      await assert.rejects(nobody.unpinFeatureLevel(), {
        code: "permission_denied",
      });
      await assert.rejects(nobody.raiseFeatureLevel(), {
        code: "permission_denied",
      });
      await root.pinFeatureLevel(2);
      await root.unpinFeatureLevel();
      await root.raiseFeatureLevel(4, "dry_run");
      await root.raiseFeatureLevel(3);
    });
    const acts = Deno.readTextFileSync(auditFile).trim().split("\n")
      .map((line) => JSON.parse(line)).filter(({ kind }) => kind === "act");
    assert.deepEqual(
      acts.map(({ subject, act, level }) => [subject, act, level]),
      [
        ["root", "PinFeatureLevel", 2],
        ["root", "UnpinFeatureLevel", undefined],
        ["root", "RaiseFeatureLevel", 3],
      ],
    );
  }));
