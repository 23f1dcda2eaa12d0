/**
 * Checks that a test runs every code block of the documentation.
 *
 * The guides and the reference are checked block by block. A block counts as run in
 * three cases:
 *
 * - It is a `console` block, and a test gives its page to the transcript runner, which
 *   fails on a block that it did not run. `coveredElsewhere` excludes a block from that.
 * - It is named like a file, which the runner saves, and a block that is run uses it.
 * - A test that names the page also names the block.
 *
 * Each other page with code needs an entry in `RUN_BY`.
 */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { listGuides, listPages } from "../../scripts/gen/docs_site.ts";
import { type CodeBlock, readCodeBlocks } from "../support/code_blocks.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

const MANUAL = [
  ...listGuides(),
  ...listPages().filter((page) => page.startsWith("docs/reference/")),
];

/** The tests that run the code blocks of each page outside the manual. */
const RUN_BY: Readonly<Record<string, readonly string[]>> = {
  "CONTRIBUTING.md": ["e2e/guides/short_pages_test.ts"],
  "docs/contributing/formats.md": ["core/log/entry_test.ts"],
  "net/client/README.md": [
    "e2e/access_api_test.ts",
    "interop/tutorial_test.ts",
    "interop/npm_package_test.ts",
  ],
  "scripts/release/npm_readme.md": ["e2e/guides/short_pages_test.ts"],
};

/** Reports whether a block needs Docker, Kubernetes or AWS, which the tests lack. */
function needsCloud({ code }: CodeBlock): boolean {
  return /^(docker|kubectl|service\.beta\.kubernetes)/m.test(code);
}

/** Matches the option of the runner that lists the blocks which it does not run. */
const COVERED_ELSEWHERE = /coveredElsewhere: \[[^\]]*\]/g;

/** Returns the blocks of a page that none of the tests runs. `tests` are source texts. */
function findBlocksNotRun(
  page: string,
  blocks: readonly CodeBlock[],
  tests: readonly string[],
): CodeBlock[] {
  const shortName = page.replace(/^docs\//, "");
  const ofPage = tests.filter((test) =>
    test.includes(`"${page}"`) || test.includes(`"${shortName}"`)
  );
  const runners = ofPage.filter((test) => startsRunner(test, page));
  const isNamedByTest = ({ name }: CodeBlock) =>
    name !== "" && blocks.filter((other) => other.name === name).length === 1 &&
    ofPage.some((test) =>
      namesBlock(test.replace(COVERED_ELSEWHERE, ""), name)
    );
  const isInTranscript = ({ language, name }: CodeBlock) =>
    language === "console" &&
    runners.some((test) =>
      !test.match(COVERED_ELSEWHERE)?.join().includes(`"${name}"`)
    );
  const run = new Set(
    blocks.filter((block) => isNamedByTest(block) || isInTranscript(block)),
  );
  // The loop also visits the files that it adds, which can import further files.
  for (const { code } of runners.length > 0 ? run : []) {
    for (const file of blocks.filter(({ name }) => /\.\w+$/.test(name))) {
      const isGoPackage = file.language === "go" &&
        /\bgo (build|run) /.test(code);
      if (isGoPackage || code.includes(basename(file.name))) run.add(file);
    }
  }
  return blocks.filter((block) => !run.has(block));
}

/** Reports whether a test gives the page to the runner, directly or as a constant. */
function startsRunner(test: string, page: string): boolean {
  const calls = test.matchAll(/\b(?:runPage|Transcript\.use)\(\s*([^,)]+)/g);
  return [...calls].some(([, argument]) =>
    argument === `"${page}"` || test.includes(`const ${argument} = "${page}";`)
  );
}

/** Reports whether a test has the name as a string, or as the key of a table. */
function namesBlock(test: string, name: string): boolean {
  const text = RegExp.escape(name);
  return new RegExp(`"${text}"|^  (async )?${text}[:(]`, "m").test(test);
}

Deno.test("findBlocksNotRun() accepts only transcripts, their files and named blocks", () => {
  const blocks = [
    ["console", "", "$ node a.mjs"],
    ["js", "a.mjs", 'import "./b.mjs";'],
    ["js", "b.mjs", ""],
    ["js", "unused.mjs", ""],
    ["console", "skipped", ""],
    ["sh", "named", ""],
    ["sh", "of-another-page", ""],
    ["sh", "", ""],
  ].map(([language, name, code], line) => ({ language, name, code, line }));
  const findLines = (...tests: string[]) =>
    findBlocksNotRun("docs/concepts.md", blocks, tests).map(({ line }) => line);
  assert.deepEqual(
    findLines(
      'runPage("docs/concepts.md", { coveredElsewhere: ["skipped"] })',
      'readScript("concepts.md", "named")',
      'readScript("kafka.md", "of-another-page")',
    ),
    [3, 4, 6, 7],
  );
  assert.equal(findLines('read("docs/concepts.md")').length, blocks.length);
});

Deno.test("a test runs every code block of the guides and the reference", async () => {
  const tests = globSync("tests/**/*.ts", { cwd: ROOT })
    .filter((path) => !path.startsWith("tests/scripts/")).map(read);
  const notRun: string[] = [];
  for (const page of MANUAL) {
    const blocks = await readCodeBlocks(page);
    for (const block of findBlocksNotRun(page, blocks, tests)) {
      const { line, language, name } = block;
      // The set-up commands run the tests themselves, and have their own check.
      if (page === "README.md" && name === "set-up") continue;
      if (!needsCloud(block)) {
        notRun.push(`${page}:${line}: ${language} ${name}`);
      }
    }
  }
  assert.deepEqual(notRun, []);
});

Deno.test("the README's set-up commands are the demo, and the test command of .ci/run", async () => {
  const { code } = (await readCodeBlocks("README.md"))
    .find(({ name }) => name === "set-up")!;
  const script = read(".ci/run");
  const deno = `npx --yes deno@${read(".dvmrc").trim()}`;
  assert.deepEqual(code.replace(/ +#.*/g, "").trim().split("\n"), [
    `${deno} task demo`,
    `${deno} task test`,
  ]);
  assert.match(script, /^ +deno task test\b/m);
});

Deno.test("the manual has no indented code block, which the runner would not find", () => {
  const indented = MANUAL.filter((page) => /^ +```/m.test(read(page)));
  assert.deepEqual(indented, []);
});

Deno.test("every other page with code has an entry in RUN_BY", async () => {
  const pages = [...listPages(), "scripts/release/npm_readme.md"]
    .filter((page) => !MANUAL.includes(page) && !(page in RUN_BY));
  const notRun: string[] = [];
  for (const page of pages) {
    for (const block of await readCodeBlocks(page)) {
      // A block without a language is a diagram or the output of a program.
      if (block.language === "" || needsCloud(block)) continue;
      notRun.push(`${page}:${block.line}`);
    }
  }
  assert.deepEqual(notRun, []);
});

Deno.test("each test in RUN_BY exists and mentions its page", () => {
  const missing = Object.entries(RUN_BY).flatMap(([page, tests]) =>
    tests.filter((test) =>
      !read(`tests/${test}`).includes(page.replace(/^docs\//, ""))
    ).map((test) => `${page}: ${test}`)
  );
  assert.deepEqual(missing, []);
});
