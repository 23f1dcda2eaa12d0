/** Tests that released versions read a log whose index files hold entry summaries. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { appendEntries, newLog } from "../core/log/support/log_fixture.ts";
import { locateSummaries } from "../support/index_summaries.ts";
import { testWithEachRelease } from "./support/released_program.ts";

testWithEachRelease(
  "a release reads a log whose index files hold entry summaries",
  async (released) => {
    const { disk, log } = await newLog({ segmentBytesMax: 30_000 });
    const values = Array.from({ length: 300 }, (_, n) => `${n}`.padEnd(100));
    appendEntries(log, values.map((value) => [value]));
    await log.close();
    const indexPath = disk.paths().find((path) => path.endsWith(".index"));
    const index = disk.contentOf(indexPath);
    const { from, to } = locateSummaries(index);
    assert.ok(to - from > 500);
    const directory = await Deno.makeTempDir({ prefix: "proglog_compat_" });
    const relocate = (path) => join(directory, path.split("/").at(-1));
    try {
      for (const path of disk.paths()) {
        await Deno.writeFile(relocate(path), disk.contentOf(path));
      }
      const old = await import(
        join(released.sources, "examples/embedded_log.ts")
      );
      const found = await old.appendAndRead(directory, ["new"]);
      assert.deepEqual(found, [...values, "new"]);
      // Release 0.1.0 has an older index format, and rebuilds the file.
      if (released.version !== "0.1.0") {
        assert.deepEqual(await Deno.readFile(relocate(indexPath)), index);
      }
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);
