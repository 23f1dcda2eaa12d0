/**
 * Checks that the guides stay short, and describe only a new cluster of the current
 * version. CONTRIBUTING.md says where a fact goes that does not fit in a guide.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { RELEASES } from "../../scripts/check/released.ts";
import { listGuides } from "../../scripts/gen/docs_site.ts";
import { buildProgram } from "../../cli/main.ts";
import { TOPICS } from "../../cli/commands/help/topics.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

/** The maximum number of words of each guide as `wc -w` counts them, including code. */
const WORDS_MAX: Readonly<Record<string, number>> = {
  "README.md": 730,
  "docs/README.md": 180,
  "docs/backup.md": 1_100,
  "docs/clients.md": 750,
  "docs/concepts.md": 1_050,
  "docs/deployment.md": 1_150,
  "docs/guarantees.md": 850,
  "docs/jobs.md": 1_200,
  "docs/kafka.md": 1_200,
  "docs/kafka_migration.md": 500,
  "docs/monitoring.md": 500,
  "docs/performance.md": 550,
  "docs/recipes.md": 800,
  "docs/runbook.md": 1_450,
  "docs/security.md": 1_150,
  "docs/streams.md": 400,
  "docs/transactions.md": 750,
  "docs/tutorial.md": 750,
  "docs/upgrades.md": 450,
};

Deno.test("each guide is within its word limit", () => {
  assert.deepEqual(listGuides(), Object.keys(WORDS_MAX));
  const tooLong = Object.entries(WORDS_MAX).flatMap(([page, wordsMax]) => {
    const words = read(page).match(/\S+/g)!.length;
    return words > wordsMax ? [`${page}: ${words} of ${wordsMax} words`] : [];
  });
  assert.deepEqual(tooLong, []);
});

/** Returns the text of a guide on one line, without figures, which name the measured version. */
function readCurrentText(page: string): string {
  return read(page).replace(/<!-- figures[^]*?end of figures -->/, "")
    .replace(/\s+/g, " ");
}

function findInGuides(pattern: RegExp): string[] {
  return listGuides().flatMap((page) =>
    (readCurrentText(page).match(pattern) ?? []).map((text) =>
      `${page}: ${text}`
    )
  );
}

Deno.test("the guides do not use the hidden option --log", () => {
  assert.deepEqual(findInGuides(/--log(?![\w-])/g), []);
});

Deno.test("the guides mention feature levels and releases only in Upgrades", () => {
  const versions = RELEASES.map(({ version }) => RegExp.escape(version));
  const pattern = `feature[ -]level|(?<![\\d.])(?:${
    versions.join("|")
  })(?!\\.?\\d)`;
  const found = findInGuides(new RegExp(pattern, "gi"))
    .filter((line) => !line.startsWith("docs/upgrades.md:"));
  assert.deepEqual(found, []);
});

/** Matches the words and forms that core/text/vocabulary.ts has retired. */
const RETIRED_FORM = new RegExp(
  [
    // The stored names of a partition, of a group's cursor and of a hidden log.
    /\b(?:orders|mail|jobs|events|users|fruit)\/\d+\b(?!\.dead)/,
    /(?<![\w/]|queue: ")kafka\/\w+/,
    /:ledger\//,
    /\b(?:of|in|on|from|to) log ["`]?\w+["`]?(?<!lines?|in|why)(?= |$|[:,.])/,
    /\b(?:a|each|all|several|missing|compacted) logs?\b(?! (?:file|line|in)\b)/,
    /\bqueue "?workers\b/,
    /\bdead[ -]letters?\b/,
    /\b(?:LOGS?|LETTER|SUBJECT|SILENT)\b/,
    /\b(?:leader|voter|learner) +FAILED\b/,
    /(?<![-"])\bsubjects?\b/,
  ].map(({ source }) => source).join("|"),
  "g",
);

Deno.test("RETIRED_FORM matches retired forms, but not current ones", () => {
  const retired = [
    "orders/1",
    "kafka/billing",
    "of log mail",
    "queue workers",
    "dead letter",
    "LETTER",
    "subject",
  ];
  const current = "partition 1 of topic orders, examples/kafka/orders.py, " +
    "a log file, to log in, the Raft log, --log-level, 1 dead job";
  assert.deepEqual(retired.join(", ").match(RETIRED_FORM), retired);
  assert.equal(current.match(RETIRED_FORM), null);
});

Deno.test("the guides and their command output use no retired form", () => {
  assert.deepEqual(findInGuides(RETIRED_FORM), []);
});

type Command = Awaited<ReturnType<typeof buildProgram>>;

/** The commands that work on the files of the Raft log, and therefore speak of logs. */
const STORAGE_COMMANDS = ["log", "verify", "dump", "upgrade", "discarded"]
  .map((name) => `repair ${name}`);

/** Yields the path and the complete help of each command below `command`. */
function* listHelp(command: Command, path = ""): Generator<[string, string]> {
  if (STORAGE_COMMANDS.includes(path)) return;
  let text = "";
  command.configureOutput({ writeOut: (part) => text += part }).outputHelp();
  yield [path, text];
  for (const child of command.commands) {
    yield* listHelp(child, `${path} ${child.name()}`.trim());
  }
}

Deno.test("the help of the commands uses no retired form", async () => {
  const pages = [
    ...listHelp(await buildProgram()),
    ...Array.from(TOPICS, ([name, { summary, text }]) => [
      `help ${name}`,
      `${summary} ${text}`,
    ]),
  ];
  assert.ok(pages.length > 100, `${pages.length} pages`);
  const found = pages.flatMap(([path, text]) =>
    (text.replace(/\s+/g, " ").match(RETIRED_FORM) ?? [])
      .map((form) => `${path}: ${form}`)
  );
  assert.deepEqual(found, []);
});
