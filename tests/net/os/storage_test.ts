// Tests reading the size of a file system.

import assert from "node:assert/strict";
import { storageIfKnown } from "../../../net/os/storage.ts";

Deno.test("tryGetStorage() returns undefined for a missing directory", () => {
  const here = storageIfKnown(import.meta.dirname ?? "");
  assert.ok(here !== undefined && here.totalBytes >= here.freeBytes);
  assert.equal(storageIfKnown("/nowhere/at/all"), undefined);
});
