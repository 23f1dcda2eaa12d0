/**
 * Every block of code in a page is run by a test, or is of a kind that cannot be.
 * A new page with a program needs a line here, and the test that it names.
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import configuration from "../../deno.json" with { type: "json" };
import { blocksOf, type CodeBlock } from "../support/code_blocks.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const PAGES = [
  ...readdirSync(ROOT).filter((name) => name.endsWith(".md")),
  ...readdirSync(join(ROOT, "docs")).filter((name) => name.endsWith(".md"))
    .map((name) => `docs/${name}`),
  "net/client/README.md",
  "scripts/release/npm_readme.md",
];

/** Which tests run the programs and commands of a page. */
const RUN_BY: Readonly<Record<string, readonly string[]>> = {
  "CONTRIBUTING.md": ["e2e/pages_test.ts"],
  "README.md": ["e2e/pages_test.ts"],
  "docs/answers.md": ["net/client/resumable/store_test.ts"],
  "docs/clients.md": [
    "interop/clients_page_test.ts",
    "interop/npm_package_test.ts",
  ],
  "docs/deployment.md": [
    "e2e/three_machines_test.ts",
    "interop/systemd_test.ts",
  ],
  "docs/files.md": ["core/log/entry_test.ts"],
  "docs/logs.md": ["e2e/pages_test.ts", "interop/postgresql_test.ts"],
  "docs/options.md": ["e2e/pages_test.ts"],
  "docs/runbook.md": ["e2e/runbook_test.ts", "e2e/three_machines_test.ts"],
  "docs/security.md": ["e2e/pages_test.ts"],
  "docs/tutorial.md": ["interop/tutorial_test.ts"],
  "docs/work_queues.md": ["e2e/pages_test.ts"],
  "net/client/README.md": ["e2e/pages_test.ts", "interop/npm_package_test.ts"],
  "scripts/release/npm_readme.md": ["e2e/pages_test.ts"],
};

/** What no test runs, and why. */
const NOT_RUN: readonly {
  readonly why: string;
  readonly is: (block: CodeBlock, page: string) => boolean;
}[] = [
  {
    why: "a picture, or what a program prints",
    is: ({ language }) => language === "",
  },
  {
    why: "needs Docker, Kubernetes or AWS",
    is: ({ code }) => /^(docker|kubectl|service\.beta\.kubernetes)/m.test(code),
  },
  {
    why: "runs the tests itself, or what they show in parts",
    is: ({ code }) =>
      code.trim().split("\n").every((line) =>
        (/^npx --yes deno@\S+ task (\w+)/.exec(line)?.[1] ?? "") in
          configuration.tasks
      ),
  },
];

Deno.test("every block of code in a page is run, or cannot be", async () => {
  const left: string[] = [];
  for (const page of PAGES) {
    for (const block of await blocksOf(page)) {
      if (NOT_RUN.some(({ is }) => is(block, page))) continue;
      if (page in RUN_BY) continue;
      left.push(`${page}:${block.line}: ${block.language} ${block.name}`);
    }
  }
  assert.deepEqual(left, []);
});

Deno.test("the tests that run pages are there, and name them", () => {
  const missing = Object.entries(RUN_BY).flatMap(([page, tests]) =>
    tests.filter((test) => {
      const path = join(ROOT, "tests", test);
      const name = page.replace(/^docs\//, "");
      return !existsSync(path) || !readFileSync(path, "utf8").includes(name);
    }).map((test) => `${page}: ${test}`)
  );
  assert.deepEqual(missing, []);
});
