/**
 * Tests that destructive commands prompt for confirmation when a person types
 * them, but not when a script runs them. Each case runs in an interactive shell
 * on a real pseudo-terminal.
 */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { TestCluster } from "../cli/support/cluster.ts";
import { allOf, LINUX, succeeds, testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { program, until, Workspace } from "./support/process.ts";

const REQUIREMENTS = allOf(
  LINUX,
  {
    name: "script",
    isMet: succeeds("script", ["--version"]),
    remedy: "apt-get install bsdutils",
  },
  {
    name: "npx",
    isMet: succeeds("npx", ["--version"]),
    remedy: "install Node with npm",
  },
);

const PROGRAM = program().join(" ");
const DELETE = "logs delete orders";
const PROMPT = "Delete topic orders? [y/N]";

/** The files in the shell's working directory. All are executable. */
const FILES = {
  "node_modules/.bin/proglog": `#!/bin/sh\nexec ${PROGRAM} "$@"\n`,
  "wrapper": `#!/bin/sh\nproglog "$@"\nexit $?\n`,
  "direct.sh": `proglog ${DELETE}\n`,
  "task.sh": `#!/bin/sh\ndeno task proglog ${DELETE}\n`,
  "npx.sh": `#!/bin/sh\nnpx --offline proglog ${DELETE}\n`,
  "timeout.sh": `#!/bin/sh\ntimeout 60 proglog ${DELETE}\n`,
  "deno.json": JSON.stringify({
    tasks: { proglog: PROGRAM, clean: `${PROGRAM} ${DELETE}` },
  }),
  "package.json": JSON.stringify({ scripts: { clean: `proglog ${DELETE}` } }),
};

type Case = [line: string, outcome: "asks" | "deletes"];

const COMMON_CASES: Case[] = [
  [`proglog ${DELETE}`, "asks"],
  [`deno task proglog ${DELETE}`, "asks"],
  [`npx --offline proglog ${DELETE}`, "asks"],
  ["./direct.sh", "deletes"],
  ["./task.sh", "deletes"],
];

const CASES: Record<string, Case[]> = {
  "bash --norc -i": [
    ...COMMON_CASES,
    [`./wrapper ${DELETE} | cat`, "asks"],
    [`timeout 60 proglog ${DELETE}`, "asks"],
    ["bash direct.sh", "deletes"],
    ["./timeout.sh", "deletes"],
    ["deno task clean", "deletes"],
  ],
  "sh -i": [
    ...scale({ small: COMMON_CASES.slice(0, 1), full: COMMON_CASES }),
    ["sh direct.sh", "deletes"],
    ["./npx.sh", "deletes"],
    ["npm run clean", "deletes"],
  ],
  // A terminal opened for a single command, as with `ssh -t` or `docker run
  // -it`.
  [`proglog ${DELETE}`]: [["", "asks"]],
  "sh direct.sh": [["", "deletes"]],
};

testWith(
  REQUIREMENTS,
  "logs delete prompts an interactive user, but not a script",
  (test) =>
    Workspace.use(async (workspace) => {
      const agent = await workspace.agent({ args: ["--insecure"] });
      const address = `127.0.0.1:${agent.rpcPort}`;
      await using client = createClient({ addrs: [address] });
      const cwd = workspace.path("project");
      await Deno.mkdir(`${cwd}/node_modules/.bin`, { recursive: true });
      await Deno.symlink(Deno.execPath(), `${cwd}/node_modules/.bin/deno`);
      for (const [name, text] of Object.entries(FILES)) {
        await Deno.writeTextFile(`${cwd}/${name}`, text, { mode: 0o755 });
      }
      const env = {
        PATH: `${cwd}/node_modules/.bin:${Deno.env.get("PATH")}`,
        CONFIG_DIR: workspace.path("config"),
        PROGLOG_ADDR: address,
        PROGLOG_INSECURE: "true",
        SHELL: "/bin/sh",
        HISTFILE: "/dev/null",
        npm_config_update_notifier: "false",
      };
      const hasLog = async () =>
        (await Array.fromAsync(client.logs.list({ prefix: "orders" }))).length >
          0;
      for (const [shell, cases] of Object.entries(CASES)) {
        for (const [line, outcome] of cases) {
          await test.step(`${shell}: ${line} ${outcome}`, async () => {
            if (!await hasLog()) await client.logs.create("orders");
            await client.produce("x", { log: "orders" });
            const screen = await runInTerminal(shell, line, { cwd, env });
            assert.equal(screen.includes(PROMPT), outcome === "asks", screen);
            assert.equal(await hasLog(), outcome === "asks", screen);
          });
        }
      }
    }),
);

testWith(
  REQUIREMENTS,
  "a command asks an interactive user before it raises the feature level",
  async () => {
    const settings = { featureLevelPin: 3 };
    await using cluster = await TestCluster.start(settings);
    await cluster.stop();
    settings.featureLevelPin = undefined;
    await cluster.resume();
    const env = {
      CONFIG_DIR: cluster.directory,
      PROGLOG_ADDR: cluster.address,
      PROGLOG_INSECURE: "true",
      SHELL: "/bin/sh",
    };
    const run = async (shell: string, reply: string) => {
      const screen = await runInTerminal(shell, "", { env }, reply);
      const { level } = (await cluster.client.status()).featureLevel;
      return [
        screen.includes("[y/N]"),
        screen.includes("command raised"),
        level,
      ];
    };
    const create = `${PROGRAM} topics create orders --partitions 2`;
    assert.deepEqual(await run(create, "n"), [true, false, 3]);
    assert.deepEqual(await run(create, "y"), [true, true, 5]);
    const script = `${cluster.directory}/enqueue.sh`;
    await Deno.writeTextFile(
      script,
      `${PROGRAM} produce --idempotency-key k a\n`,
    );
    assert.deepEqual(await run(`sh ${script}`, "n"), [false, true, 11]);
  },
);

/** Types `line` into `shell`, answers a prompt with `reply`, and returns the output. */
async function runInTerminal(
  shell: string,
  line: string,
  options: Deno.CommandOptions,
  reply = "n",
) {
  await using child = new Deno.Command("script", {
    ...options,
    args: ["-qec", shell, "/dev/null"],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const keyboard = child.stdin.getWriter();
  const type = (text: string) =>
    keyboard.write(new TextEncoder().encode(`${text}\n`));
  let screen = "";
  let hasExited = false;
  const reading = (async () => {
    for await (
      const text of child.stdout.pipeThrough(new TextDecoderStream())
    ) screen += text;
    hasExited = true;
  })();
  try {
    if (line !== "") await type(`${line}; exit`);
    await until(
      "the command prompts or exits",
      () => hasExited || screen.includes("[y/N]"),
      60_000,
    );
    if (!hasExited) await type(reply);
    await until("the shell exits", () => hasExited, 60_000);
    await reading;
    return screen;
  } catch (cause) {
    throw new Error(`The terminal shows:\n${screen}`, { cause });
  } finally {
    await keyboard.abort();
  }
}
