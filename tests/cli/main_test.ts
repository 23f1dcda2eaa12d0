// Tests of the command tree and of `run()`, the entry point of the CLI.

import assert from "node:assert/strict";
import type { Command } from "commander";
import { buildProgram, run } from "../../cli/main.ts";
import { visibleCommands } from "../../cli/options/options.ts";
import { TOPICS } from "../../cli/commands/help/topics.ts";
import { VERSION } from "../../net/version.ts";

function listSubcommands(command: Command): Command[] {
  return command.commands.flatMap((
    child,
  ) => [child, ...listSubcommands(child)]);
}

function renderHelp(command: Command): string {
  let text = "";
  command.configureOutput({ writeOut: (part) => text += part });
  command.outputHelp();
  return text;
}

Deno.test("buildProgram() gives every command a summary and an example", async () => {
  for (const command of listSubcommands(await buildProgram())) {
    const help = renderHelp(command);
    assert.notEqual(command.description(), "", command.name());
    assert.match(help, /Examples:\n {2}\$ .*proglog /, command.name());
  }
});

// The type check does not cover the names that are passed to conflicts().
Deno.test("buildProgram() declares conflicts only with existing options", async () => {
  const conflicts = listSubcommands(await buildProgram()).flatMap((command) =>
    command.options.flatMap((option) =>
      option.conflictsWith.map((name) => ({ command, option, name }))
    )
  );
  assert.notEqual(conflicts.length, 0);
  for (const { command, option, name } of conflicts) {
    assert.ok(
      command.options.some((other) => other.attributeName() === name),
      `${command.name()} ${option.long} conflicts with unknown option "${name}"`,
    );
  }
});

Deno.test("VERSION equals the version in deno.json", () => {
  const config = Deno.readTextFileSync(
    new URL("../../deno.json", import.meta.url),
  );
  assert.equal(VERSION, JSON.parse(config).version);
});

Deno.test("run() rejects --insecure with a remote address", async () => {
  const addr = ["--addr", "127.0.0.1:1,10.255.255.1:1"];
  assert.equal(await run(["cluster", "servers", "--insecure", ...addr]), 2);
});

Deno.test("run() starts an agent if the first argument is --config-file", async () => {
  const file = Deno.makeTempFileSync({ suffix: ".yaml" });
  const directory = Deno.makeTempDirSync();
  // The data directory is a regular file, so the agent fails at once with exit
  // code 1.
  Deno.writeTextFileSync(file, `data-dir: ${file}\nnode-name: from-file\n`);
  assert.equal(await run([`--config-file=${file}`]), 1);
  assert.equal(await run(["--config-file", file, "--node-nam", "x"]), 2);
  assert.equal(
    await run(["--data-dir", directory]),
    2,
    "only --config-file implies the agent command",
  );
  Deno.removeSync(file);
  Deno.removeSync(directory);
});

Deno.test("dev rejects a world-writable directory", async () => {
  const dir = Deno.makeTempDirSync();
  Deno.chmodSync(dir, 0o777);
  assert.equal(await run(["dev", "--dir", dir]), 1);
  assert.deepEqual([...Deno.readDirSync(dir)], []);
  Deno.removeSync(dir);
});

Deno.test("help prints each topic within 80 columns, rejects unknown topics, and groups the commands", async () => {
  for (const [name, { text }] of TOPICS) {
    assert.equal(await run(["help", name]), 0);
    const long = text.split("\n").filter((line) => line.length > 80);
    assert.deepEqual(long, [], name);
  }
  assert.equal(await run(["help", "offests"]), 2);
  const commands = visibleCommands(await buildProgram());
  const groups = commands.map((command) => command.helpGroup());
  assert.ok(groups.filter((group) => group === "More:").length < 5);
});
