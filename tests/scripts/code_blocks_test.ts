/**
 * Checks that every code block in the documentation is either run by a test or
 * exempt. A new page with code needs a test and an entry in `RUN_BY`.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import configuration from "../../deno.json" with { type: "json" };
import { listPages } from "../../scripts/gen/docs_site.ts";
import { type CodeBlock, readCodeBlocks } from "../support/code_blocks.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const PAGES = [
  ...listPages(),
  "scripts/release/npm_readme.md",
];

/** The tests that run the code blocks of each page. */
const RUN_BY: Readonly<Record<string, readonly string[]>> = {
  "CHANGELOG.md": ["compat/support/documented_upgrade.ts"],
  "CONTRIBUTING.md": ["e2e/guides/short_pages_test.ts"],
  "README.md": ["e2e/guides/readme_test.ts"],
  "docs/compatibility.md": ["ecosystem/mirror_maker_test.ts"],
  "docs/recipes.md": [
    "interop/recipes_page_test.ts",
    "net/client/resumable/store_test.ts",
  ],
  "docs/clients.md": [
    "interop/clients_page_test.ts",
    "interop/npm_package_test.ts",
  ],
  "docs/deployment.md": [
    "e2e/invite_test.ts",
    "e2e/three_machines_test.ts",
    "interop/systemd_test.ts",
  ],
  "docs/contributing/formats.md": ["core/log/entry_test.ts"],
  "docs/kafka.md": ["interop/kafka_page_test.ts"],
  "docs/logs.md": ["e2e/guides/logs_test.ts"],
  "docs/observability.md": ["e2e/guides/observability_test.ts"],
  "docs/reference/access.md": [
    "cli/commands/access/rules_test.ts",
    "e2e/guides/security_test.ts",
  ],
  "docs/reference/disaster_recovery.md": [
    "e2e/forced_election_test.ts",
    "e2e/invite_test.ts",
    "e2e/restore_procedure_test.ts",
    "e2e/runbook_recovery_test.ts",
  ],
  "docs/reference/file_access.md": ["e2e/guides/security_test.ts"],
  "docs/reference/jobs.md": ["e2e/guides/transactions_test.ts"],
  "docs/reference/operations.md": [
    "compat/downgrade_test.ts",
    "e2e/guides/security_test.ts",
    "e2e/three_machines_test.ts",
  ],
  "docs/reference/records.md": [
    "e2e/guides/logs_test.ts",
    "interop/clients_page_test.ts",
  ],
  "docs/runbook.md": [
    "compat/support/documented_upgrade.ts",
    "cli/commands/transactions/transactions_test.ts",
    "e2e/runbook_test.ts",
    "e2e/three_machines_test.ts",
  ],
  "docs/security.md": ["e2e/guides/security_test.ts"],
  "docs/storage.md": ["e2e/runbook_test.ts", "e2e/guides/storage_test.ts"],
  "docs/transactions.md": ["e2e/guides/transactions_test.ts"],
  "docs/tutorial.md": ["interop/tutorial_test.ts"],
  "docs/work_queues.md": ["e2e/guides/work_queues_test.ts"],
  "net/client/README.md": [
    "e2e/access_api_test.ts",
    "interop/tutorial_test.ts",
    "interop/npm_package_test.ts",
  ],
  "scripts/release/npm_readme.md": ["e2e/guides/short_pages_test.ts"],
};

/** The kinds of code block that no test runs, each with the reason. */
const NOT_RUN: readonly {
  readonly reason: string;
  readonly matches: (block: CodeBlock, page: string) => boolean;
}[] = [
  {
    reason: "a diagram or program output",
    matches: ({ language }) => language === "",
  },
  {
    reason: "needs Docker, Kubernetes or AWS",
    matches: ({ code }) =>
      /^(docker|kubectl|service\.beta\.kubernetes)/m.test(code),
  },
  {
    reason: "needs Kafka's Java client, which Debian does not package",
    matches: ({ language }, page) =>
      page === "docs/kafka.md" && language === "properties",
  },
  {
    reason: "only runs tasks from deno.json",
    matches: ({ code }) =>
      code.trim().split("\n").every((line) =>
        (/^npx --yes deno@\S+ task (\w+)/.exec(line)?.[1] ?? "") in
          configuration.tasks
      ),
  },
];

Deno.test("every code block in the documentation is tested or exempt", async () => {
  const untested: string[] = [];
  for (const page of PAGES) {
    for (const block of await readCodeBlocks(page)) {
      if (NOT_RUN.some(({ matches }) => matches(block, page))) continue;
      if (page in RUN_BY) continue;
      untested.push(`${page}:${block.line}: ${block.language} ${block.name}`);
    }
  }
  assert.deepEqual(untested, []);
});

Deno.test("each test in RUN_BY exists and mentions its page", () => {
  const missing = Object.entries(RUN_BY).flatMap(([page, tests]) =>
    tests.filter((test) => {
      const path = join(ROOT, "tests", test);
      const name = page.replace(/^docs\//, "");
      return !existsSync(path) || !readFileSync(path, "utf8").includes(name);
    }).map((test) => `${page}: ${test}`)
  );
  assert.deepEqual(missing, []);
});
