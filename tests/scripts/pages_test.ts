/**
 * Checks that the tasks, packages, paths, symbols and links in the documentation
 * exist, and that references to the manual from other files resolve.
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import configuration from "../../deno.json" with { type: "json" };
import tools from "../../scripts/tools/tools.json" with { type: "json" };
import {
  INDEX_PAGES,
  listFolderPages,
  listPages,
  toAnchor,
} from "../../scripts/gen/docs_site.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

const PAGES = listPages();

Deno.test("every task has a description for `deno task` to print", () => {
  const undescribed = Object.entries(configuration.tasks)
    .filter(([, { description }]) => !description)
    .map(([name]) => name);
  assert.deepEqual(undescribed, []);
});

Deno.test("every task mentioned in the documentation exists", () => {
  const tasks = PAGES.flatMap((page) =>
    [...read(page).matchAll(/\bdeno(?:@\S+)?(?:\s+-q)?\s+task\s+(\w[\w:-]*)/g)]
      .map(([, name = ""]) => name)
  );
  assert.ok(tasks.length >= 20, `${tasks.length} mentions`);
  assert.deepEqual(tasks.filter((name) => !(name in configuration.tasks)), []);
});

Deno.test("the dependency table in docs/contributing/decisions.md lists exactly the packages in deno.json and tools.json", () => {
  const listed = readSection("docs/contributing/decisions.md", "Dependencies")
    .split("\n")
    .filter((line) => line.startsWith("| `"))
    .flatMap((row) => [...(row.split("|")[1] ?? "").matchAll(/`(.+?)`/g)])
    .map(([, name]) => name);
  const packages = Object.values({ ...configuration.imports, ...tools.imports })
    .map((specifier) => /^npm:(@?[^@]+)@/.exec(specifier)?.[1]);
  assert.deepEqual(listed.sort(), [...new Set(packages)].sort());
});

/**
 * Matches a reference to a symbol in a file, such as "`core/log/log.ts:
 * append`".
 */
const SYMBOL_REFERENCE = /`([\w/.]+\.(?:ts|proto)):\s+(#?\w+)`/g;

/** The READMEs that describe the mechanism of their folder. */
const DESIGN_PAGES = listFolderPages().filter((page) =>
  page !== "net/client/README.md"
);

Deno.test("ARCHITECTURE.md is a short map that links to the README of every folder", () => {
  const text = read("ARCHITECTURE.md");
  assert.ok(DESIGN_PAGES.length >= 10, `${DESIGN_PAGES.length} pages`);
  assert.deepEqual(
    DESIGN_PAGES.filter((page) => !text.includes(`(${page})`)),
    [],
  );
  const wordCount = text.match(/\S+/g)!.length;
  assert.ok(wordCount <= 2_500, `${wordCount} words`);
});

Deno.test("every path mentioned in the README of a folder exists", () => {
  const missing = DESIGN_PAGES.flatMap((page) =>
    [...read(page).matchAll(PATH)]
      .filter(([, path = ""]) => !existsSync(join(ROOT, path)))
      .map(([, path]) => `${page}: ${path}`)
  );
  assert.deepEqual(missing, []);
});

/** The pages that refer to symbols, each with its minimum number of references. */
const PAGES_WITH_SYMBOLS = {
  "ARCHITECTURE.md": 40,
  "CONTRIBUTING.md": 4,
  "docs/contributing/extending.md": 10,
  "docs/contributing/testing.md": 4,
  ...Object.fromEntries(DESIGN_PAGES.map((page) => [page, 1])),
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
    "docs/contributing/decisions.md",
    "docs/contributing/extending.md",
    "docs/contributing/formats.md",
    "docs/contributing/protocols.md",
    "docs/contributing/testing.md",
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

Deno.test("each invariant in docs/contributing/testing.md lists tests that exist", () => {
  const rows = readSection("docs/contributing/testing.md", "Invariants").split(
    "\n",
  ).filter((
    line,
  ) => /^\| (data|cluster|input) /.test(line));
  assert.ok(rows.length >= 30, `${rows.length} invariants`);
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

Deno.test("an index lists every page of docs/", () => {
  const listed = INDEX_PAGES.flatMap((index) =>
    findLinks(index).map((link) => join(dirname(index), link))
  );
  const missing = PAGES.filter((page) =>
    page.startsWith("docs/") && page !== "docs/README.md" &&
    !listed.includes(page)
  );
  assert.deepEqual(missing, []);
});

Deno.test("links between pages point to existing files and headings", () => {
  const broken = PAGES.flatMap((page) =>
    findLinks(page).filter((link) => !linkTargetExists(page, link))
      .map((link) => `${page}: ${link}`)
  );
  assert.deepEqual(broken, []);
});

/** The directories whose files may refer to the manual. */
const SOURCE_DIRECTORIES = [
  ".ci",
  ".github",
  "certs",
  "cli",
  "core",
  "deploy",
  "examples",
  "net",
  "scripts",
  "tests",
];

/** Matches the path of one of our pages, with an optional heading. */
const PAGE_REFERENCE =
  /(?<!\w\/)\b(?:docs\/[\w/]+|ARCHITECTURE|CHANGELOG|CONTRIBUTING|SECURITY)\.md(?:#[\w-]+)?/g;

Deno.test("references to the manual in errors, help, alerts and comments resolve", () => {
  const references = SOURCE_DIRECTORIES.flatMap(listFiles).flatMap((file) =>
    (read(file).match(PAGE_REFERENCE) ?? []).map((link) => ({ file, link }))
  );
  assert.ok(references.length >= 50, `${references.length} references`);
  const broken = references
    .filter(({ link }) => !linkTargetExists("README.md", link));
  assert.deepEqual(broken, []);
});

function listFiles(directory: string): string[] {
  return readdirSync(join(ROOT, directory), { withFileTypes: true })
    .filter(({ name }) => name !== "node_modules")
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      return entry.isDirectory() ? listFiles(path) : [path];
    });
}

Deno.test("every alert names its section of the manual", () => {
  const [, ...alerts] = read("deploy/prometheus/alerts.yaml").split(
    "- alert: ",
  );
  assert.ok(alerts.length >= 40, `${alerts.length} alerts`);
  const unlinked = alerts.filter((alert) =>
    !/^ +runbook: docs\/\S+#\S+$/m.test(alert)
  );
  assert.deepEqual(unlinked, []);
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

/** The file under tests/ that pins each application, and the text before its version. */
const VERSION_PINS: Record<string, readonly [file: string, prefix: string]> = {
  "Java client": ["interop/jvm/maven.ts", 'KAFKA_VERSION = "'],
  "librdkafka": ["interop/setup.md", "confluent-kafka=="],
  "share consumer": ["ecosystem/librdkafka_share_test.ts", "confluent-kafka=="],
  "KafkaJS": ["interop/programs.ts", "kafkajs@"],
  "Sarama": ["interop/restarts/go/go.mod", "sarama v"],
  "franz-go": ["interop/restarts/go/go.mod", "franz-go v"],
  "kafka-go": ["ecosystem/suites/suites.ts", 'kafka-go", "v'],
  "kafka-python": ["ecosystem/suites/suites.ts", 'pythonSuite("'],
  "Flink": ["interop/jvm/maven.ts", "flink-clients:"],
  "Quix": ["ecosystem/quix_test.ts", "quixstreams=="],
  "Spring": ["ecosystem/spring_test.ts", "spring-kafka:"],
  "Debezium": ["ecosystem/connect_test.ts", "debezium-connector-postgres:"],
  "Apicurio": ["ecosystem/support/apicurio.ts", 'VERSION = "'],
};

Deno.test("the table of tested Kafka applications has the pinned versions", () => {
  const rows = readSection(
    "docs/reference/kafka_behavior.md",
    "Tested applications",
  ).split("\n");
  for (const [name, [file, prefix]] of Object.entries(VERSION_PINS)) {
    const version = read(`tests/${file}`).split(prefix)[1]?.match(
      /^\d+\.\d+\.\d+/,
    )?.[0];
    assert.ok(version, `tests/${file} does not pin ${name}`);
    const row = rows.find((line) => line.includes(name));
    assert.ok(row?.includes(version), `the table lacks ${name} ${version}`);
  }
});
