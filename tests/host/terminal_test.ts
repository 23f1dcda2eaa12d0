/** Tests the terminal size in a pseudo-terminal created by script(1). */
import assert from "node:assert/strict";
import { scriptProgram } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";

testWith(
  scriptProgram(),
  "terminalSize() falls back to 80 by 24 if the terminal reports no size",
  async () => {
    const module = new URL("../../net/os/terminal.ts", import.meta.url).href;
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
