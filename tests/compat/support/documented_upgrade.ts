/**
 * Runs the upgrade steps of CHANGELOG.md and docs/runbook.md as they are
 * written. Each node has its own root directory, and this file stands in for
 * `systemctl`.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { Cluster } from "../../e2e/support/cluster.ts";
import { program, type Workspace } from "../../e2e/support/process.ts";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import type { Released } from "./released_program.ts";

const EXECUTABLE = "/usr/local/bin/proglog";
const DROP_IN = "/etc/systemd/system/proglog.service.d/pin.conf";

/** The named code blocks of both pages. */
const BLOCKS = [
  ...await readCodeBlocks("CHANGELOG.md"),
  ...await readCodeBlocks("docs/runbook.md"),
];

/** The executable that an operator installs. */
export type Version = "released" | "current";

/** A cluster that starts with a release, and the steps that change its version. */
export class DocumentedUpgrade {
  readonly #workspace: Workspace;
  readonly #released: Released;
  /** The environment of each node's service, as of its last `daemon-reload`. */
  readonly #environments = new Map<string, Record<string, string>>();
  #cluster: Cluster | undefined;

  private constructor(workspace: Workspace, released: Released) {
    this.#workspace = workspace;
    this.#released = released;
  }

  /** Starts all nodes with the release, and with certificates that it generated. */
  static async start(
    workspace: Workspace,
    { released, count }: {
      readonly released: Released;
      readonly count: number;
    },
  ): Promise<DocumentedUpgrade> {
    const upgrade = new DocumentedUpgrade(workspace, released);
    await workspace.run(["certs", "init", "--force"], released);
    upgrade.#cluster = await Cluster.start(workspace, {
      count,
      hasKafka: released.level >= 5,
      env: (name) => upgrade.#environments.get(name) ?? {},
      program: (name) => {
        const path = upgrade.#path(name, EXECUTABLE);
        if (!existsSync(path)) writeLauncher(path, released.program);
        return [path];
      },
    });
    return upgrade;
  }

  get cluster(): Cluster {
    return this.#cluster!;
  }

  /** Pins the feature level, before any node is upgraded. */
  async pin(): Promise<void> {
    const { level } = this.#released;
    if (level >= 3) {
      return await this.#run(
        "pin",
        this.cluster.names[0]!,
        (code) => code.replace("LEVEL", `${level}`),
      );
    }
    for (const name of this.cluster.names) {
      await this.#run(
        "pin-by-variable",
        name,
        (code) => code.replace("PIN=2", `PIN=${level}`),
      );
    }
  }

  /** Upgrades one node, or rolls it back. */
  async install(name: string, version: Version): Promise<void> {
    const commandLine = version === "current"
      ? program()
      : this.#released.program;
    writeLauncher(this.#path(name, "/dist/proglog"), commandLine);
    await this.#run("install", name);
  }

  /** Removes the pin and raises the level, after all nodes are upgraded. */
  async finish(): Promise<void> {
    if (this.#released.level < 3) {
      for (const name of this.cluster.names) {
        await this.#run("remove-variable", name);
      }
    }
    await this.#run("finish", this.cluster.names[0]!);
  }

  /** Runs the lines of a named code block on a node. Each must succeed. */
  async #run(
    block: string,
    node: string,
    edit = (code: string) => code,
  ): Promise<void> {
    const { code } = BLOCKS.find(({ name }) => name === block) ??
      assert.fail(`No code block is named ${block}`);
    for (const line of edit(code).trim().split("\n")) {
      if (line.startsWith("systemctl ")) await this.#systemctl(line, node);
      else await this.#shell(line, node);
    }
  }

  async #shell(line: string, node: string): Promise<void> {
    const root = this.#path(node, "");
    const script = `cd ${root} && ${
      line.replace(/ (?=\/(etc|usr)\/)/g, ` ${root}`)
    }`;
    const { code, stdout, stderr } = await this.#workspace.run([script], {
      program: ["sh", "-c"],
      env: {
        PATH: `${root}/usr/local/bin:${Deno.env.get("PATH")}`,
        PROGLOG_ADDR: `127.0.0.1:${this.cluster.agent(node).rpcPort}`,
      },
    });
    assert.equal(code, 0, `${node}: ${line}\n${stdout}${stderr}`);
  }

  async #systemctl(line: string, node: string): Promise<void> {
    const [, verb] =
      /^systemctl (daemon-reload$|(?:stop|start|restart)(?= proglog$))/.exec(
        line,
      ) ??
        assert.fail(`Unknown command: ${line}`);
    if (verb === "daemon-reload") {
      const path = this.#path(node, DROP_IN);
      const text = existsSync(path) ? Deno.readTextFileSync(path) : "";
      const settings = [...text.matchAll(/^Environment=(\w+)=(.*)$/gm)];
      this.#environments.set(
        node,
        Object.fromEntries(settings.map((match) => match.slice(1))),
      );
    }
    if (verb === "stop" || verb === "restart") {
      assert.equal(await this.cluster.agent(node).stop("SIGTERM"), 0);
    }
    if (verb === "start" || verb === "restart") await this.cluster.launch(node);
  }

  #path(node: string, path: string): string {
    return this.#workspace.path(`${node}-root${path}`);
  }
}

function writeLauncher(path: string, commandLine: readonly string[]): void {
  Deno.mkdirSync(path.replace(/\/[^/]+$/, ""), { recursive: true });
  const command = commandLine.map((word) => `'${word}'`).join(" ");
  Deno.writeTextFileSync(path, `#!/bin/sh\nexec ${command} "$@"\n`, {
    mode: 0o755,
  });
}
