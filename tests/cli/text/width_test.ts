// Tests of measuring and shortening text in terminal columns.

import assert from "node:assert/strict";
import { fc } from "../../support/property.ts";
import {
  displayWidth,
  elideEnd,
  elideMiddle,
} from "../../../cli/text/width.ts";

Deno.test("displayWidth() counts terminal columns", () => {
  const rows = [
    ["orders", 6],
    ["", 0],
    ["a…b", 3],
    ["Zürich", 6],
    ["Zu\u0308rich", 6],
    ["東京", 4],
    ["👩‍💻", 2],
  ] as const;
  for (const [text, width] of rows) {
    assert.equal(displayWidth(text), width, text);
  }
});

Deno.test("elideEnd() and elideMiddle() never split a character", () => {
  assert.equal(elideEnd("東京都港区", 6), "東京…");
  assert.equal(elideEnd("👩‍💻👩‍💻👩‍💻", 4), "👩‍💻…");
  assert.equal(elideEnd("東京", 4), "東京");
  assert.equal(elideMiddle("東京都港区芝公園", 9), "東京…公園");
});

Deno.test("elideEnd() and elideMiddle() fit the width and keep text that fits", async () => {
  const unit = fc.constantFrom("a", " ", "ü", "u\u0308", "東", "👩‍💻");
  const width = fc.integer({ min: 1, max: 20 });
  await fc.assert(fc.property(fc.string({ unit }), width, (text, width) => {
    for (const elide of [elideEnd, elideMiddle]) {
      const result = elide(text, width);
      assert.ok(displayWidth(result) <= width, result);
      assert.equal(result === text, displayWidth(text) <= width, result);
    }
  }));
});

Deno.test("formatTable() loads string-width only for a cell that is not ASCII", async () => {
  const table = new URL("../../../cli/text/table.ts", import.meta.url);
  // The package creates an Intl.Segmenter when it is evaluated.
  const code = `
    let isLoaded = false;
    Intl.Segmenter = class extends Intl.Segmenter {
      constructor() { super(); isLoaded = true; }
    };
    const { formatTable } = await import("${table}");
    formatTable([["LOG", "SIZE"], ["devices/thermostat-1", "1"]], { width: 16 });
    console.log(isLoaded);
    formatTable([["NODE", "ROLE"], ["東京", "voter"]]);
    console.log(isLoaded);`;
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--quiet", code],
    env: { NO_COLOR: "1" },
  }).output();
  const decoder = new TextDecoder();
  assert.equal(decoder.decode(stdout), "false\ntrue\n", decoder.decode(stderr));
});
