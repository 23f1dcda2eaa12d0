import assert from "node:assert/strict";
import { findData } from "../../../cli/options/data_directory.ts";

const FORMER = ".proglog/data";
const PRESENT = ".local/state/proglog";

/** What is found in a home with data in these directories. */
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

Deno.test("findData() takes the default, and says nothing, where no earlier version has run", () => {
  for (const places of [[], [PRESENT]]) {
    assert.deepEqual(foundIn(...places), { place: PRESENT, remark: "" });
  }
});

Deno.test("findData() goes on with data at the default of earlier versions, and says where", () => {
  const { place, remark } = foundIn(FORMER);
  assert.equal(place, FORMER);
  assert.match(remark, /move it to .*\/\.local\/state\/proglog .*--data-dir/);
});

Deno.test("findData() prefers the default of today where both have data, and says so", () => {
  const { place, remark } = foundIn(FORMER, PRESENT);
  assert.equal(place, PRESENT);
  assert.match(remark, /^ignoring the data .*\.proglog\/data, because/);
});
