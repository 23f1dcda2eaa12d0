// Tests that small-file operations survive a simulated power loss, and keep the
// owner of a file.

import assert from "node:assert/strict";
import { writeAtomically } from "../../net/os/files.ts";
import {
  buildFaultyMachine,
  FaultyMachine,
} from "../campaign/faulty_machine.ts";
import { gcc } from "../interop/programs.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { ROOT_USER, testWith } from "../support/requirements.ts";

const MODULE = new URL("../../net/os/files.ts", import.meta.url).href;
const directory = Deno.makeTempDirSync({ prefix: "proglog-files-" });
const library = buildFaultyMachine(directory);

addEventListener("unload", () => {
  Deno.removeSync(directory, { recursive: true });
});

testWith(
  gcc(),
  "writeAtomically() and removeFile() survive a power loss",
  () => {
    for (let seed = 1; seed <= 5; seed++) {
      const machine = new FaultyMachine({
        library: library ?? "",
        directory: `${directory}/machine-${seed}`,
        root: `${directory}/disk-${seed}`,
      });
      const at = (name: string) => `${machine.root}/${name}`;
      const file = (name: string, text: string) =>
        JSON.stringify({ path: at(name), text, mode: 0o600 });
      const { stderr } = new Deno.Command(Deno.execPath(), {
        args: [
          "eval",
          "--no-check",
          `import { removeFile, writeAtomically } from ${
            JSON.stringify(MODULE)
          };
          writeAtomically(${file("key", "old")}, ${file("next", "new")});
          writeAtomically(${file("key", "new")}, ${file("cert", "new")});
          removeFile(${JSON.stringify(at("next"))});`,
        ],
        env: machine.env,
      }).outputSync();
      assert.equal(new TextDecoder().decode(stderr), "");
      machine.losePower(new SeededRandom(seed));
      assert.equal(Deno.readTextFileSync(at("key")), "new");
      assert.equal(Deno.readTextFileSync(at("cert")), "new");
      const names = [...Deno.readDirSync(machine.root)].map(({ name }) => name);
      assert.deepEqual(names.sort(), ["cert", "key"]);
    }
  },
);

testWith(
  ROOT_USER,
  "writeAtomically() keeps the owner of an existing file",
  () => {
    const path = `${directory}/tokens`;
    writeAtomically({ path, text: "old", mode: 0o600 });
    Deno.chownSync(path, 4242, 4243);
    writeAtomically({ path, text: "new", mode: 0o600 });
    const { uid, gid } = Deno.statSync(path);
    assert.deepEqual([uid, gid], [4242, 4243]);
  },
);
