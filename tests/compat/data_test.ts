/**
 * Tests that the current and released versions can read each other's data: logs
 * of the embedded engine, the state sent to a new member, and backups.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import * as current from "../../examples/embedded_log.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import {
  type AgentProcess,
  program,
  Workspace,
} from "../e2e/support/process.ts";
import { readRetained } from "../e2e/support/read_node.ts";
import { IS_FULL_SIZE } from "../support/scale.ts";
import { testWithEachRelease } from "./support/released_program.ts";
import { runCommands } from "./support/run_commands.ts";
import { CURRENT_SOURCES } from "./support/surface.ts";

testWithEachRelease(
  "both versions read and append to one embedded log",
  async (released) => {
    const directory = await Deno.makeTempDir({ prefix: "proglog_compat_" });
    try {
      const path = join(released.sources, "examples/embedded_log.ts");
      const old: typeof current = await import(path);
      await old.appendAndRead(directory, ["a"]);
      await current.appendAndRead(directory, ["b"]);
      const values = await old.appendAndRead(directory, ["c"]);
      assert.deepEqual(values, ["a", "b", "c"]);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);

const SEGMENT_BYTES = 64 * 1024;
const LINES = Array.from({ length: 110 }, (_, n) => `${n}`.padEnd(1_000, "."));
const KEPT_FROM = 100;

testWithEachRelease(
  "a new member catches up from a leader of the other version",
  (released) =>
    Workspace.use(async (workspace) => {
      const isCurrent = (name: string) => name === "node-2";
      const cluster = await Cluster.prepare(workspace, {
        program: (name) => isCurrent(name) ? program() : released.program,
        args: () => ["--segment-bytes-max", `${SEGMENT_BYTES}`],
      });
      const first = await cluster.launch("node-1", ["--bootstrap"]);
      await runAgainst(workspace, released.sources, first, [
        ["produce", "--batch", "1", ...LINES],
        ["trim", "--before", `${KEPT_FROM}`],
      ]);
      const seed = ["--join", cluster.seed("node-1")];
      const second = await cluster.launch("node-2", seed);
      await cluster.untilVoters(["node-1", "node-2"]);
      await assertCaughtUp(cluster, "node-2");
      const lead = ["transfer-leader", "--to", "node-2"];
      await runAgainst(workspace, CURRENT_SOURCES, second, [lead]);
      await cluster.launch("node-3", seed);
      await cluster.untilVoters(cluster.names);
      await assertCaughtUp(cluster, "node-3");
    }),
);

// At the small size, backup_test.ts and tests/formats restore the backups of a release.
if (IS_FULL_SIZE) {
  testWithEachRelease(
    "each version restores the other's backup",
    (released) =>
      Workspace.use(async (workspace) => {
        const versions = [
          {
            name: "released",
            program: released.program,
            sources: released.sources,
          },
          { name: "current", program: program(), sources: CURRENT_SOURCES },
        ];
        const backup = (name: string) => workspace.path(`${name}.backup`);
        for (const { name, program, sources } of versions) {
          const start = { name, program, args: ["--bootstrap"] };
          const agent = await workspace.agent(start);
          await runAgainst(workspace, sources, agent, [
            ["produce", "--key", "k", "--header", "h=v", "one", "two"],
            ["consume", "--cursor", "billing", "-n", "1"],
            ["backup", "take", backup(name)],
          ]);
        }
        for (const [n, { name, program, sources }] of versions.entries()) {
          const start = { name: `new-${name}`, program, args: ["--bootstrap"] };
          const agent = await workspace.agent(start);
          const other = versions[1 - n]?.name ?? assert.fail();
          const [, records, cursors] = await runAgainst(
            workspace,
            sources,
            agent,
            [
              ["restore", backup(other)],
              ["consume", "--format", "%o %k %h %v\\n"],
              ["cursors", "list", "--json"],
            ],
          );
          assert.equal(records, "0 k h=v one\n1 k h=v two\n");
          const [cursor] = JSON.parse(cursors ?? "").cursors;
          assert.deepEqual([cursor.cursor, cursor.next_offset], ["billing", 1]);
        }
      }),
  );
}

/**
 * Asserts that a node has the retained records and never received the trimmed
 * first segment.
 */
async function assertCaughtUp(cluster: Cluster, name: string): Promise<void> {
  const { lowestOffset, values } = await readRetained(cluster, name);
  assert.equal(lowestOffset, KEPT_FROM);
  assert.deepEqual(values, LINES.slice(KEPT_FROM));
  const log = join(cluster.dataDirectory(name), "groups/0/log");
  const files = [...Deno.readDirSync(log)].map(({ name }) => name);
  assert.ok(!files.includes("00000000000000000001.segment"), `${files}`);
}

/**
 * Runs commands of one version against an agent, and returns the stdout of
 * each.
 */
async function runAgainst(
  workspace: Workspace,
  sources: string,
  agent: AgentProcess,
  commands: readonly (readonly string[])[],
): Promise<string[]> {
  const calls = commands.map((args) => ({ args: [...args, ...agent.address] }));
  const env = { CONFIG_DIR: workspace.path("config") };
  const results = await runCommands(sources, calls, env);
  return results.map(({ code, stdout, stderr }, n) => {
    assert.equal(code, 0, `${commands[n]?.slice(0, 3)}: ${stderr}`);
    return stdout;
  });
}
