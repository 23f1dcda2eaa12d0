/** Tests that the copies of Deno's version agree with `.dvmrc`. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { join } from "node:path";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const VERSION = read(".dvmrc").trim();

function read(path: string): string {
  return Deno.readTextFileSync(join(ROOT, path));
}

/** Returns the versions that `deno@VERSION` names in the matching files. */
function findCopies(patterns: string[]): { path: string; version: string }[] {
  return globSync(patterns, { cwd: ROOT }).flatMap((path) =>
    [...read(path).matchAll(/\bdeno@([\d.]+)/g)]
      .map(([, version]) => ({ path, version }))
  );
}

Deno.test("the tests run on the version of Deno that .dvmrc names", () => {
  assert.equal(Deno.version.deno, VERSION);
});

Deno.test("package.json installs the version of Deno that .dvmrc names", () => {
  const { optionalDependencies } = JSON.parse(read("package.json"));
  const versions = new Set(Object.values(optionalDependencies));
  assert.deepEqual([...versions], [VERSION]);
});

Deno.test("the commands of the manual run the version of Deno that .dvmrc names", () => {
  const copies = findCopies(["{README,CONTRIBUTING}.md", "docs/**/*.md"]);
  assert.ok(copies.length > 0);
  assert.deepEqual(copies.filter(({ version }) => version !== VERSION), []);
});

Deno.test("scripts and workflows have no copy of Deno's version", () => {
  const patterns = [
    ".ci/run",
    ".github/workflows/*",
    "deploy/docker/*",
    "package.json",
  ];
  assert.deepEqual(findCopies(patterns), []);
});
