/**
 * Compares texts for people with a transcript beside the test: `NAME_test.ts`
 * keeps its texts in `NAME_test.transcript`, each under a line `=== name`.
 *
 *     const assertText = openTranscript(import.meta.url);
 *     assertText("a full disk", finding.remedy);
 *
 * A name says what the text means, and all tests that expect the same text use
 * the same name. With UPDATE_TRANSCRIPTS=1, a new or changed text is written to
 * the file. To drop the texts that no test uses, delete the file first.
 *
 * Deno's `t.assertSnapshot` does not fit unit_group.ts: it stores the texts of
 * all imported files in one place, and an update deletes those of the others.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { diff } from "node:util";

const HEADING = /^=== (.*)\n/m;

/**
 * Asserts that a text, or a list of lines, equals the transcript's text of this
 * name, apart from a final newline. Pass a text that differs between runs
 * through `maskVarying` of transcript_text.ts.
 */
export type AssertText = (
  name: string,
  text: string | readonly string[] | undefined,
) => void;

/** Returns the assertion for the transcript of the test module at `testUrl`. */
export function openTranscript(testUrl: string): AssertText {
  const path = fileURLToPath(testUrl).replace(/\.ts$/, ".transcript");
  const texts = readTexts(path);
  const checkedNames = new Set<string>();
  return (name, text) => {
    assert.ok(text !== undefined, `There is no text for "${name}"`);
    const actual = [text].flat().join("\n").replace(/\n$/, "");
    assert.doesNotMatch(name, /\n/);
    assert.doesNotMatch(`${actual}\n`, HEADING);
    // An update must not hide that two tests disagree on the text of a name.
    const mayUpdate = Deno.env.get("UPDATE_TRANSCRIPTS") === "1" &&
      !checkedNames.has(name);
    checkedNames.add(name);
    const expected = texts.get(name);
    if (actual === expected) return;
    if (!mayUpdate) {
      assert.fail(describeDifference({ path, name, expected, actual }));
    }
    texts.set(name, actual);
    writeTexts(path, texts);
  };
}

function readTexts(path: string): Map<string, string> {
  const texts = new Map<string, string>();
  if (!existsSync(path)) return texts;
  const [, ...parts] = `${Deno.readTextFileSync(path)}\n`.split(HEADING);
  for (let at = 0; at < parts.length; at += 2) {
    texts.set(parts[at]!, parts[at + 1]!.replace(/\n\n$/, ""));
  }
  return texts;
}

/** Writes the texts by name, so that the order of the tests does not matter. */
function writeTexts(path: string, texts: ReadonlyMap<string, string>): void {
  const sections = [...texts.keys()].sort()
    .map((name) => `=== ${name}\n${texts.get(name)}\n`);
  Deno.writeTextFileSync(path, sections.join("\n"));
}

function describeDifference({ path, name, expected, actual }: {
  readonly path: string;
  readonly name: string;
  readonly expected: string | undefined;
  readonly actual: string;
}): string {
  const problem = expected === undefined ? "is missing" : "differs";
  const lines = diff(expected?.split("\n") ?? [], actual.split("\n"))
    .map(([side, line]) => `${"+ -"[side + 1]} ${line}`);
  return [
    `${path}: the text "${name}" ${problem} (- transcript, + actual):`,
    ...lines,
    "If the actual text is right, run the test with UPDATE_TRANSCRIPTS=1.",
  ].join("\n");
}
