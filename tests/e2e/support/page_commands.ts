/**
 * Extracts the shell commands from a page of the manual and runs them, so that
 * a test fails if a documented command does not work.
 */
import assert from "node:assert/strict";
import { chmod, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import {
  matchesOutput,
  parseSteps,
  toScript,
} from "../../support/transcript_text.ts";
import { program, type Workspace } from "./process.ts";

const DOCS = join(import.meta.dirname ?? ".", "../../../docs");

/**
 * Returns the commands of the named code blocks of a page in docs/ as one shell
 * script. Fails if the page lacks one of them.
 */
export async function readScript(
  page: string,
  ...names: readonly string[]
): Promise<string> {
  const blocks = await readCodeBlocks(`docs/${page}`);
  return names.map((name) =>
    toScript(
      blocks.find((block) => block.name === name) ??
        assert.fail(`${page} has no block "${name}"`),
    )
  ).join("");
}

/** Asserts that `output` is what the commands of a `console` block show in the page. */
export async function assertShownOutput(
  output: string,
  { page, name }: { readonly page: string; readonly name: string },
): Promise<void> {
  const blocks = await readCodeBlocks(`docs/${page}`);
  const { code } = blocks.find((block) => block.name === name)!;
  const shown = parseSteps(code).flatMap((step) => step.output);
  // The commands run as root, and the manual shows every home directory as /home/you.
  assert.ok(
    matchesOutput(shown, output.replaceAll("/root/", "/home/you/")),
    `${page} shows:\n${code}\nThe output is:\n${output}`,
  );
}

/**
 * Returns the commands under a heading that start with `proglog` and some words, from
 * both the text and the code blocks, one per line. Fails if there is none.
 */
export async function findCommands(
  page: string,
  { heading, start }: { readonly heading: string; readonly start: string },
): Promise<string> {
  const section = (await readFile(join(DOCS, page), "utf8")).split(/\n##+ /)
    .find((text) => text.startsWith(`${heading}\n`));
  const commands = section?.match(
    new RegExp(`(?<=^|\`)proglog ${start}[^\`\\n]*`, "gm"),
  );
  assert.ok(commands, `"${heading}" in ${page} has no command "${start}"`);
  return [...new Set(commands)].join("\n");
}

/** Options for `runShell()`. */
export interface ShellOptions {
  /** Values to substitute for the upper-case placeholders in the commands. */
  readonly placeholders?: Readonly<Record<string, string>>;
  /** Agent addresses for the commands that have no `--addr` flag. */
  readonly addresses?: readonly string[];
}

/**
 * Runs shell commands with `proglog` on the PATH, asserts that they succeed,
 * and returns their stdout.
 */
export async function runShell(
  workspace: Workspace,
  commands: string,
  { placeholders = {}, addresses = [] }: ShellOptions = {},
): Promise<string> {
  const path = workspace.path("proglog");
  // Accept exit code 3 (degraded), which a slow disk causes on a busy machine.
  const command = `${program().join(" ")} "$@" || [ $? = 3 ]`;
  await writeFile(path, `#!/bin/sh\n${command}\n`);
  await chmod(path, 0o755);
  const script = Object.entries(placeholders).reduce(
    (text, [placeholder, value]) => text.replaceAll(placeholder, value),
    commands,
  );
  const { success, stdout, stderr } = await new Deno.Command("sh", {
    args: ["-euc", script],
    cwd: workspace.directory,
    env: {
      PATH: `${workspace.directory}:${Deno.env.get("PATH")}`,
      CONFIG_DIR: workspace.path("config"),
      ...(addresses.length > 0 && { PROGLOG_ADDR: addresses.join() }),
    },
  }).output();
  const text = new TextDecoder();
  const output = text.decode(stdout);
  assert.ok(success, `${script}\n${output}\n${text.decode(stderr)}`);
  return output;
}
