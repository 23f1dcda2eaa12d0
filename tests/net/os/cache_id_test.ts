/** Tests the ID of the page cache on real files. */
import assert from "node:assert/strict";
import { readCacheId } from "../../../net/os/cache_id.ts";

Deno.test("readCacheId() survives a write but not a copy on Linux, and is undefined elsewhere", () => {
  const directory = Deno.makeTempDirSync();
  try {
    const [path, copy] = [`${directory}/state`, `${directory}/copy`];
    Deno.writeTextFileSync(path, "a");
    const id = readCacheId(path);
    assert.equal(id !== undefined, Deno.build.os === "linux");
    Deno.writeTextFileSync(path, "b");
    assert.equal(readCacheId(path), id);
    Deno.copyFileSync(path, copy);
    assert.equal(readCacheId(copy) === id, id === undefined);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
