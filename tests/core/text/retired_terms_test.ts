/** Checks that the messages of the core, the service, the gateways and the client use the vocabulary. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";

const ROOT = new URL("../../../", import.meta.url);
const SCANNED_FOLDERS = [
  "core/",
  "net/service/",
  "net/gateway/",
  "net/client/",
];

/** The storage engine and consensus, which know logs and no topics. */
const ENGINE_FOLDERS = ["core/log/", "core/pack/", "core/raft/"];

/** The retired forms, each with its replacement. */
const RETIRED_FORMS: readonly [RegExp, string][] = [
  [/\blog "(\$\{|default")/i, "describeLog()"],
  [/\blog \$\{(quoteName\(|[\w.]*name\})/i, "describeLog()"],
  [/\b(no such|there is no) log\b/i, '"topic"'],
  [/\bcursor "\$\{/i, "describeReader()"],
  [/\bqueue "\$\{/i, "describeLogQueue()"],
  [/\bdead[ -]letter/i, '"dead job"'],
  [/\b(per|another|anonymous) subject\b/i, '"user"'],
];

/** Matches a comment or a string literal, so that neither is found inside the other. */
const TOKEN =
  /\/\/.*|\/\*[^]*?\*\/|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|`(?:[^`\\]|\\[^])*`/g;

/** Returns a complaint for each retired form in the string literals of a source text. */
function findRetiredForms(source: string): string[] {
  const literals = (source.match(TOKEN) ?? [])
    .filter((token) => !token.startsWith("/") && token.includes(" "))
    .map((literal) => literal.replace(/\s*\n\s*/g, ""));
  return literals.flatMap((literal) =>
    RETIRED_FORMS.filter(([pattern]) => pattern.test(literal))
      .map(([, replacement]) => `${literal}: use ${replacement}`)
  );
}

function listSources(folder: string): string[] {
  return readdirSync(new URL(folder, ROOT), { recursive: true })
    .map((path) => `${folder}${path}`)
    .filter((path) => path.endsWith(".ts"))
    .filter((path) =>
      !ENGINE_FOLDERS.some((engine) => path.startsWith(engine))
    );
}

Deno.test("findRetiredForms() reads string literals and skips comments", () => {
  assert.equal(findRetiredForms('f(`Cannot read log "${name}"`)').length, 1);
  assert.equal(findRetiredForms('f("a dead letter")').length, 1);
  assert.deepEqual(findRetiredForms('// "a dead letter"\nf("a dead job")'), []);
});

Deno.test("messages use no retired term", () => {
  const complaints = SCANNED_FOLDERS.flatMap(listSources).flatMap((path) =>
    findRetiredForms(readFileSync(new URL(path, ROOT), "utf8"))
      .map((complaint) => `${path}: ${complaint}`)
  );
  assert.deepEqual(complaints, []);
});
