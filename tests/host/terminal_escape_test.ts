/** Tests the output of records on a pseudo-terminal that script(1) creates. */
import assert from "node:assert/strict";
import { program } from "../e2e/support/process.ts";
import { scriptProgram } from "../interop/programs.ts";
import { agentOptions, withAgent } from "../support/agent_in_process.ts";
import { testWith } from "../support/requirements.ts";

const CONTROLS = ["\x1b]0;", "\x07", "\x9b"];
const TEXT = `marker${CONTROLS.join("")}`;

testWith(
  scriptProgram(),
  "records reach a terminal with control characters only with --raw",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_escape_" });
    const options = agentOptions(directory, { kind: "insecure" });
    const env = {
      CONFIG_DIR: directory,
      PROGLOG_INSECURE: "true",
      PROGLOG_ADDR: "",
    };
    const findControls = async (command: string) => {
      const { stdout } = await new Deno.Command("script", {
        args: ["-qec", `${program().join(" ")} ${command}`, "/dev/null"],
        env,
        stdin: "null",
      }).output();
      const screen = new TextDecoder().decode(stdout);
      assert.match(screen, /marker/, command);
      return CONTROLS.filter((control) => screen.includes(control));
    };
    try {
      await withAgent(options, async ({ address, client }) => {
        env.PROGLOG_ADDR = address;
        await client().logs.create("a", { compact: true });
        await client().produce([
          { key: TEXT, value: TEXT, headers: { [TEXT]: TEXT } },
          { key: "k", value: TEXT },
        ], { log: "a" });
        for (
          const command of [
            "consume --format '%k %h %v'",
            "consume --json",
            "get k --json",
          ]
        ) {
          assert.deepEqual(
            await findControls(`${command} --log a`),
            [],
            command,
          );
        }
        for (const flags of ["--raw", "--format %v | cat"]) {
          assert.deepEqual(
            await findControls(`consume --log a ${flags}`),
            CONTROLS,
          );
        }
      });
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);
