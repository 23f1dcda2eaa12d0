/**
 * Checks that the guides stay short, and describe only a new cluster of the current
 * version. CONTRIBUTING.md says where a fact goes that does not fit in a guide.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { FORMER_COMMANDS } from "../../cli/options/former_commands.ts";
import { RELEASES } from "../../scripts/check/released.ts";
import { listGuides } from "../../scripts/gen/docs_site.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

/** The maximum number of words of each guide as `wc -w` counts them, including code. */
const WORDS_MAX: Readonly<Record<string, number>> = {
  "README.md": 730,
  "docs/README.md": 170,
  "docs/clients.md": 1_000,
  "docs/compatibility.md": 370,
  "docs/deployment.md": 1_450,
  "docs/guarantees.md": 1_000,
  "docs/kafka.md": 1_450,
  "docs/logs.md": 1_100,
  "docs/observability.md": 660,
  "docs/performance.md": 770,
  "docs/recipes.md": 1_000,
  "docs/runbook.md": 2_000,
  "docs/security.md": 1_320,
  "docs/storage.md": 1_100,
  "docs/transactions.md": 880,
  "docs/tutorial.md": 770,
  "docs/work_queues.md": 1_210,
};

Deno.test("each guide is within its word limit", () => {
  assert.deepEqual(listGuides(), Object.keys(WORDS_MAX));
  const tooLong = Object.entries(WORDS_MAX).flatMap(([page, wordsMax]) => {
    const words = read(page).match(/\S+/g)!.length;
    return words > wordsMax ? [`${page}: ${words} of ${wordsMax} words`] : [];
  });
  assert.deepEqual(tooLong, []);
});

/**
 * Returns the text of a guide on one line, without the parts that concern releases:
 * the runbook's section on upgrades, and figures, which name the measured version.
 */
function readCurrentText(page: string): string {
  return read(page).split(/^(?=## )/m)
    .filter((section) =>
      page !== "docs/runbook.md" || !section.startsWith("## Upgrades\n")
    )
    .join("").replace(/<!-- figures[^]*?end of figures -->/, "")
    .replace(/\s+/g, " ");
}

function findInGuides(pattern: RegExp): string[] {
  return listGuides().flatMap((page) =>
    (readCurrentText(page).match(pattern) ?? []).map((text) =>
      `${page}: ${text}`
    )
  );
}

const FORMER_PATHS = FORMER_COMMANDS.map(({ path }) => path);
/**
 * Matches a hidden command or option. Without "proglog", a command is recognized only
 * with a further word, because a single one can be a subcommand or a field.
 */
const HIDDEN_SPELLING = new RegExp(
  [
    `\\bproglog (?:${FORMER_PATHS.join("|")})(?![\\w-])`,
    `\`(?:${FORMER_PATHS.join("|")}) [\\w-]+[^\`]*\``,
    `\`(?:${FORMER_PATHS.filter((path) => path.includes(" ")).join("|")})\``,
    "--log(?![\\w-])",
  ].join("|"),
  "g",
);

Deno.test("HIDDEN_SPELLING matches hidden spellings, but not taught ones", () => {
  const text =
    "$ proglog health, `logs set`, `storage pack`, consume --log a, " +
    "proglog cluster top, `top`, `certs init`, --log-level";
  assert.deepEqual(text.match(HIDDEN_SPELLING), [
    "proglog health",
    "`logs set`",
    "`storage pack`",
    "--log",
  ]);
});

Deno.test("the guides use no hidden spelling of a command or option", () => {
  assert.deepEqual(findInGuides(HIDDEN_SPELLING), []);
});

Deno.test("the guides mention feature levels and releases only under Upgrades", () => {
  const versions = RELEASES.map(({ version }) => RegExp.escape(version));
  const pattern = `feature[ -]level|(?<![\\d.])(?:${
    versions.join("|")
  })(?!\\.?\\d)`;
  assert.deepEqual(findInGuides(new RegExp(pattern, "gi")), []);
});
