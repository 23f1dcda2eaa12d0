// Tests reading the size of a file system.

import assert from "node:assert/strict";
import { tryGetStorageSpace } from "../../../net/os/storage.ts";

Deno.test("tryGetStorageSpace() returns undefined for a missing directory", () => {
  const here = tryGetStorageSpace(import.meta.dirname ?? "");
  assert.ok(here !== undefined && here.totalBytes >= here.freeBytes);
  assert.equal(tryGetStorageSpace("/nowhere/at/all"), undefined);
});
