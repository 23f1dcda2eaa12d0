/**
 * Runs the code blocks of docs/upgrades.md as they are written. Each node has its own
 * root directory, and this file stands in for `systemctl`.
 */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import { Cluster, type ClusterOptions } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { program, until, type Workspace } from "../../e2e/support/process.ts";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import { buildExecutable } from "./released_program.ts";

const BLOCKS = await readCodeBlocks("docs/upgrades.md");
const INSTALLED = "/usr/local/bin/proglog";
const DOWNLOADED = "/dist/proglog";

/** The name of a code block of the page. */
type Block = "backup" | "replace" | "stop" | "start" | "unpin";

/** The executable that an operator installs. */
export type Version = "released" | "current";

/** A cluster, and the documented steps that change its version. */
export class DocumentedUpgrade {
  readonly cluster: Cluster;
  readonly #programs: Record<Version, string[]>;

  private constructor(cluster: Cluster, programs: Record<Version, string[]>) {
    this.cluster = cluster;
    this.#programs = programs;
  }

  /** Starts a cluster whose nodes run the release, except those in `upgraded`. */
  static async start(
    workspace: Workspace,
    { upgraded = [], ...options }: ClusterOptions & { upgraded?: string[] },
  ): Promise<DocumentedUpgrade> {
    const programs = {
      released: [await buildExecutable()],
      current: program(),
    };
    const started = new Set<string>();
    const cluster = await Cluster.start(workspace, {
      ...options,
      // A busy machine must not depose the last old leader, which would raise the level.
      env: () => ({ PROGLOG_ELECTION_TIMEOUT: "2s" }),
      program(name) {
        const path = getRoot(workspace, name) + INSTALLED;
        if (!started.has(name)) {
          const version = upgraded.includes(name) ? "current" : "released";
          writeLauncher(path, programs[version]);
        }
        started.add(name);
        return [path];
      },
    });
    return new DocumentedUpgrade(cluster, programs);
  }

  /** Runs a named block on a node, with `version` in `dist`. Each line must succeed. */
  async run(
    block: Block,
    node: string,
    version: Version = "current",
  ): Promise<void> {
    const { cluster } = this;
    const { code } = BLOCKS.find(({ name }) => name === block) ??
      assert.fail(`No code block is named ${block}`);
    const root = getRoot(cluster.workspace, node);
    writeLauncher(root + DOWNLOADED, this.#programs[version]);
    for (const line of code.trim().split("\n")) {
      if (line === "systemctl start proglog") await cluster.launch(node);
      else if (line !== "systemctl stop proglog") await this.#shell(line, node);
      else await cluster.agent(node).stop("SIGTERM");
    }
  }

  /** Returns the feature level that the leader reports. */
  async level(): Promise<number | undefined> {
    const names = [await this.cluster.leader()];
    await using client = clusterClient(this.cluster, { names });
    return (await client.status()).featureLevel?.level;
  }

  /** Waits until the leader reports a feature level. */
  untilLevel(level: number): Promise<void> {
    const isReached = async () => await this.level() === level;
    return until(`the feature level is ${level}`, isReached);
  }

  async #shell(line: string, node: string): Promise<void> {
    const { workspace } = this.cluster;
    const root = getRoot(workspace, node);
    const script = `cd ${root} && ${line.replace(INSTALLED, root + INSTALLED)}`;
    const { code, stdout, stderr } = await workspace.run([script], {
      program: ["sh", "-c"],
      env: {
        PATH: `${dirname(root + INSTALLED)}:${Deno.env.get("PATH")}`,
        PROGLOG_ADDR: `127.0.0.1:${this.cluster.agent(node).rpcPort}`,
      },
    });
    assert.equal(code, 0, `${node}: ${line}\n${stdout}${stderr}`);
  }
}

function getRoot(workspace: Workspace, node: string): string {
  return workspace.path(`${node}-root`);
}

function writeLauncher(path: string, words: readonly string[]): void {
  const command = words.map((word) => `'${word}'`).join(" ");
  Deno.mkdirSync(dirname(path), { recursive: true });
  Deno.writeTextFileSync(path, `#!/bin/sh\nexec ${command} "$@"\n`, {
    mode: 0o755,
  });
}
