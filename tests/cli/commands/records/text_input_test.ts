/** Tests of how `produce` splits the bytes of stdin into records. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import {
  detectLayout,
  openInput,
} from "../../../../cli/commands/records/text_input.ts";
import { fc } from "../../../support/property.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";

const utf8 = new TextEncoder();

/**
 * Returns the records for an input that arrives in the given chunks. Strings
 * are Latin-1.
 */
async function splitRecords(
  parts: readonly (string | Uint8Array)[],
  delimiter?: string,
): Promise<string[]> {
  const records: string[] = [];
  const { chunks, splitter } = await openInput(
    ReadableStream.from(
      parts.map((part) =>
        typeof part === "string"
          ? Uint8Array.from(part, (character) => character.charCodeAt(0))
          : part
      ),
    ),
    delimiter === undefined ? undefined : utf8.encode(delimiter),
  );
  const add = (lines: ReturnType<typeof splitter.end>) => {
    for (const { bytes, start, end } of lines) {
      const record = Buffer.from(bytes.subarray(start, end));
      records.push(record.toString("latin1"));
    }
  };
  for await (const chunk of chunks) add(splitter.split(chunk));
  add(splitter.end());
  return records;
}

Deno.test("openInput() yields the same records for any line ending or byte order mark", async () => {
  const rows: Record<string, [string[], string[]]> = {
    "LF": [["a\nb\n"], ["a", "b"]],
    "no newline at the end": [["a\nb"], ["a", "b"]],
    "CR LF": [["a\r\nb\r\n"], ["a", "b"]],
    "CR LF between two chunks": [["a\r", "\nb\r\n"], ["a", "b"]],
    "mixed line endings": [["a\r\nb\nc"], ["a", "b", "c"]],
    "a byte order mark": [["\xef\xbb\xbfa\r\nb"], ["a", "b"]],
    "a byte order mark in pieces": [["\xef", "\xbb", "\xbfa\n"], ["a"]],
    "empty lines": [["\n\r\n\n"], ["", "", ""]],
    "a carriage return inside a line": [
      ["a\rb\n\r\r\nc\r"],
      ["a\rb", "\r", "c\r"],
    ],
    "Latin-1": [["M\xfcller\r\n"], ["M\xfcller"]],
    "NUL bytes left by a truncation": [["a\n\0\0", "\0b\n\0"], ["a", "b"]],
    "NUL bytes at the start": [["\0\0\0", "a\r\n"], ["a"]],
    "nothing": [[], []],
  };
  for (const [name, [input, records]] of Object.entries(rows)) {
    assert.deepEqual(await splitRecords(input), records, name);
  }
});

Deno.test("openInput() preserves all bytes of binary or delimited input", async () => {
  const image = "\x89PNG\r\n\x1a\n\0\0\0\rIHDR\0\0\r\n";
  assert.deepEqual(await splitRecords([image]), image.split("\n").slice(0, -1));
  const text = "\xef\xbb\xbfa\r\n\0b\r\n";
  assert.deepEqual(await splitRecords([text], "\n"), [
    "\xef\xbb\xbfa\r",
    "\0b\r",
  ]);
  assert.deepEqual(await splitRecords([text], "\r\n"), [
    "\xef\xbb\xbfa",
    "\0b",
  ]);
  const compressed = gzipSync("a line\n");
  assert.equal((await splitRecords([compressed], "\0\0\0\0")).length, 2);
});

Deno.test("openInput() rejects compressed files and UTF-16", async () => {
  const rows = [
    [gzipSync("a\n"), /gzip: use `zcat FILE \| proglog produce`/],
    ["\xff\xfea\0\n\0", /UTF-16: use `iconv .* FILE \| proglog produce`/],
    ["BZh91AY&SY\n", /bzcat/],
  ] as const;
  for (const [input, message] of rows) {
    const expected = { code: "invalid_argument", message };
    await assert.rejects(splitRecords([input]), expected);
    const first = typeof input === "string" ? input[0]! : input.subarray(0, 1);
    await assert.rejects(splitRecords([first, input.slice(1)]), expected);
  }
});

Deno.test("LineSplitter matches String.split() for any chunk boundaries", async () => {
  const parts = fc.array(
    fc.string({ unit: fc.constantFrom("a", "b", "\r", "\n"), maxLength: 5 }),
  );
  const delimiter = fc.constantFrom("\n", "\r\n", "ab", "aa", "aba");
  await fc.assert(fc.property(parts, delimiter, async (parts, by) => {
    const expected = parts.join("").split(by);
    if (expected.at(-1) === "") expected.pop();
    assert.deepEqual(await splitRecords(parts, by), expected);
  }));
});

Deno.test("LineSplitter handles a long line in linear time", async () => {
  const piece = new Uint8Array(16 * 1024).fill(97);
  const pieces = Array<Uint8Array>(4_000).fill(piece);
  const startedMs = threadCpuMs();
  const [record] = await splitRecords([...pieces, "\n"], "\n");
  assert.equal(record?.length, 4_000 * piece.length);
  // Copying the line for each chunk would take about a hundred times as long.
  assert.ok(threadCpuMs() - startedMs < 5_000);
});

Deno.test("detectLayout() warns if a NUL byte makes CRLF lines keep their CR", () => {
  const getWarning = (text: string) =>
    detectLayout(new TextEncoder().encode(text), undefined).warning;
  assert.match(getWarning("a\r\nb\0c\r\n") ?? "", /--delimiter '\\r\\n'/);
  assert.equal(getWarning("a\r\nb\r\n"), undefined);
  assert.equal(getWarning("a\nb\0c\n"), undefined);
});
