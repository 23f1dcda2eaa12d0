/** Runs the commands of the pages outside the manual. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { readCodeBlocks } from "../../support/code_blocks.ts";
import { Terminal } from "../../support/terminal.ts";
import { runPage } from "../../support/transcript.ts";
import { Workspace } from "../support/process.ts";

Deno.test("scripts/release/npm_readme.md: the commands print what the page shows", () =>
  runPage("scripts/release/npm_readme.md", { background: /proglog console/ }));

Deno.test("CONTRIBUTING.md: the commands install a pre-commit hook", () =>
  Workspace.use(async ({ directory }) => {
    Deno.mkdirSync(join(directory, ".git/hooks"), { recursive: true });
    const [block] = await readCodeBlocks("CONTRIBUTING.md");
    const terminal = Terminal.open(["sh", "-euc", block?.code ?? ""], {
      cwd: directory,
    });
    assert.equal(await terminal.ended(), 0, terminal.text);
    const hook = join(directory, ".git/hooks/pre-commit");
    assert.match(Deno.readTextFileSync(hook), /^#!\/bin\/sh\n.*deno task .*ok/);
    assert.equal(Deno.statSync(hook).mode! & 0o100, 0o100);
  }));
