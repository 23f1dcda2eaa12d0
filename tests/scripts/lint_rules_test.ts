import assert from "node:assert/strict";
import plugin from "../../scripts/lint_rules.ts";

const ROWS: readonly [code: string, message: RegExp | undefined][] = [
  ['Deno.test({ name: "a", fn() {} });', undefined],
  ["connect({ retry: 3 });", undefined],
  ['Deno.test({ name: "a", ignore, fn() {} });', /"ignore".*testWith/],
  ['Deno.test("a", { retry: 2 }, () => {});', /"retry"/],
  ['t.step({ name: "a", sanitizeOps: false, fn() {} });', /fix the leak/],
  ['import fc from "fast-check";', /property\.ts/],
  ["const input = Math.random();", /not seeded/],
];

for (const [code, expected] of ROWS) {
  Deno.test(`the lint rules ${expected ? "reject" : "accept"} ${code}`, () => {
    const found = Deno.lint.runPlugin(plugin, "/a/tests/a_test.ts", code);
    assert.equal(found.length, expected === undefined ? 0 : 1);
    if (expected !== undefined) assert.match(found[0]!.message, expected);
  });
}
