/** Tests the project's lint rules against short code samples. */
import assert from "node:assert/strict";
import plugin from "../../scripts/check/lint_rules.ts";

const ROWS: readonly [code: string, message: RegExp | undefined][] = [
  ['Deno.test({ name: "a", fn() {} });', undefined],
  ["connect({ retry: 3 });", undefined],
  ['Deno.test({ name: "a", ignore, fn() {} });', /"ignore".*testWith/],
  ['Deno.test("a", { retry: 2 }, () => {});', /"retry"/],
  ['t.step({ name: "a", sanitizeOps: false, fn() {} });', /fix the leak/],
  ['import * as fc from "fast-check";', /property\.ts/],
  ["const input = Math.random();", /not seeded/],
];

for (const [code, expected] of ROWS) {
  Deno.test(`the lint rules ${expected ? "reject" : "accept"} ${code}`, () => {
    const found = Deno.lint.runPlugin(plugin, "/a/tests/a_test.ts", code);
    assert.equal(found.length, expected === undefined ? 0 : 1);
    if (expected !== undefined) assert.match(found[0]!.message, expected);
  });
}

const OPTION_ROWS: readonly [code: string, message: RegExp | undefined][] = [
  ["command.getOptionValueSource(option.attributeName());", undefined],
  ['optionSource(command, "addr");', undefined],
  ['command.getOptionValue("addr");', /use opts\(\)/],
  ['command.getOptionValueSource("addr");', /use optionSource\(\)/],
  ['command.setOptionValue("addr", []);', /use setOption\(\)/],
  ['command.setOptionValueWithSource("addr", [], "cli");', /use setOption\(\)/],
];

for (const [code, expected] of OPTION_ROWS) {
  Deno.test(`the lint rules ${expected ? "reject" : "accept"} ${code}`, () => {
    const found = Deno.lint.runPlugin(plugin, "/a/cli/a.ts", code);
    assert.equal(found.length, expected === undefined ? 0 : 1);
    if (expected !== undefined) assert.match(found[0]!.message, expected);
  });
}
