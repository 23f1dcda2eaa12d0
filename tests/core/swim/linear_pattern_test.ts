import assert from "node:assert/strict";
import { compileLinear } from "../../../core/swim/serf/linear_pattern.ts";
import { fc } from "../../support/property.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";

Deno.test("compileLinear() fits what the language's own engine fits", () => {
  const atom = fc.constantFrom(
    ...["a", "b", ".", "[ab]", "[^a]", "[a-c]", "\\d", "\\.", "-", "\\W"],
    ...["(a|b)", "(?:ab|)", "(a*b)", "^", "$", "(ab?)", "[-.]"],
  );
  const quantifier = fc.constantFrom("", "", "*", "+", "?", "*?");
  const piece = fc.tuple(atom, quantifier)
    .map(([one, many]) => "^$".includes(one) ? one : one + many);
  const sequence = fc.array(piece, { maxLength: 5 })
    .map((pieces) => pieces.join(""));
  const expression = fc.oneof(
    sequence,
    fc.tuple(sequence, sequence, sequence).map(([a, b, c]) =>
      `(${a}|${b})*${c}`
    ),
    fc.array(sequence, { minLength: 2, maxLength: 3 })
      .map((parts) => parts.join("|")),
  );
  const text = fc.string({
    unit: fc.constantFrom("a", "b", "c", ".", "7", "-"),
    maxLength: 10,
  });
  fc.assert(
    fc.property(expression, text, (source, value) => {
      const pattern = compileLinear(source);
      assert.ok(pattern !== undefined, source);
      const expected = new RegExp(source).test(value);
      assert.equal(pattern.test(value), expected, `${source} on ${value}`);
    }),
    { numRuns: 1_000 },
  );
});

Deno.test("compileLinear() refuses what it cannot match in linear time", () => {
  const refused = [
    ...["a{2}", "(a)\\1", "(?=a)", "(?<n>a)", "(?i)a", "\\b", "\\p{L}"],
    ...["(", ")", "[", "[a", "[b-a]", "*", "a**", "\\", "[[:alpha:]]", "a|)"],
  ];
  for (const source of refused) {
    assert.equal(compileLinear(source), undefined, source);
  }
});

Deno.test("compileLinear() takes milliseconds for what runs away elsewhere", () => {
  const text = "a".repeat(512);
  const hostile = [
    ".?".repeat(50) + "Z",
    "(a*)*Z",
    "(a|a)*(a|a)*(a|a)*Z",
    "(((a?)+)+)+Z",
    "a*".repeat(60) + "Z",
  ];
  for (const source of hostile) {
    const startMs = threadCpuMs();
    assert.equal(compileLinear(source)?.test(text), false, source);
    const ms = threadCpuMs() - startMs;
    assert.ok(ms < 1_000, `${source} took ${ms} ms`);
  }
});
