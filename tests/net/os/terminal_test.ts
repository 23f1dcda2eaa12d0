/** What a terminal says of itself, in one that `script` makes. */
import assert from "node:assert/strict";
import { scriptProgram } from "../../interop/programs.ts";
import { testWith } from "../../support/requirements.ts";

testWith(
  scriptProgram(),
  "terminalSize() is the usual one where a terminal has none",
  async () => {
    const module = new URL("../../../net/os/terminal.ts", import.meta.url).href;
    const code = `import { terminalSize } from "${module}";
    console.log(JSON.stringify(terminalSize()));`;
    const sizeAfter = async (stty: string) => {
      const run = `${Deno.execPath()} eval --quiet '${code}'`;
      const { stdout } = await new Deno.Command("script", {
        args: ["-qec", `stty ${stty}; ${run}`, "/dev/null"],
        stdin: "null",
      }).output();
      return JSON.parse(new TextDecoder().decode(stdout));
    };
    assert.deepEqual(await sizeAfter("cols 100 rows 30"), {
      columns: 100,
      rows: 30,
    });
    assert.deepEqual(await sizeAfter("cols 0 rows 0"), {
      columns: 80,
      rows: 24,
    });
  },
);
