/**
 * Kills a single agent with SIGKILL during a large `produce`, and checks that
 * every acknowledged record survives the restart.
 */
import assert from "node:assert/strict";
import {
  type AgentProcess,
  program,
  until,
  Workspace,
} from "./support/process.ts";

const LINES = 1_000_000;

Deno.test("an agent killed during produce keeps every acknowledged line, once and in order", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const first = lines("first", LINES);
    const firstRun = await workspace.run(["produce", ...agent.address], {
      stdin: first,
    });
    assert.equal(firstRun.code, 0, firstRun.stderr);

    const acknowledged = await produceUntilKilled(workspace, agent);
    assert.ok(acknowledged > 0, "nothing was acknowledged before the kill");
    assert.ok(acknowledged < LINES, "produce finished before the kill");

    const restarted = await workspace.agent({ rpcPort: agent.rpcPort });
    const read = await workspace.run(["consume", ...restarted.address]);
    assert.equal(read.code, 0, read.stderr);
    assert.ok(read.stdout.startsWith(first), "the first file is damaged");
    const second = read.stdout.slice(first.length);
    const count = second.split("\n").length - 1;
    assert.ok(count >= acknowledged, `${count} < ${acknowledged} lines`);
    assert.ok(second === lines("second", count), "the second file differs");
  });
});

Deno.test("produce continues across an agent's kill and restart without loss or duplicates", async () => {
  await Workspace.use(async (workspace) => {
    const agent = await workspace.agent();
    const input = lines("line", LINES);
    const producing = workspace.run(
      ["produce", "--timeout", "30s", ...agent.address],
      { stdin: input },
    );
    await until("the agent has written 1 MB", async () => {
      const size = await dataSize(workspace.path("node1"));
      return size > 1_000_000;
    });
    await agent.stop("SIGKILL");
    const restarted = await workspace.agent({ rpcPort: agent.rpcPort });
    const produced = await producing;
    assert.equal(produced.code, 0, produced.stderr);
    const read = await workspace.run(["consume", ...restarted.address]);
    assert.equal(read.stdout.length, input.length);
    assert.ok(read.stdout === input, "the output differs from the input");
  });
});

/**
 * Produces a file, kills the agent at the first acknowledgement, and returns
 * the number of acknowledged lines.
 */
async function produceUntilKilled(
  workspace: Workspace,
  agent: AgentProcess,
): Promise<number> {
  await Deno.writeTextFile(workspace.path("second"), lines("second", LINES));
  const produce = ["produce", "--json", "--timeout", "5s", ...agent.address];
  const producing = new Deno.Command("sh", {
    args: ["-c", 'exec "$@" < second', "sh", ...program(), ...produce],
    cwd: workspace.directory,
    env: { CONFIG_DIR: workspace.path("config") },
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const stderr = new Response(producing.stderr).text();
  let stdout = "";
  let killed: Promise<unknown> | undefined;
  for await (
    const text of producing.stdout.pipeThrough(new TextDecoderStream())
  ) {
    stdout += text;
    killed ??= agent.stop("SIGKILL");
  }
  await killed;
  const { code } = await producing.status;
  assert.equal(code, 1, "produce must fail when its agent is gone");
  assert.match(
    await stderr,
    /^proglog: .*refused.*Retrying.*check the end of the topic/s,
  );
  return stdout.split("\n").filter((line) => line !== "")
    .map((line) => JSON.parse(line).count as number)
    .reduce((sum, count) => sum + count, 0);
}

async function dataSize(directory: string): Promise<number> {
  const log = `${directory}/groups/0/log`;
  let size = 0;
  for await (const entry of Deno.readDir(log)) {
    size += (await Deno.stat(`${log}/${entry.name}`)).size;
  }
  return size;
}

function lines(prefix: string, count: number): string {
  const parts: string[] = [];
  for (let n = 0; n < count; n++) parts.push(`${prefix} ${n}\n`);
  return parts.join("");
}
