/** Tests the syntax and the cost limits of tag filter expressions. */
import assert from "node:assert/strict";
import { Re2TagMatcher } from "../../../net/gossip/tag_matcher.ts";
import { fc } from "../../support/property.ts";
import { threadCpuMs } from "../../support/thread_cpu.ts";

/** Returns the result of a filter, or the reason why it was rejected. */
function match(expression: string, value: string): boolean | string {
  const matcher = new Re2TagMatcher({ monotonicMs: () => 0 });
  const result = matcher.match({ expression, value });
  return result.ok ? result.isMatch : result.reason;
}

Deno.test("match() agrees with RegExp on the syntax that both support", async () => {
  const atom = fc.constantFrom(
    ...["a", "b", ".", "[ab]", "[^a]", "[a-c]", "\\d", "\\.", "-", "\\W"],
    ...["(a|b)", "(?:ab|)", "(a*b)", "^", "$", "(ab?)", "[-.]"],
  );
  const quantifier = fc.constantFrom("", "", "*", "+", "?", "*?");
  const piece = fc.tuple(atom, quantifier)
    .map(([base, suffix]) => "^$".includes(base) ? base : base + suffix);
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
  await fc.assert(
    fc.property(expression, text, (source, value) => {
      const expected = new RegExp(source).test(value);
      assert.equal(match(source, value), expected, `${source} on ${value}`);
    }),
    { numRuns: 1_000 },
  );
});

Deno.test("match() rejects invalid syntax, backreferences and lookahead", () => {
  const invalid = [
    "(a)\\1",
    "(?=a)",
    "(",
    ")",
    "[a",
    "[b-a]",
    "*",
    "a**",
    "\\",
  ];
  for (const source of invalid) {
    assert.match(`${match(source, "a")}`, /error parsing regexp/, source);
  }
});

Deno.test("match() rejects an expression that is too long or too large", () => {
  assert.equal(match("a".repeat(128), "a"), false);
  assert.equal(match("a".repeat(129), "a"), "it is longer than 128 characters");
  assert.equal(match("(.?.?){1000}", "a"), "it has too many repetitions");
});

Deno.test("match() is fast for expressions that cause catastrophic backtracking", () => {
  const value = "a".repeat(512);
  const expressions = [
    ".?".repeat(50) + "Z",
    "(a*)*Z",
    "(a|a)*(a|a)*(a|a)*Z",
    "(((a?)+)+)+Z",
    "a*".repeat(60) + "Z",
    "(.?){1000}[^a]",
  ];
  for (const source of expressions) {
    const startMs = threadCpuMs();
    assert.equal(match(source, value), false, source);
    const ms = threadCpuMs() - startMs;
    assert.ok(ms < 1_000, `${source} took ${ms} ms`);
  }
});

Deno.test("match() rejects filters for the rest of a second after 100 ms of work", () => {
  // Each reading advances the clock, so each evaluated filter costs 60 ms.
  let nowMs = 0;
  const matcher = new Re2TagMatcher({ monotonicMs: () => nowMs += 60 });
  const isEvaluated = () => matcher.match({ expression: "a", value: "a" }).ok;
  assert.deepEqual(
    [isEvaluated(), isEvaluated(), isEvaluated()],
    [true, true, false],
  );
  nowMs += 1_000;
  assert.equal(isEvaluated(), true);
});
