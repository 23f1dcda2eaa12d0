/** Tests the log of an agent in a pseudo-terminal created by `script`. */
import assert from "node:assert/strict";
import { scriptProgram } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { freePort } from "../support/free_port.ts";
import { program, until, Workspace } from "./support/process.ts";

/** Runs an agent in a terminal until it is ready, presses Ctrl-C, and returns its output. */
async function runInTerminal(workspace: Workspace, flags: string) {
  const command = [
    "exec",
    ...program(),
    `agent --data-dir ${workspace.path("data")} --http-addr none ${flags}`,
    `--rpc-port ${await freePort()} --bind-addr 127.0.0.1:${await freePort()}`,
  ].join(" ");
  await using child = new Deno.Command("script", {
    args: ["-qec", command, "/dev/null"],
    env: {
      CONFIG_DIR: workspace.path("config"),
      PROGLOG_RUNTIME_DIR: workspace.path("run"),
    },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  let screen = "";
  const reading = (async () => {
    const texts = child.stdout.pipeThrough(new TextDecoderStream());
    for await (const text of texts) screen += text;
  })();
  await until("the agent is ready", () => / info +ready/.test(screen));
  const keys = child.stdin.getWriter();
  await keys.write(new TextEncoder().encode("\x03"));
  await reading;
  await keys.close();
  return screen;
}

testWith(
  scriptProgram(),
  "an agent on a terminal prints only the main events, unless --log-level is set",
  () =>
    Workspace.use(async (workspace) => {
      const brief = await runInTerminal(workspace, "");
      assert.deepEqual(
        brief.match(/(?<= info +)\w+/g),
        ["opened", "serving", "ready", "stopped"],
      );
      const full = await runInTerminal(workspace, "--log-level info");
      assert.match(full, / info +leader changed/);
    }),
);
