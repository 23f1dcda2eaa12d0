import assert from "node:assert/strict";
import { compileTopicPattern } from "../../../../../net/service/kafka/consumer_groups/topic_pattern.ts";
import { threadCpuMs } from "../../../../support/thread_cpu.ts";

function compile(source: string) {
  const result = compileTopicPattern(source);
  assert(result.ok, source);
  return result.pattern;
}

Deno.test("TopicPattern.matches() matches whole names in RE2 syntax", () => {
  const rows = [
    ["orders", "orders", "orders-eu"],
    ["(^a.*)|(^b.*)", "b1", "cb"],
    ["a|ab", "ab", "abc"],
    ["(?i)ORDERS\\.[[:digit:]]+", "orders.12", "orders-12"],
    ["\\w{8}(-\\w{4}){3}-\\w{12}", "01234567-0123-0123-0123-0123456789ab", "0"],
  ];
  for (const [source, matching, other] of rows) {
    assert(compile(source).matches(matching), source);
    assert(!compile(source).matches(other), source);
  }
});

Deno.test("compileTopicPattern() rejects invalid and expensive patterns with a reason", () => {
  const rows: [string, RegExp][] = [
    ["[", /missing closing \]/],
    ["(?!a).*", /unsupported Perl syntax/],
    ["(a)\\1", /invalid escape/],
    ["a".repeat(4_097), /longer than 4096/],
    ["(".repeat(2_000) + ")".repeat(2_000), /nests too deeply/],
    ["a{1000}".repeat(6), /repetitions/],
    ["a{1000}".repeat(500), /repetitions/],
    [`(?:${"a?".repeat(1_000)}){1000}`, /repetitions/],
    [`(?:${"a?".repeat(1_000)})\\Q\\E{1,1000}`, /repetitions/],
    ["(?i)" + "[B-\\x{1e942}]".repeat(300), /Unicode/],
    ["\\pL".repeat(1_000), /Unicode/],
  ];
  const startMs = threadCpuMs();
  for (const [source, reason] of rows) {
    const result = compileTopicPattern(source);
    assert(!result.ok, source);
    assert.match(result.reason, reason);
  }
  assert(threadCpuMs() - startMs < 1_000);
});

Deno.test("TopicPattern.matches() does not backtrack exponentially", () => {
  const startMs = threadCpuMs();
  for (const source of ["(a+)+b", "(a|aa)*b", "(.*a){200}b"]) {
    assert(!compile(source).matches(`${"a".repeat(247)}bc`));
  }
  assert(threadCpuMs() - startMs < 1_000);
});

Deno.test("TopicPattern.filter() waits for the next time slice during a scan of 100,000 topics", async () => {
  const names = Array.from({ length: 100_000 }, (_, i) => `topic-${i}`);
  const nextSlice = Promise.withResolvers<void>();
  let checks = 0;
  const result = compile("topic-.*0000").filter(names, {
    yieldIfDue: () => ++checks === 10 ? nextSlice.promise : undefined,
  });
  assert.equal(checks, 10);
  nextSlice.resolve();
  assert.equal((await result).length, 9);
});
