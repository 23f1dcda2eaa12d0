// Tests of the generated shell completion scripts.

import assert from "node:assert/strict";
import { completionScript } from "../../../../cli/commands/help/completion.ts";
import { filterShellSafe } from "../../../../cli/commands/help/completion_values.ts";
import { visibleCommands } from "../../../../cli/options/options.ts";
import { buildProgram } from "../../../../cli/main.ts";

/** Returns the completions that bash offers for the last word. */
async function complete(...words: string[]): Promise<string[]> {
  const script = completionScript(await buildProgram(), "bash");
  const quoted = words.map((word) => `'${word}'`).join(" ");
  const { stdout } = await new Deno.Command("bash", {
    args: [
      "-c",
      `${script}\nCOMP_WORDS=(${quoted}); COMP_CWORD=${
        words.length - 1
      }; _proglog; echo "\${COMPREPLY[@]}"`,
    ],
  }).output();
  return new TextDecoder().decode(stdout).trim().split(" ");
}

Deno.test("completionScript() completes commands, subcommands and options in bash", async () => {
  assert.ok((await complete("proglog", "")).includes("certs"));
  assert.deepEqual(await complete("proglog", "cer"), ["certs"]);
  assert.deepEqual(await complete("proglog", "certs", "i"), ["init", "issue"]);
  assert.deepEqual(await complete("proglog", "certs", "init", "--fo"), [
    "--force",
  ]);
  assert.deepEqual(
    await complete("proglog", "certs", "init", "--force", "--js"),
    ["--json"],
  );
});

Deno.test("completionScript() includes every command for every shell", async () => {
  const program = await buildProgram();
  for (const shell of ["bash", "zsh", "fish"] as const) {
    const script = completionScript(program, shell);
    for (const command of visibleCommands(program)) {
      assert.ok(script.includes(command.name()), shell);
    }
  }
  assert.ok(completionScript(program, "zsh").startsWith("#compdef proglog\n"));
});

Deno.test("completionScript() completes the choices of an option", async () => {
  assert.deepEqual(await complete("proglog", "consume", "--consistency", "l"), [
    "local",
    "leader",
    "linearizable",
  ]);
  assert.deepEqual(await complete("proglog", "completion", "f"), ["fish"]);
  assert.deepEqual(await complete("proglog", "agent", "--log-format", "j"), [
    "json",
  ]);
});

Deno.test("filterShellSafe() removes names that contain shell metacharacters", () => {
  const names = ["orders/eu-1", "$(id)", "`id`", "a b", "x;id", "a@b.c", "*"];
  assert.deepEqual(filterShellSafe(names), ["orders/eu-1", "a@b.c"]);
});

Deno.test("completionScript() looks up log and user names at completion time", async () => {
  const program = await buildProgram();
  for (const shell of ["bash", "fish"] as const) {
    const script = completionScript(program, shell);
    assert.match(script, /proglog completion \w+ --values log 2>/);
    assert.match(script, /proglog completion \w+ --values as 2>/);
    assert.match(script, /describe.*proglog completion \w+ --values group 2>/);
  }
});
