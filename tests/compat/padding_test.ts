/** Tests that released versions open a log that was killed while padded. */
import assert from "node:assert/strict";
import { join } from "node:path";
import {
  appendNumberedEntries,
  openLog,
} from "../core/log/support/log_fixture.ts";
import { MemoryDisk } from "../support/memory_disk.ts";
import { testWithEachRelease } from "./support/released_program.ts";

testWithEachRelease(
  "a release opens a padded log that was not closed",
  async (released) => {
    const disk = new MemoryDisk();
    disk.allowsPadding = true;
    const { log } = await openLog(disk, { segmentBytesMax: 3_000 });
    const values = Array.from({ length: 50 }, (_, i) => `v${i + 1}`);
    for (const _ of values) {
      appendNumberedEntries(log, 1);
      await log.sync();
    }
    const paths = disk.paths().filter((path) => path.endsWith(".segment"));
    assert.equal(paths.length, 2);
    assert.equal(disk.contentOf(paths[1]!).length, 3_000);
    const directory = await Deno.makeTempDir({ prefix: "proglog_compat_" });
    try {
      for (const path of paths) {
        const name = path.slice(path.lastIndexOf("/") + 1);
        await Deno.writeFile(join(directory, name), disk.contentOf(path));
      }
      const old = await import(
        join(released.sources, "examples/embedded_log.ts")
      );
      const found = await old.appendAndRead(directory, ["new"]);
      assert.deepEqual(found, [...values, "new"]);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);
