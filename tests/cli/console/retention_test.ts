import assert from "node:assert/strict";
import { parseRetention } from "../../../cli/console/ui/retention.ts";

Deno.test("parseRetention() reads the units of the command line", () => {
  const read = (size: string, age: string) =>
    parseRetention({ size, age })?.settings;
  assert.deepEqual(read("10G", "2w"), {
    retentionBytes: 1e10,
    retentionMs: 1_209_600_000,
  });
  assert.deepEqual(read(" 1 GiB ", "1h30m"), {
    retentionBytes: 2 ** 30,
    retentionMs: 5_400_000,
  });
  assert.deepEqual(read("none", ""), { retentionBytes: 0 });
  // Six months would become six minutes.
  assert.equal(read("", "6M"), undefined);
});
