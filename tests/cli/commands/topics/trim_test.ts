// Tests of the --before option and the errors of `proglog topics trim`.

import assert from "node:assert/strict";
import { unconfirmedTrimError } from "../../../../cli/commands/topics/partition_trim.ts";
import { parseBefore } from "../../../../cli/commands/topics/topic_trim.ts";
import { findHint } from "../../../../cli/terminal/hints.ts";
import { TestCluster } from "../../support/cluster.ts";

const NOW = new Date(2026, 0, 31, 12, 30).getTime();

Deno.test("parseBefore() accepts an offset or a past time", () => {
  const rows: readonly [string, number | Date][] = [
    ["1000000", 1_000_000],
    ["2h", new Date(NOW - 7_200_000)],
    ["@2h", new Date(NOW - 7_200_000)],
    ["08:30", new Date(2026, 0, 31, 8, 30)],
    ["2026-01-30", new Date(2026, 0, 30)],
  ];
  for (const [text, value] of rows) {
    assert.deepEqual(parseBefore(text, NOW), { ok: true, value }, text);
  }
});

Deno.test("parseBefore() rejects a future time and invalid text", () => {
  const evening = parseBefore("20:00", NOW);
  assert.ok(!evening.ok && evening.message.includes("is in the future"));
  const word = parseBefore("yesterday", NOW);
  assert.ok(!word.ok && word.message.includes("Invalid offset or time"));
});

Deno.test("unconfirmedTrimError() says whether the trim has taken effect", () => {
  const committed = unconfirmedTrimError(["c"], { isCommitted: true });
  assert.equal(committed.code, "unavailable");
  assert.match(
    committed.message,
    /^The trim is committed, but .* on c: .* it is reachable$/,
  );
  assert.match(findHint(committed, "topics trim"), /proglog doctor/);
  const unknown = unconfirmedTrimError(["a", "b"], { isCommitted: false });
  assert.match(
    unknown.message,
    /^The trim is not confirmed on a, b: .* they are reachable$/,
  );
});

Deno.test("the remarks of a trim name its partition, and not the whole topic", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string) => (await cluster.run(line.split(" "))).out;
  await run("topics create pay --partitions 2");
  for (const partition of [0, 1]) {
    const place = `partition ${partition} of topic pay`;
    await run(`produce -t pay -p ${partition} a`);
    const trim = `topics trim pay -p ${partition} --before latest --yes`;
    assert.match(
      await run(trim),
      new RegExp(`no record is left in ${place}\n`),
    );
    assert.match(
      await run(trim),
      new RegExp(`deleted: ${place} begins at 1\n`),
    );
  }
});
