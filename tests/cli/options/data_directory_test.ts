// Tests of the choice between the current and the legacy default data
// directory.

import assert from "node:assert/strict";
import { findData } from "../../../cli/options/data_directory.ts";

const FORMER = ".proglog/data";
const PRESENT = ".local/state/proglog";

/**
 * Calls findData() for a home directory that has data in the given
 * subdirectories.
 */
function foundIn(...places: string[]) {
  const home = Deno.makeTempDirSync({ prefix: "proglog-home-" });
  try {
    for (const place of places) {
      Deno.mkdirSync(`${home}/${place}/groups`, { recursive: true });
    }
    const found = findData((name) => name === "HOME" ? home : undefined);
    return {
      place: found.directory.slice(home.length + 1),
      remark: found.remarks.join(),
    };
  } finally {
    Deno.removeSync(home, { recursive: true });
  }
}

Deno.test("findData() returns the default without a warning if there is no legacy data", () => {
  for (const places of [[], [PRESENT]]) {
    assert.deepEqual(foundIn(...places), { place: PRESENT, remark: "" });
  }
});

Deno.test("findData() returns the legacy directory with a warning if only it has data", () => {
  const { place, remark } = foundIn(FORMER);
  assert.equal(place, FORMER);
  assert.match(remark, /move it to .*\/\.local\/state\/proglog .*--data-dir/);
});

Deno.test("findData() prefers the current default, with a warning, if both directories have data", () => {
  const { place, remark } = foundIn(FORMER, PRESENT);
  assert.equal(place, PRESENT);
  assert.match(remark, /^ignoring the data .*\.proglog\/data, because/);
});
