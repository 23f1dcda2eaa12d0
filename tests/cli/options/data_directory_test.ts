// Tests of the choice between the current and the legacy default data
// directory.

import assert from "node:assert/strict";
import { chooseDataDirectory } from "../../../cli/options/data_directory.ts";

const LEGACY = ".proglog/data";
const CURRENT = ".local/state/proglog";

/**
 * Calls chooseDataDirectory() for a home directory that has data in the given
 * subdirectories.
 */
function chooseWithDataIn(...directories: string[]) {
  const home = Deno.makeTempDirSync({ prefix: "proglog-home-" });
  try {
    for (const directory of directories) {
      Deno.mkdirSync(`${home}/${directory}/groups`, { recursive: true });
    }
    const found = chooseDataDirectory((name) =>
      name === "HOME" ? home : undefined
    );
    return {
      directory: found.directory.slice(home.length + 1),
      warning: found.warnings.join(),
    };
  } finally {
    Deno.removeSync(home, { recursive: true });
  }
}

Deno.test("chooseDataDirectory() returns the default without a warning if there is no legacy data", () => {
  for (const directories of [[], [CURRENT]]) {
    assert.deepEqual(chooseWithDataIn(...directories), {
      directory: CURRENT,
      warning: "",
    });
  }
});

Deno.test("chooseDataDirectory() returns the legacy directory with a warning if only it has data", () => {
  const { directory, warning } = chooseWithDataIn(LEGACY);
  assert.equal(directory, LEGACY);
  assert.match(warning, /move it to .*\/\.local\/state\/proglog .*--data-dir/);
});

Deno.test("chooseDataDirectory() prefers the current default, with a warning, if both directories have data", () => {
  const { directory, warning } = chooseWithDataIn(
    LEGACY,
    CURRENT,
  );
  assert.equal(directory, CURRENT);
  assert.match(warning, /^ignoring the data .*\.proglog\/data, because/);
});
