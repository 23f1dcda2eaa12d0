// deno-lint-ignore-file no-console
/** Runs the failover demo, tests/e2e/demo.ts, with the CLI from source. */
import { join } from "node:path";
import { quoteForShell } from "../cli/text/command_line.ts";

const ROOT = join(import.meta.dirname ?? ".", "..");
const RUN_ARGS = ["run", "-A", "--quiet", "--config", join(ROOT, "deno.json")];

console.log("Three agents will run on this machine, in a temporary directory.");
const directory = await Deno.makeTempDir({ prefix: "proglog-demo-" });
try {
  const launcherPath = join(directory, "proglog");
  const words = [Deno.execPath(), ...RUN_ARGS, join(ROOT, "cli/main.ts")];
  const script = `#!/bin/sh\nexec ${words.map(quoteForShell).join(" ")} "$@"\n`;
  await Deno.writeTextFile(launcherPath, script, { mode: 0o700 });
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: [...RUN_ARGS, join(ROOT, "tests/e2e/demo.ts")],
    env: { PROGLOG_BIN: launcherPath },
  }).spawn().status;
  Deno.exitCode = code;
} finally {
  await Deno.remove(directory, { recursive: true });
}
