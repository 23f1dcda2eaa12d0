/** Tests the selection of the tests for a change, in a small git repository. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { dirname, join } from "node:path";
import { findChange } from "../../scripts/check/changes.ts";
import { succeeds, testWith } from "../support/requirements.ts";

const GIT = {
  name: "git",
  isMet: succeeds("git", ["--version"]),
  remedy: "apt-get install git",
};

const FAR_TESTS = [1, 2, 3, 4, 5, 6].map((n) => `tests/cli/far${n}_test.ts`);
const FILES = {
  "core/log/a.ts": "",
  "core/log/b.ts": 'import "./a.ts";',
  "core/other.ts": 'read("table.json");',
  "core/table.json": "",
  "deno.json": "",
  ...Object.fromEntries(
    FAR_TESTS.map((path) => [path, 'import "../../core/log/a.ts";']),
  ),
  "tests/core/log/b_test.ts": 'import "../../../core/log/b.ts";',
  "tests/core/other_test.ts":
    'import "../../core/other.ts";\nimport type { A } from "../../core/log/a.ts";',
  "tests/scripts/pages_test.ts": "",
};
const TESTS = Object.keys(FILES).filter((path) => path.endsWith("_test.ts"));

testWith(
  GIT,
  "findChange() selects the nearest tests that a change can affect",
  () => {
    const root = Deno.makeTempDirSync({ prefix: "proglog-changes-" });
    const git = (...args: string[]) => execFileSync("git", args, { cwd: root });
    const write = (path: string, text: string) => {
      Deno.mkdirSync(join(root, dirname(path)), { recursive: true });
      Deno.writeTextFileSync(join(root, path), text);
    };
    const commit = () => {
      git("add", "--all");
      const author = ["-c", "user.name=a", "-c", "user.email=a@example.com"];
      git(...author, "commit", "--quiet", "--message=a");
    };
    /** Edits a file, and returns its change, which a commit must not alter. */
    const edit = (path: string) => {
      write(path, `${FILES[path] ?? ""}\n// edited`);
      const change = findChange(root, TESTS);
      commit();
      assert.deepEqual(findChange(root, TESTS), change);
      return change;
    };
    try {
      git("init", "--quiet");
      for (const [path, text] of Object.entries(FILES)) write(path, text);
      commit();
      assert.deepEqual(edit("core/log/a.ts"), {
        paths: ["core/log/a.ts"],
        deleted: [],
        tests: ["tests/core/log/b_test.ts", ...FAR_TESTS.slice(0, 5)],
        omittedTestCount: 1,
      });
      assert.deepEqual(edit("core/table.json").tests, [
        "tests/core/other_test.ts",
      ]);
      assert.deepEqual(edit("new.md").tests, ["tests/scripts/pages_test.ts"]);
      assert.deepEqual(edit(FAR_TESTS[0]).tests, [FAR_TESTS[0]]);
      assert.equal(edit("deno.json"), undefined);
      Deno.removeSync(join(root, "core/other.ts"));
      const { deleted, tests } = findChange(root, TESTS);
      assert.deepEqual(deleted, ["core/other.ts"]);
      assert.deepEqual(tests, ["tests/core/other_test.ts"]);
    } finally {
      Deno.removeSync(root, { recursive: true });
    }
  },
);
