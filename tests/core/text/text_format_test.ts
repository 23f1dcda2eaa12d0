/** Tests the detection of file formats and text encodings. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import {
  byteOrderMarkLength,
  detectFileFormat,
  isBinary,
  normalizeLines,
  readUtf8,
} from "../../../core/text/text_format.ts";

const utf8 = new TextEncoder();

Deno.test("detectFileFormat() identifies compressed and UTF-16 files and suggests a command", () => {
  const gzip = detectFileFormat(gzipSync("a line\n"));
  assert.equal(gzip?.name, "gzip");
  assert.equal(gzip?.convertCommand("access.log.gz"), "zcat access.log.gz");
  assert.equal(
    detectFileFormat(Uint8Array.of(0xff, 0xfe, 97, 0))?.name,
    "UTF-16",
  );
  const bzip2 = utf8.encode("BZh91AY&SY");
  assert.equal(detectFileFormat(bzip2)?.convertCommand("a.bz2"), "bzcat a.bz2");
  for (const text of ["", "P", "BZh9 ok", "a line\n", "\ufeffa line\n"]) {
    assert.equal(detectFileFormat(utf8.encode(text)), undefined, text);
  }
});

Deno.test("isBinary() detects NUL bytes, except those left by truncating a log file", () => {
  for (const text of ["", "a\r\n", "\0\0\0", "\0\0a line\n\0b"]) {
    assert.equal(isBinary(utf8.encode(text)), false, JSON.stringify(text));
  }
  for (const text of ["a\0b", "\0a\0\n", "PNG\r\n\0\0\0\rIHDR\0"]) {
    assert.equal(isBinary(utf8.encode(text)), true, JSON.stringify(text));
  }
});

Deno.test("byteOrderMarkLength() finds the mark before UTF-8 text", () => {
  assert.equal(byteOrderMarkLength(utf8.encode("\ufeffa")), 3);
  assert.equal(byteOrderMarkLength(utf8.encode("a")), 0);
});

Deno.test("readUtf8() reads text with and without a byte order mark", () => {
  for (const text of ["", "a", "a\r\nb\n", "Zo\u00eb, M\u00fcller\n"]) {
    assert.deepEqual(readUtf8(utf8.encode(text)), { ok: true, text });
    const marked = utf8.encode(`\ufeff${text}`);
    assert.deepEqual(readUtf8(marked), { ok: true, text });
  }
});

Deno.test("readUtf8() reports the first line that is not UTF-8 text", () => {
  const rows: [string, Uint8Array, number][] = [
    ["Windows-1252", Buffer.from("a\r\nM\xfcller\n", "latin1"), 2],
    ["Windows-1252 with CR", Buffer.from("a\rb\rJos\xe9", "latin1"), 3],
    ["UTF-16", Buffer.from("\ufeffa: 1\n", "utf16le"), 1],
    ["UTF-16 without a mark", Buffer.from("a: 1\n", "utf16le").swap16(), 1],
    ["gzip", gzipSync("a"), 1],
    ["a zero byte", utf8.encode("a\nb\0"), 2],
  ];
  for (const [name, bytes, line] of rows) {
    assert.partialDeepStrictEqual(readUtf8(bytes), { ok: false, line }, name);
  }
});

Deno.test("normalizeLines() normalizes line endings, trailing whitespace and byte order marks", () => {
  for (const text of ["", "a", "a\n\n b: 1\n"]) {
    assert.equal(normalizeLines(text), text);
  }
  assert.equal(normalizeLines("a\r\nb \t\rc\u00a0\n\ufeffd"), "a\nb\nc\nd");
});
