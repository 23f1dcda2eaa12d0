/** Tests the console's links, and its formats for lists of partitions. */
import assert from "node:assert/strict";
import {
  compareNames,
  formatRanges,
  formatRecordsInRange,
} from "../../../cli/console/ui/format.ts";
import { formatGroupLink, parseRoute } from "../../../cli/console/ui/links.ts";

Deno.test("formatRanges() merges consecutive numbers and counts those that it omits", () => {
  assert.equal(formatRanges([7, 0, 1, 2, 3, 10, 11]), "0–3, 7, 10–11");
  const even = Array.from({ length: 500 }, (_, index) => index * 2);
  assert.match(formatRanges(even), /^0, 2, .*, 22 and 488 more$/);
});

Deno.test("compareNames() orders partitions by number", () => {
  const names = ["orders/10", "orders/2", "orders"];
  assert.deepEqual(names.sort(compareNames), [
    "orders",
    "orders/2",
    "orders/10",
  ]);
});

Deno.test("parseRoute() returns the group of a link, whatever characters its ID has", () => {
  for (const path of ["billing", "a/b #1", "100%", "%41", "größe?"]) {
    assert.deepEqual(parseRoute(formatGroupLink(path)), {
      view: "#groups",
      path,
    });
  }
  assert.equal(parseRoute("#groups/100%").path, "100%");
});

Deno.test("formatRecordsInRange() marks the count of a range with gaps as a bound", () => {
  const format = (nextOffset: string, mayHaveGaps: boolean) =>
    formatRecordsInRange({ lowestOffset: "2", nextOffset }, { mayHaveGaps });
  assert.deepEqual(
    [format("25", false), format("25", true), format("2", true)],
    ["23", "≤ 23", "0"],
  );
});
