/** Checks that the runner of the guides notices a page that is wrong. */
import assert from "node:assert/strict";
import {
  runPage,
  START_AGENT,
  Transcript,
  type TranscriptOptions,
} from "../../support/transcript.ts";
import { matchesOutput } from "../../support/transcript_text.ts";

const fence = (info: string, ...lines: string[]) =>
  ["```" + info, ...lines, "```\n"].join("\n");

async function withPage(text: string, test: (page: string) => Promise<void>) {
  const page = await Deno.makeTempFile({ suffix: ".md" });
  try {
    await Deno.writeTextFile(page, text);
    await test(page);
  } finally {
    await Deno.remove(page);
  }
}

function runLines(lines: string[], options: TranscriptOptions = {}) {
  return withPage(fence("console", ...lines), (page) => runPage(page, options));
}

Deno.test("runPage() runs commands and programs against an agent", () =>
  withPage(
    fence(
      "js read.mjs",
      'import { createClient } from "@proglog/client";',
      "const client = createClient();",
      "for await (const { offset } of client.records()) console.log(offset);",
      "await client.close();",
    ) + fence(
      "console",
      "$ printf 'one\\ntwo\\n' |",
      "    proglog produce --addr localhost:8400",
      "0..1",
      "$ proglog consume --follow",
      "one",
      "two",
      "^C",
      "$ node read.mjs",
      "0",
      "1",
      "$ kill %1",
    ),
    (page) => runPage(page, { before: START_AGENT }),
  ));

Deno.test("runPage() keeps the shell's state, and applies replacements", () =>
  runLines([
    "$ mkdir sub && cd sub",
    "$ NAME=$(echo PLACEHOLDER)",
    "$ cat <<EOF",
    "$NAME in $PWD",
    "EOF",
    "anna in /home/you/sub",
  ], { replacements: { PLACEHOLDER: "anna" } }));

Deno.test("runPage() fails on a wrong output, and prints the real one", async () => {
  await assert.rejects(
    runLines(["$ echo 1", "2", "$ echo 3 >&2"]),
    /:1: the real output differs:\n\n\$ echo 1\n1\n\$ echo 3 >&2\n3\n$/,
  );
  await assert.rejects(
    runLines(["$ echo 1; sleep 600", "2", "^C"]),
    /differs:\n\n\$ echo 1; sleep 600\n1\n\^C\n$/,
  );
});

Deno.test("runPage() fails on an unexpected exit code", async () => {
  await assert.rejects(runLines(["$ false | cat"]), /exited with 1/);
  await assert.rejects(runLines(["$ true"], { fails: /true/ }), /with 0/);
  await runLines(["$ false"], { fails: /false/ });
});

Deno.test("Transcript.use() fails if a block was not run", () =>
  withPage(fence("console", "$ true"), (page) =>
    assert.rejects(
      Transcript.use(page, {}, () => Promise.resolve()),
      /no test ran the blocks at 1/,
    )));

Deno.test("matchesOutput() ignores only what differs between runs", () => {
  const rows: [expected: string, actual: string, matches: boolean][] = [
    ["a  1.5 KiB  3 ms", "a 900 B 1.2 s", true],
    ["at 2026-01-31T10:00:00Z", "at 2027-02-01T11:30:01.123Z", true],
    ["127.0.0.1:8400 id 0123abcd", "127.0.0.1:10230 id 99999999", true],
    ["a\n...\nd", "a\nb\nc\nd", true],
    ["token ... of bob", "token x.y of bob", true],
    ["3 records", "4 records", false],
    ["0..2", "0..3", false],
    ["3 ms", "3 KiB", false],
    ["a", "a\nb", false],
    ["a\n...\nd", "a\nb", false],
    ["a ... d", "a\nd", false],
    ["", "warning", false],
  ];
  for (const [expected, actual, matches] of rows) {
    assert.equal(matchesOutput(expected.split("\n"), actual), matches, actual);
  }
});
