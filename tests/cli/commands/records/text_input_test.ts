/** From the bytes of stdin to records: what `produce` appends. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { openInput } from "../../../../cli/commands/records/text_input.ts";
import { fc } from "../../../support/property.ts";
import { threadCpuMs } from "../../../support/thread_cpu.ts";

const utf8 = new TextEncoder();

/** Each character is a byte, and each part a chunk. */
async function recordsOf(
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

Deno.test("lines of text are the same records, whoever saved the file", async () => {
  const rows: Record<string, [string[], string[]]> = {
    "LF": [["a\nb\n"], ["a", "b"]],
    "no newline at the end": [["a\nb"], ["a", "b"]],
    "CR LF": [["a\r\nb\r\n"], ["a", "b"]],
    "CR LF between two chunks": [["a\r", "\nb\r\n"], ["a", "b"]],
    "mixed ends": [["a\r\nb\nc"], ["a", "b", "c"]],
    "a byte order mark": [["\xef\xbb\xbfa\r\nb"], ["a", "b"]],
    "a byte order mark in pieces": [["\xef", "\xbb", "\xbfa\n"], ["a"]],
    "empty lines": [["\n\r\n\n"], ["", "", ""]],
    "a return inside of data": [["a\rb\n\r\r\nc\r"], ["a\rb", "\r", "c\r"]],
    "Latin-1": [["M\xfcller\r\n"], ["M\xfcller"]],
    "a log that was truncated": [["a\n\0\0", "\0b\n\0"], ["a", "b"]],
    "such a log from its start": [["\0\0\0", "a\r\n"], ["a"]],
    "nothing": [[], []],
  };
  for (const [name, [input, records]] of Object.entries(rows)) {
    assert.deepEqual(await recordsOf(input), records, name);
  }
});

Deno.test("bytes that are no text, or have a delimiter, are kept", async () => {
  const image = "\x89PNG\r\n\x1a\n\0\0\0\rIHDR\0\0\r\n";
  assert.deepEqual(await recordsOf([image]), image.split("\n").slice(0, -1));
  const text = "\xef\xbb\xbfa\r\n\0b\r\n";
  assert.deepEqual(await recordsOf([text], "\n"), ["\xef\xbb\xbfa\r", "\0b\r"]);
  assert.deepEqual(await recordsOf([text], "\r\n"), ["\xef\xbb\xbfa", "\0b"]);
  const compressed = gzipSync("a line\n");
  assert.equal((await recordsOf([compressed], "\0\0\0\0")).length, 2);
});

Deno.test("compressed files and UTF-16 are refused before there is a record", async () => {
  const rows = [
    [gzipSync("a\n"), /gzip: use `zcat FILE \| proglog produce`/],
    ["\xff\xfea\0\n\0", /UTF-16: use `iconv .* FILE \| proglog produce`/],
    ["BZh91AY&SY\n", /bzcat/],
  ] as const;
  for (const [input, message] of rows) {
    const refused = { code: "invalid_argument", message };
    await assert.rejects(recordsOf([input]), refused);
    const first = typeof input === "string" ? input[0]! : input.subarray(0, 1);
    await assert.rejects(recordsOf([first, input.slice(1)]), refused);
  }
});

Deno.test("records are cut as `split` does it, wherever the chunks end", async () => {
  const parts = fc.array(
    fc.string({ unit: fc.constantFrom("a", "b", "\r", "\n"), maxLength: 5 }),
  );
  const delimiter = fc.constantFrom("\n", "\r\n", "ab", "aa", "aba");
  await fc.assert(fc.asyncProperty(parts, delimiter, async (parts, by) => {
    const expected = parts.join("").split(by);
    if (expected.at(-1) === "") expected.pop();
    assert.deepEqual(await recordsOf(parts, by), expected);
  }));
});

Deno.test("a long line takes time by its length, not by its square", async () => {
  const piece = new Uint8Array(16 * 1024).fill(97);
  const pieces = Array<Uint8Array>(4_000).fill(piece);
  const startedMs = threadCpuMs();
  const [record] = await recordsOf([...pieces, "\n"], "\n");
  assert.equal(record?.length, 4_000 * piece.length);
  // A copy for each chunk took a hundred times as long.
  assert.ok(threadCpuMs() - startedMs < 5_000);
});
