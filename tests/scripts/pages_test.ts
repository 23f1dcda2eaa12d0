/**
 * Checks that the tasks, paths, symbols and links in the documentation exist.
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import configuration from "../../deno.json" with { type: "json" };
import { toAnchor } from "../../scripts/gen/docs_site.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

Deno.test("the task table in CONTRIBUTING.md matches deno.json", () => {
  const rows = read("CONTRIBUTING.md").matchAll(
    /^\| `deno task (\S+)`\s*\| (.*?)\s*\|$/gm,
  );
  const inPage = [...rows].map(([, name, text]) => [name, text]);
  const tasks = Object.entries(configuration.tasks)
    .map(([name, { description }]) => [name, description]);
  assert.deepEqual(inPage, tasks);
});

/**
 * Matches a reference to a symbol in a file, such as "`core/log/log.ts:
 * append`".
 */
const SYMBOL_REFERENCE = /`([\w/.]+\.(?:ts|proto)):\s+(#?\w+)`/g;
const PAGES_WITH_SYMBOLS = ["ARCHITECTURE.md", "CONTRIBUTING.md"];

for (const page of PAGES_WITH_SYMBOLS) {
  Deno.test(`every file and symbol mentioned in ${page} exists`, () => {
    const references = [...read(page).matchAll(SYMBOL_REFERENCE)];
    assert.ok(references.length >= 10, `${references.length} references`);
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
    "docs/decisions.md",
    "docs/files.md",
    "docs/protocols.md",
  ]
) {
  Deno.test(`every path mentioned in ${page} exists`, () => {
    const paths = [...read(page).matchAll(PATH)].map(([, path = ""]) => path);
    assert.ok(paths.length >= 5, `${paths.length} paths`);
    assert.deepEqual(paths.filter((path) => !existsSync(join(ROOT, path))), []);
  });
}

Deno.test("each invariant in CONTRIBUTING.md lists tests that exist", () => {
  const [, section = ""] = read("CONTRIBUTING.md").split(
    /^## Invariants$|^## Tasks$/m,
  );
  const rows = section.split("\n").filter((line) =>
    /^\| (data|cluster|input) /.test(line)
  );
  assert.ok(rows.length >= 40, `${rows.length} invariants`);
  const unguarded = rows.filter((row) => {
    const tests = [...row.matchAll(/`([\w/]+(?:_test\.ts|\.txt))`/g)];
    return tests.length === 0 ||
      tests.some(([, test = ""]) => !existsSync(join(ROOT, "tests", test)));
  });
  assert.deepEqual(unguarded, []);
});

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
  const pages = ["", "docs", "net/client"].flatMap((directory) =>
    readdirSync(join(ROOT, directory)).filter((name) => name.endsWith(".md"))
      .map((name) => join(directory, name))
  );
  const broken = pages.flatMap((page) =>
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
