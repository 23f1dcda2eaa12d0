/**
 * Implements `deno task release:check TAG`, which fails unless the checkout in the
 * working directory is ready to be released under that tag.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { PUBLIC_KEY_FILE } from "./files.ts";
import { formatRuntimeTitle } from "./licenses/bundled_packages.ts";

const RUNTIME_NOTICES_FILE = "scripts/release/licenses/runtime.txt";

/** Returns the reasons why the checkout in `root` cannot be released under `tag`. */
export function findTagProblems(
  { root, tag }: { readonly root: string; readonly tag: string },
): string[] {
  const read = (name: string) => Deno.readTextFileSync(join(root, name));
  // Tests compare this version with those of the program, the chart and package.json.
  const { version } = JSON.parse(read("deno.json"));
  const problems: string[] = [];
  if (tag !== `v${version}`) {
    problems.push(
      `deno.json has version ${version}, so the tag must be v${version}`,
    );
  }
  const [heading = ""] = /^## .*/m.exec(read("CHANGELOG.md")) ?? [];
  if (heading.split(" ")[1] !== version || heading.includes("unreleased")) {
    problems.push(
      `the first section of CHANGELOG.md must be "## ${version}", but is "${heading}"`,
    );
  }
  if (!existsSync(join(root, PUBLIC_KEY_FILE))) {
    problems.push(
      `${PUBLIC_KEY_FILE} is missing: see "Releasing" in CONTRIBUTING.md`,
    );
  }
  const denoVersion = read(".dvmrc").trim();
  if (!read(RUNTIME_NOTICES_FILE).startsWith(formatRuntimeTitle(denoVersion))) {
    problems.push(
      `${RUNTIME_NOTICES_FILE} lacks the notices of Deno ${denoVersion}: run \`deno task gen:notices\``,
    );
  }
  return problems;
}

function main(): void {
  const [tag = ""] = Deno.args;
  const problems = findTagProblems({ root: Deno.cwd(), tag });
  if (problems.length === 0) return;
  const lines = problems.map((problem) =>
    `Cannot release "${tag}": ${problem}\n`
  );
  Deno.stderr.writeSync(new TextEncoder().encode(lines.join("")));
  Deno.exitCode = 1;
}

if (import.meta.main) main();
