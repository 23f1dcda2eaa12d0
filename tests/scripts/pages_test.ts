/**
 * Checks that the tasks, packages, paths, symbols and links in the documentation
 * exist.
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import configuration from "../../deno.json" with { type: "json" };
import { toAnchor } from "../../scripts/gen/docs_site.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

const PAGES = ["", "docs", "net/client"].flatMap((directory) =>
  readdirSync(join(ROOT, directory)).filter((name) => name.endsWith(".md"))
    .map((name) => join(directory, name))
);

Deno.test("every task has a description for `deno task` to print", () => {
  const undescribed = Object.entries(configuration.tasks)
    .filter(([, { description }]) => !description)
    .map(([name]) => name);
  assert.deepEqual(undescribed, []);
});

Deno.test("every task mentioned in the documentation exists", () => {
  const tasks = PAGES.flatMap((page) =>
    [...read(page).matchAll(/\bdeno(?:@\S+)?(?:\s+-q)?\s+task\s+(\w[\w:]*)/g)]
      .map(([, name = ""]) => name)
  );
  assert.ok(tasks.length >= 20, `${tasks.length} mentions`);
  assert.deepEqual(tasks.filter((name) => !(name in configuration.tasks)), []);
});

Deno.test("the dependency table in docs/decisions.md lists exactly the packages in deno.json", () => {
  const listed = readSection("docs/decisions.md", "Dependencies").split("\n")
    .filter((line) => line.startsWith("| `"))
    .flatMap((row) => [...(row.split("|")[1] ?? "").matchAll(/`(.+?)`/g)])
    .map(([, name]) => name);
  const packages = Object.values(configuration.imports)
    .map((specifier) => /^npm:(@?[^@]+)@/.exec(specifier)?.[1]);
  assert.deepEqual(listed.sort(), [...new Set(packages)].sort());
});

/**
 * Matches a reference to a symbol in a file, such as "`core/log/log.ts:
 * append`".
 */
const SYMBOL_REFERENCE = /`([\w/.]+\.(?:ts|proto)):\s+(#?\w+)`/g;

/** The pages that refer to symbols, each with its minimum number of references. */
const PAGES_WITH_SYMBOLS = {
  "ARCHITECTURE.md": 10,
  "CONTRIBUTING.md": 4,
  "docs/extending.md": 10,
  "docs/testing.md": 4,
};

for (const [page, countMin] of Object.entries(PAGES_WITH_SYMBOLS)) {
  Deno.test(`every file and symbol mentioned in ${page} exists`, () => {
    const references = [...read(page).matchAll(SYMBOL_REFERENCE)];
    assert.ok(references.length >= countMin, `${references.length} references`);
    const missing = references
      .filter(([, file = "", name = ""]) => !isDeclared(file, name))
      .map(([reference]) => reference);
    assert.deepEqual(missing, []);
  });
}

const PATH = /`((?:certs|cli|core|net|scripts|tests)\/[\w/.]+)`/g;

for (
  const page of [
    "ARCHITECTURE.md",
    "CONTRIBUTING.md",
    "docs/decisions.md",
    "docs/extending.md",
    "docs/files.md",
    "docs/protocols.md",
    "docs/testing.md",
  ]
) {
  Deno.test(`every path mentioned in ${page} exists`, () => {
    // The invariants have their own test, because their paths are relative to tests/.
    const text = read(page).replace(readSection(page, "Invariants"), "");
    const paths = [...text.matchAll(PATH)].map(([, path = ""]) => path);
    assert.ok(paths.length >= 5, `${paths.length} paths`);
    assert.deepEqual(paths.filter((path) => !existsSync(join(ROOT, path))), []);
  });
}

Deno.test("each invariant in docs/testing.md lists tests that exist", () => {
  const rows = readSection("docs/testing.md", "Invariants").split("\n").filter((
    line,
  ) => /^\| (data|cluster|input) /.test(line));
  assert.ok(rows.length >= 40, `${rows.length} invariants`);
  const unguarded = rows.filter((row) => {
    const tests = [...row.matchAll(/`([\w/]+(?:_test\.ts|\.txt))`/g)];
    return tests.length === 0 ||
      tests.some(([, test = ""]) => !existsSync(join(ROOT, "tests", test)));
  });
  assert.deepEqual(unguarded, []);
});

/** Returns the text under a second-level heading, or "" if the page lacks it. */
function readSection(page: string, heading: string): string {
  return read(page).split(/^## /m)
    .find((section) => section.startsWith(`${heading}\n`)) ?? "";
}

/**
 * Reports whether a file declares a function, method, type or constant with
 * this name.
 */
function isDeclared(file: string, name: string): boolean {
  if (!existsSync(join(ROOT, file))) return false;
  const before =
    "(?:function|class|interface|type|const|get|async|message|rpc)";
  const declared = new RegExp(
    `(?:\\b${before}\\*? (?<![#])${name}\\b|^ {2,4}(?:static )?${name}\\(|^ {2,6}${name}: )`,
    "m",
  );
  return declared.test(read(file));
}

Deno.test("docs/README.md lists every page of docs/", () => {
  const index = read("docs/README.md");
  const missing = readdirSync(join(ROOT, "docs"))
    .filter((name) => name.endsWith(".md") && name !== "README.md")
    .filter((name) => !index.includes(`(${name})`));
  assert.deepEqual(missing, []);
});

Deno.test("links between pages point to existing files and headings", () => {
  const broken = PAGES.flatMap((page) =>
    findLinks(page).filter((link) => !linkTargetExists(page, link))
      .map((link) => `${page}: ${link}`)
  );
  assert.deepEqual(broken, []);
});

/**
 * Returns the relative links of a page, such as "cluster.md#members" or
 * "../LICENSE".
 */
function findLinks(page: string): string[] {
  const links = withoutCode(page)
    .matchAll(/\]\(([^)\s]+)\)|^\[[^\]]+\]: +(\S+)$/gm);
  return [...links].map(([, inline, reference]) => inline ?? reference ?? "")
    .filter((link) => !/^\w+:/.test(link));
}

function linkTargetExists(page: string, link: string): boolean {
  const [path = "", heading] = link.split("#");
  const target = path === "" ? page : normalize(join(dirname(page), path));
  if (!existsSync(join(ROOT, target))) return false;
  return heading === undefined || findAnchors(target).includes(heading);
}

function findAnchors(page: string): string[] {
  const seen = new Map<string, number>();
  return [...withoutCode(page).matchAll(/^#+ (.*)$/gm)]
    .map(([, heading = ""]) => toAnchor(heading, seen));
}

function withoutCode(page: string): string {
  return read(page).replace(/^```[^]*?^```$/gm, "");
}
