// Tests reading the size of a file system.

import assert from "node:assert/strict";
import { tryGetStorage } from "../../../net/os/storage.ts";

Deno.test("tryGetStorage() returns undefined for a missing directory", () => {
  const here = tryGetStorage(import.meta.dirname ?? "");
  assert.ok(here !== undefined && here.totalBytes >= here.freeBytes);
  assert.equal(tryGetStorage("/nowhere/at/all"), undefined);
});
