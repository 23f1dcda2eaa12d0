/**
 * Tests of the feature level through the CLI and the client, against an
 * in-process agent.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { AgentOptions } from "../../../../net/agent/agent_config.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  type RunningAgent,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { proglog } from "../../support/proglog.ts";

const COMMAND = ["cluster", "feature-level"];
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

function withNode(test: (node: Node) => Promise<void>): Promise<void> {
  return withDirectory((directory) => startNode({ directory }, test));
}

async function levelAndPin({ client }: Node) {
  const { level, pinnedLevel } = (await client.status()).featureLevel!;
  return [level, pinnedLevel];
}

async function runJson({ run }: Node, ...args: string[]) {
  const { code, out, err } = await run(...args, "--json");
  assert.equal(code, 0, err);
  return JSON.parse(out);
}

Deno.test("feature-level shows, pins and unpins, and status shows the result", () =>
  withNode(async (node) => {
    const level = { level: 16, min_version: "0.10.0", pinned_by: [] };
    assert.match(
      (await node.run(...COMMAND)).out,
      /^feature level 16 .*\n\nNODE +VERSION +SUPPORTS\nonly +[\d.]+ +16\n$/,
    );
    assert.deepEqual(await runJson(node, ...COMMAND, "pin"), {
      ...level,
      pinned_level: 16,
    });
    assert.match((await node.run("status")).out, /pinned at 16/);
    assert.match((await node.run("status", "only")).out, /pinned at 16/);
    await node.run(...COMMAND, "unpin");
    const status = await runJson(node, "status");
    assert.deepEqual(status.feature_level, { ...level, pinned_level: null });
    assert.equal(status.nodes[0].supported_feature_level, 16);
  }));

Deno.test("--feature-level-pin is reported, and keeps an agent from starting above it", () =>
  withDirectory(async (directory) => {
    await assert.rejects(
      startNode({ directory, featureLevelPin: 15 }, () => assert.fail()),
      { details: { kind: "feature_pinned", pin: 15 } },
    );
    await startNode({ directory, featureLevelPin: 16 }, async (node) => {
      assert.deepEqual((await runJson(node, ...COMMAND)).pinned_by, ["only"]);
      await assert.rejects(node.client.unpinFeatureLevel(), {
        details: { kind: "feature_pin_flag" },
      });
    });
  }));

Deno.test("feature-level raise confirms the level of the leader's release, and no higher one", () =>
  withNode(async (node) => {
    assert.deepEqual(await runJson(node, ...COMMAND, "raise", "--yes"), {
      level: 16,
      min_version: "0.10.0",
      pinned_level: null,
      pinned_by: [],
      previous_level: 16,
      done: true,
    });
    assert.equal((await node.run(...COMMAND, "raise", "2")).code, 0);
    assert.equal((await node.run(...COMMAND, "raise", "17")).code, 1);
  }));

Deno.test("an invalid pin is rejected and leaves the pin unchanged", () =>
  withNode(async (node) => {
    const { run, client } = node;
    await client.pinFeatureLevel();
    for (const level of ["0", "-1", "1.5", "0.2.0", "two", ""]) {
      assert.equal((await run(...COMMAND, "pin", level)).code, 2, level);
    }
    assert.equal((await run(...COMMAND, "unpinn")).code, 2);
    for (const level of [15, 17]) {
      await assert.rejects(client.pinFeatureLevel(level), {
        details: { kind: "feature_pin_range" },
      });
    }
    for (const level of [0, 2 ** 32, 1.5, {}]) {
      await assert.rejects(client.pinFeatureLevel(level), {
        code: "invalid_argument",
      });
    }
    assert.deepEqual(await levelAndPin(node), [16, 16]);
  }));

Deno.test("the labels of the level and the pin are hidden and protected", () =>
  withNode(async (node) => {
    const { client } = node;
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
        (error) => error.details.kind === "feature_label",
      );
    }
    const other = await client.logs.create("other", {
      labels: { [PIN_LABEL]: "15" },
    });
    assert.deepEqual(other.labels, { [PIN_LABEL]: "15" });
    assert.deepEqual(await levelAndPin(node), [16, 16]);
  }));

Deno.test("a restore keeps the pin of its target, and not that of the backup", () =>
  withDirectory(async (directory) => {
    const file = join(directory, "backup");
    await withNode(async ({ run, client }) => {
      await client.produce("record");
      await client.pinFeatureLevel();
      await run("backup", "take", file);
    });
    for (const pin of [0, 16]) {
      await withNode(async (node) => {
        if (pin > 0) await node.client.pinFeatureLevel();
        assert.equal((await node.run("backup", "restore", file)).code, 0);
        assert.deepEqual(await levelAndPin(node), [16, pin]);
      });
    }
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
      await root.pinFeatureLevel(16);
      await root.unpinFeatureLevel();
      await root.raiseFeatureLevel(4, "dry_run");
      await root.raiseFeatureLevel(3);
    });
    const acts = Deno.readTextFileSync(auditFile).trim().split("\n")
      .map((line) => JSON.parse(line)).filter(({ kind }) => kind === "act");
    assert.deepEqual(
      acts.map(({ subject, act, level }) => [subject, act, level]),
      [
        ["root", "PinFeatureLevel", 16],
        ["root", "UnpinFeatureLevel", undefined],
        ["root", "RaiseFeatureLevel", 3],
      ],
    );
  }));
