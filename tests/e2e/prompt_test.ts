/**
 * Tests that a destructive command asks if it has a terminal, and fails without one,
 * whether a person or a script runs it. Each case runs on a real pseudo-terminal.
 */
import assert from "node:assert/strict";
import { TestCluster } from "../cli/support/cluster.ts";
import { allOf, LINUX, succeeds, testWith } from "../support/requirements.ts";
import { program, until } from "./support/process.ts";

const REQUIREMENTS = allOf(LINUX, {
  name: "script",
  isMet: succeeds("script", ["--version"]),
  remedy: "apt-get install bsdutils",
});

const PROGRAM = program().join(" ");
const DELETE = `${PROGRAM} topics delete orders`;

const CASES = [
  [DELETE, "asks"],
  [`${DELETE} --json`, "asks"],
  ["sh delete.sh", "asks"],
  ["sh delete.sh < /dev/null", "fails"],
  [`${DELETE} --yes`, "deletes"],
] as const;

testWith(
  REQUIREMENTS,
  "topics delete needs --yes or an answer, also in a script",
  async () => {
    await using cluster = await TestCluster.start();
    const { client, directory: cwd } = cluster;
    await cluster.create("orders", "x");
    await Deno.writeTextFile(`${cwd}/delete.sh`, `${DELETE}\n`);
    for (const [line, outcome] of CASES) {
      const screen = await runInTerminal(line, { cwd, env: toEnv(cluster) });
      const logs = await Array.fromAsync(
        client.logs.list({ prefix: "orders" }),
      );
      assert.deepEqual(
        {
          asks: screen.includes("Delete topic orders? [y/N]"),
          fails: /would delete 1 record[^]*needs --yes/.test(screen),
          deletes: logs.length === 0,
        },
        { asks: false, fails: false, deletes: false, [outcome]: true },
        screen,
      );
    }
  },
);

function toEnv(cluster: TestCluster): Record<string, string> {
  return {
    CONFIG_DIR: cluster.directory,
    PROGLOG_ADDR: cluster.address,
    PROGLOG_INSECURE: "true",
    SHELL: "/bin/sh",
  };
}

/** Runs `line` in a terminal, answers a prompt with `reply`, and returns the output. */
async function runInTerminal(
  line: string,
  options: Deno.CommandOptions,
  reply = "n",
) {
  await using child = new Deno.Command("script", {
    ...options,
    args: ["-qec", line, "/dev/null"],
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
