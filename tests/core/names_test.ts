/** Tests validation and escaping of untrusted names. */

import assert from "node:assert/strict";
import { isLogName, isPlainName, quoteName } from "../../core/names.ts";
import { threadCpuMs } from "../support/thread_cpu.ts";

Deno.test("isLogName() accepts slash-separated segments of letters, digits and ._-", () => {
  for (const name of ["default", "a", "orders/eu-west/2024.01", "_x", "a..b"]) {
    assert.equal(isLogName(name), true, name);
  }
  assert.equal(isLogName("a".repeat(254)), true);
});

Deno.test("isLogName() rejects long names, invalid characters and dot segments", () => {
  const invalid = [
    "",
    "a".repeat(255),
    "/a",
    "a/",
    "a//b",
    ".",
    "../a",
    "a/../b",
    "a/...",
    "*",
    "a b",
    "é",
    "a\0",
    "\ufeffroot",
    "a\u202eb",
    "a\x1b[31m",
    "a\n",
  ];
  for (const name of invalid) assert.equal(isLogName(name), false, name);
});

Deno.test("isPlainName() rejects invisible characters and surrounding whitespace", () => {
  for (const name of ["node-1", "Ärger", "alice smith", "名前", "__proto__"]) {
    assert.equal(isPlainName(name), true, name);
  }
  const invalid = [
    "",
    "a".repeat(256),
    "\ufeffroot",
    "a\u202eb",
    "a\u2066b",
    "a\u200bb",
    "a\u009bb",
    "a\x1bb",
    "a\nb",
    "a\u2028b",
    "a\ud800b",
    " a",
    "a ",
  ];
  for (const name of invalid) assert.equal(isPlainName(name), false, name);
});

Deno.test("quoteName() escapes a name and truncates a huge one quickly", () => {
  assert.equal(quoteName("a\x1b\u202e"), '"a\\u{1b}\\u{202e}"');
  const name = "\x01".repeat(15 << 20);
  const startMs = threadCpuMs();
  assert(quoteName(name).length < 1_000);
  // Escaping the entire name would take seconds.
  assert(threadCpuMs() - startMs < 500);
});
