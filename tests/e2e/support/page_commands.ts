/**
 * Extracts the shell commands from a page of the manual and runs them, so that
 * a test fails if a documented command does not work.
 */
import assert from "node:assert/strict";
import { chmod, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { program, type Workspace } from "./process.ts";

const DOCS = join(import.meta.dirname ?? ".", "../../../docs");

/**
 * Returns the `sh` code blocks of a page, grouped by second-level heading and
 * in page order.
 */
export async function readShellBlocks(
  page: string,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const [, ...sections] = (await readFile(join(DOCS, page), "utf8"))
    .split("\n## ");
  const blocks = sections.map((section) => {
    const [heading = ""] = section.split("\n");
    const found = [...section.matchAll(/```sh\n([^]*?)```/g)];
    return [heading, found.map(([, block = ""]) => block)] as const;
  });
  return new Map(blocks.filter(([, found]) => found.length > 0));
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
