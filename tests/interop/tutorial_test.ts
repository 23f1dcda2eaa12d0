/**
 * Follows docs/tutorial.md as a new user would, starting from the packed npm
 * packages. Neither Deno nor a checkout is on the PATH. A private network
 * namespace lets the test use the documented ports.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { chromium as playwright } from "playwright-core";
import { packClient } from "../../scripts/release/pack.ts";
import { packProgram } from "../../scripts/release/pack_program.ts";
import { runProgram } from "../../scripts/release/run_program.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { Terminal } from "../support/terminal.ts";
import { THREAD_ID } from "../support/thread_id.ts";
import {
  CHROMIUM,
  chromium,
  kcat,
  namespaces,
  oldestNode,
} from "./programs.ts";

const node = oldestNode();
/** The programs besides Node that the tutorial, npm and the package need. */
const PROGRAMS = [
  "npm",
  "npx",
  "sh",
  "env",
  "readlink",
  "uname",
  "kcat",
  "cat",
];
const NAMESPACE = `tutorial-${THREAD_ID}`;

testWith(
  allOf(node, namespaces(), kcat(), chromium()),
  "docs/tutorial.md: every step works, from installation to Kafka, the browser and Node",
  (t) =>
    withUserShell(async (user) => {
      const blocks = await readCodeBlocks("docs/tutorial.md");
      const findBlock = (name: string) =>
        blocks.find((block) => block.name === name)?.code ?? assert.fail(name);
      const status = findBlock("status");

      // Repeat the exports before each command, because each runs in a new
      // shell.
      const [exports = ""] = status.split("\n");
      await t.step("install", () => user.install(findBlock("install")));
      const readme = await readCodeBlocks("net/client/README.md");
      const example = readme.find(({ code }) => code.includes("/testing"));
      const code = example?.code ?? assert.fail();
      const forDeno = code.replace(/import test .*/, "const test = Deno.test;");
      for (
        const [name, runner, program] of [
          ["Node", "node --test", code],
          ["Deno", `${Deno.execPath()} test -A --no-check`, forDeno],
        ]
      ) {
        await t.step(`startTestAgent() on ${name}`, async () => {
          await user.write("app.test.mjs", program);
          const output = await user.run(`${runner} app.test.mjs`);
          assert.match(output, /a signup is stored/);
        });
      }
      let nodes = user.start(findBlock("dev"));
      try {
        await t.step("dev", () =>
          nodes.waitForOutput("Three agents are running"));
        const step = (name: string, code = "", expected: RegExp) =>
          t.step(name, async () => {
            assert.match(await user.run(`${exports}\n${code}`), expected);
          });
        await step("status", status, /3 of 3 voters up/);
        await step(
          "logs",
          findBlock("logs"),
          /^0\.\.2\n2 apples\n1 pear\n7 plums\n$/m,
        );
        await step(
          "cursor",
          findBlock("cursor"),
          /^2 apples\n1 pear\n7 plums\n.*billing/s,
        );
        await step("topic", findBlock("topic"), /^Paris$/m);
        await step(
          "kafka",
          findBlock("kafka"),
          /^Paris$.*^users +\d +2 +2 +0\b/ms,
        );
        const page = `${exports}\n${findBlock("console")}`;
        await t.step("browser", () =>
          browse(user, page));
        const all = /^0 2 apples\n1 1 pear\n2 7 plums\n3 by hand\n$/;
        await user.write("read.mjs", findBlock("read.mjs"));
        await step("read.mjs", "node read.mjs", all);
        await t.step("jobs", async () => {
          const worker = user.start(`${exports}\n${findBlock("jobs")}`);
          try {
            await worker.waitForOutput("sending reminder");
            assert.match(worker.text, /sending welcome/);
          } finally {
            await worker.interrupt();
          }
        });
        for (const name of ["node-1", "node-2", "node-3"]) {
          await t.step(`kill ${name}`, async () => {
            if (name !== "node-1") {
              await nodes.interrupt();
              nodes = user.start(findBlock("dev"));
              await nodes.waitForOutput("Three agents are running");
            }
            await killAgent(name);
            const output = await user.run(`${exports}
              proglog produce --log orders/eu "without ${name}"
              node read.mjs`);
            assert.match(output, new RegExp(`^\\d without ${name}$`, "m"));
          });
        }
      } finally {
        await t.step("Ctrl-C", async () => void await nodes.interrupt());
      }
    }),
);

/** Kills an agent in the test's namespace, as the keys of `proglog dev` do. */
async function killAgent(name: string): Promise<void> {
  const output = await runProgram("ip", ["netns", "pids", NAMESPACE]);
  const pids = new TextDecoder().decode(output).trim().split("\n").filter((
    pid,
  ) =>
    Deno.readTextFileSync(`/proc/${pid}/cmdline`).split("\0").includes(name)
  );
  assert.equal(pids.length, 1, name);
  Deno.kill(Number(pids[0]), "SIGKILL");
}

/** Views the records in the console and appends one. */
async function browse(user: UserShell, command: string): Promise<void> {
  const console = user.start(command);
  const program = await user.inside(CHROMIUM);
  const browser = await playwright.launch({
    executablePath: program,
    args: ["--no-sandbox"],
  });
  try {
    await console.waitForOutput("Open http");
    const page = await browser.newPage();
    await page.goto(/http:\S+/.exec(console.text)?.[0] ?? "");
    await page.getByText("All 3 nodes are up").waitFor();
    await page.getByRole("link", { name: "Logs" }).click();
    await page.getByRole("link", { name: "orders/eu" }).click();
    await page.getByText("7 plums").waitFor();
    await page.getByRole("button", { name: "New record" }).click();
    await page.getByLabel("Value").fill("by hand");
    await page.getByRole("button", { name: "Append" }).click();
    await page.getByText("Appended at offset 3").waitFor();
  } finally {
    await browser.close();
    await console.interrupt();
  }
}

async function withUserShell(
  test: (user: UserShell) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_tutorial_" });
  try {
    await runProgram("ip", ["netns", "add", NAMESPACE]);
    await runProgram("ip", ["-n", NAMESPACE, "link", "set", "lo", "up"]);
    await test(await UserShell.create(directory));
  } finally {
    await runProgram("ip", ["netns", "del", NAMESPACE]);
    await Deno.remove(directory, { recursive: true });
  }
}

/**
 * A simulated user's shell, with its own working directory and a minimal PATH.
 */
class UserShell {
  readonly #directory: string;
  /** The value of PATH. */
  readonly #path: string;

  static async create(directory: string): Promise<UserShell> {
    const programs = join(directory, "bin");
    await Deno.mkdir(programs);
    await Deno.mkdir(join(directory, "try"));
    await Deno.symlink(await Deno.realPath(node.path), join(programs, "node"));
    for (const name of PROGRAMS) {
      const found = await runProgram("sh", ["-c", `command -v ${name}`]);
      const path = await Deno.realPath(new TextDecoder().decode(found).trim());
      await Deno.symlink(path, join(programs, name));
    }
    return new UserShell(directory, programs);
  }

  private constructor(directory: string, programs: string) {
    this.#directory = directory;
    this.#path = programs;
  }

  /**
   * Runs the installation command. It is the only step outside the namespace,
   * because it needs the npm registry.
   */
  async install(command: string): Promise<void> {
    const dist = join(this.#directory, "dist");
    await Deno.mkdir(dist);
    await packProgram(join(dist, "proglog.tgz"));
    await packClient(join(dist, "proglog-client.tgz"));
    const quick = {
      npm_config_prefer_offline: "true",
      npm_config_audit: "false",
    };
    const { success, stderr } = await new Deno.Command("/bin/sh", {
      args: ["-euc", command.replaceAll("CLONE", this.#directory)],
      cwd: join(this.#directory, "try"),
      env: { PATH: this.#path, ...quick },
    }).output();
    assert.ok(success, new TextDecoder().decode(stderr));
  }

  write(file: string, text: string): Promise<void> {
    return Deno.writeTextFile(join(this.#directory, "try", file), text);
  }

  async run(commands: string): Promise<string> {
    const terminal = this.start(commands);
    assert.equal(await terminal.ended(), 0, terminal.text);
    return terminal.text;
  }

  start(commands: string): Terminal {
    const inside = ["ip", "netns", "exec", NAMESPACE];
    const shell = ["env", `PATH=${this.#path}`, "sh", "-euc", commands];
    const cwd = join(this.#directory, "try");
    return Terminal.open([...inside, ...shell], { cwd });
  }

  /**
   * Returns the path of a wrapper script that runs `program` in the nodes'
   * namespace.
   */
  async inside(program: string): Promise<string> {
    const path = join(this.#directory, "inside.sh");
    const text = `#!/bin/sh\nexec ip netns exec ${NAMESPACE} ${program} "$@"\n`;
    await Deno.writeTextFile(path, text, { mode: 0o755 });
    return path;
  }
}
