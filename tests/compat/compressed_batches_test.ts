/** Tests that releases before 0.6.0 refuse compressed batches, and see no damage in them. */
import assert from "node:assert/strict";
import { basename, join } from "node:path";
import { byteWindow } from "../../core/bytes/bytes.ts";
import {
  compressValues,
  paddedValues,
} from "../core/log/support/compressed_entries.ts";
import {
  createNextEntry,
  encodeSingleEntry,
  newLog,
} from "../core/log/support/log_fixture.ts";
import { type Released, testWithRelease } from "./support/released_program.ts";

// Version 0.1.0 does not recognize any newer format.
for (const version of ["0.2.0", "0.5.0"] as const) {
  testWithRelease(
    version,
    `a release refuses a log that ends with an unsynced compressed batch (${version})`,
    checkRefusal,
  );
}

async function checkRefusal(released: Released): Promise<void> {
  const { disk, log } = await newLog();
  const values = paddedValues(3);
  const entry = createNextEntry(log, values, compressValues(values));
  log.append(entry);
  // Archives and Raft messages hold entries without a segment header.
  const { checkEntry } = await import(
    join(released.sources, "core/log/entry.ts")
  );
  const bytes = encodeSingleEntry(entry);
  assert.ok(checkEntry(byteWindow(bytes), 0, bytes.length).ok);
  const paths = disk.paths().filter((path) => path.endsWith(".segment"));
  const directory = await Deno.makeTempDir({ prefix: "proglog_compat_" });
  const toCopy = (path: string) => join(directory, basename(path));
  try {
    for (const path of paths) {
      await Deno.writeFile(toCopy(path), disk.contentOf(path));
    }
    const old = await import(
      join(released.sources, "examples/embedded_log.ts")
    );
    await assert.rejects(
      old.appendAndRead(directory, ["new"]),
      /a newer proglog wrote it \(format 5\)/,
    );
    for (const path of paths) {
      assert.deepEqual(
        await Deno.readFile(toCopy(path)),
        disk.contentOf(path),
      );
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
