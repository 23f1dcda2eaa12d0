/** Checks that the generated pages of docs/reference are current. */
import assert from "node:assert/strict";
import { readConstant } from "../../scripts/gen/limits_page.ts";
import { checkPage, GENERATED_PAGES } from "../../scripts/gen/reference.ts";

// The metrics need an agent: see tests/e2e/metrics_page_test.ts.
for (const name of GENERATED_PAGES.filter((name) => name !== "metrics.md")) {
  Deno.test(`docs/reference/${name} is current`, () => checkPage(name));
}

Deno.test("readConstant() evaluates the one declaration of a name", () => {
  assert.equal(readConstant("core/limits.ts", "COMMAND_BYTES_MAX"), 65_536);
  assert.throws(
    () => readConstant("core/limits.ts", "UNKNOWN_MAX"),
    /Cannot read UNKNOWN_MAX: 0 files/,
  );
});

Deno.test("the client's reference has the calls of job queues, and no internal ones", () => {
  const page = Deno.readTextFileSync(
    new URL("../../docs/reference/client.md", import.meta.url),
  );
  for (
    const call of ["queue(topic, options?)", "unschedule(", "createClient("]
  ) {
    assert.ok(page.includes(`| \`${call}`), call);
  }
  assert.ok(!page.includes("proxyUnary") && !page.includes("{@link"));
});
