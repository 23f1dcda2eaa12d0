/**
 * Tests how an agent handles a flipped bit in a sealed segment: at startup, in
 * `log repair`, under retention, and while replicating to a new node.
 */
import assert from "node:assert/strict";
import { seededBytes } from "../support/seed.ts";
import { type AgentProcess, until, Workspace } from "./support/process.ts";

const SEGMENTS = ["--segment-bytes-max", "64KiB"];

Deno.test("an agent survives a flipped bit in an old segment, and log repair fixes it", async () => {
  await Workspace.use(async (workspace) => {
    const { rpcPort, gossipPort } = await fill(workspace);
    const data = workspace.path("node1");
    await copySegments(data, workspace.path("backup"));

    await phase("the agent restarts without a checkpoint", async () => {
      await flipBit(data);
      await Deno.remove(`${data}/groups/0/checkpoint`);
      const agent = await restart();
      await until("status reports the damage", async () => {
        const status = await run(["status", "node1", ...agent.address]);
        return status.stdout.includes("damaged: entries");
      });
      const read = await workspace.run(["consume", ...agent.address]);
      assert.match(read.stderr, /position \d+ of .*segment/);
      const pastDamage = ["consume", "--offset", "300", ...agent.address];
      assert.ok((await run(pastDamage)).stdout.length > 100_000);
      await run(["produce", ...agent.address], "one more\n");
      await agent.stop("SIGTERM");
    });

    await phase("log repair restores the segment from a backup", async () => {
      const lost = await workspace.run(["repair", "log", data]);
      assert.equal(lost.code, 1, lost.stdout);
      assert.match(lost.stdout, /^lost/m);
      const from = ["repair", "log", data, "--from", workspace.path("backup")];
      const dry = await run([...from, "--dry-run"]);
      assert.match(dry.stdout, /^can be repaired/m);
      assert.equal((await workspace.run(["repair", "verify", data])).code, 1);
      assert.match((await run(from)).stdout, /^repaired/m);
      await run(["repair", "verify", data]);
    });

    await phase("retention deletes the damaged segment", async () => {
      const damaged = await flipBit(data);
      const agent = await restart(["--retention-bytes", "250KB"]);
      await until("the damaged segment is deleted", () => {
        return !listSegments(data).includes(damaged);
      });
      assert.equal(await agent.stop("SIGTERM"), 0);
    });

    await phase(
      "a joining node catches up once the damaged segment is trimmed",
      async () => {
        await flipBit(data);
        const agent = await restart();
        const second = await workspace.agent({
          name: "node2",
          args: [...SEGMENTS, "--join", `127.0.0.1:${agent.gossipPort}`],
        });
        await until(
          "the leader reports the entries that it cannot send",
          async () => {
            const status = await run(["status", "node1", ...agent.address]);
            return status.stdout.includes("cannot be sent");
          },
        );
        await run([
          "topics",
          "trim",
          "default",
          "--before",
          "400",
          ...agent.address,
          "--yes",
        ]);
        await until("the second node has caught up", async () => {
          const status = await run(["status", "node1", ...agent.address]);
          return /node2 .*up to date/.test(status.stdout);
        });
        await second.stop("SIGTERM");
        await agent.stop("SIGTERM");
      },
    );

    function restart(args: readonly string[] = []): Promise<AgentProcess> {
      return workspace.agent({
        rpcPort,
        gossipPort,
        args: [...SEGMENTS, ...args],
      });
    }

    async function run(args: string[], stdin?: string) {
      const options = stdin === undefined ? {} : { stdin };
      const finished = await workspace.run(args, options);
      assert.equal(finished.code, 0, finished.stderr);
      return finished;
    }
  });
});

/** Runs one phase of the test and adds its name to any error. */
async function phase(name: string, run: () => Promise<void>): Promise<void> {
  try {
    await run();
  } catch (cause) {
    throw new Error(`Phase failed: ${name}`, { cause });
  }
}

/** Starts an agent, fills several segments, and kills the agent. */
async function fill(workspace: Workspace) {
  const agent = await workspace.agent({ args: SEGMENTS });
  for (let n = 0; n < 8; n++) {
    const stdin = lines(60);
    const produced = await workspace.run(["produce", ...agent.address], {
      stdin,
    });
    assert.equal(produced.code, 0, produced.stderr);
  }
  await agent.stop("SIGKILL");
  return agent;
}

function lines(count: number): string {
  const bytes = seededBytes(450);
  return `${bytes.toHex()}\n`.repeat(count);
}

function listSegments(data: string): string[] {
  const directory = `${data}/groups/0/log`;
  return [...Deno.readDirSync(directory)]
    .map(({ name }) => name)
    .filter((name) => name.endsWith(".segment"))
    .sort()
    .map((name) => `${directory}/${name}`);
}

async function copySegments(data: string, backup: string): Promise<void> {
  const directory = `${backup}/groups/0/log`;
  await Deno.mkdir(directory, { recursive: true });
  for (const path of listSegments(data).slice(0, -1)) {
    await Deno.copyFile(path, `${directory}/${path.split("/").at(-1)}`);
  }
}

/**
 * Flips a bit in the middle of the second segment and returns the path of that
 * segment.
 */
async function flipBit(data: string): Promise<string> {
  const [, second = ""] = listSegments(data);
  const bytes = await Deno.readFile(second);
  const at = bytes.length >> 1;
  bytes[at] = (bytes[at] ?? 0) ^ 1;
  await Deno.writeFile(second, bytes);
  return second;
}
