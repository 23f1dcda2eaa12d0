/** Tests validation and trimming of HTTP field values. */

import assert from "node:assert/strict";
import { isFieldValue, trimBlanks } from "../../../core/text/field_text.ts";

Deno.test("isFieldValue() accepts visible Latin-1 with inner spaces and tabs", () => {
  for (const good of ["", "a", "text/plain; x=\xe9", "a \t b"]) {
    assert.ok(isFieldValue(good), good);
  }
  for (const bad of [" a", "a\t", "a\r\nb", "a\0", "\x7f", "世"]) {
    assert.ok(!isFieldValue(bad), JSON.stringify(bad));
  }
});

Deno.test("trimBlanks() removes spaces and tabs but no other whitespace", () => {
  assert.equal(trimBlanks(" \t a b\t "), "a b");
  assert.equal(trimBlanks("\xa02\xa0"), "\xa02\xa0");
  assert.equal(trimBlanks(" \t"), "");
});
