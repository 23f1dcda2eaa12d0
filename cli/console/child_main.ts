/** The child process in which `proglog agent --console-addr` serves the console. */
import { writeFileSync } from "node:fs";
import { onSignal } from "../../net/os/process.ts";
import { getSystemCode } from "../../net/os/system_error.ts";
import { standardInput } from "../../net/os/terminal.ts";
import {
  type ConsoleChildSettings,
  LISTENING_PREFIX,
} from "../shared/console_child.ts";
import { describeFailure, EXIT, printError } from "../terminal/output.ts";
import { startConsole } from "./console.ts";

/** Serves the console until stdin ends, and returns the exit code. */
export async function runConsoleChild(): Promise<number> {
  // A terminal sends these to the agent too, which then stops this process.
  onSignal(["SIGINT", "SIGHUP"], () => undefined);
  raiseOomScore();
  try {
    let line = "";
    const decoder = new TextDecoder();
    for await (const chunk of standardInput()) {
      line += decoder.decode(chunk, { stream: true });
      if (line.endsWith("\n")) await serve(JSON.parse(line));
    }
    return EXIT.ok;
  } catch (error) {
    const { text, exitCode } = describeFailure(error);
    printError(text);
    return exitCode;
  }
}

async function serve(
  { address, hosts, connection, registry }: ConsoleChildSettings,
): Promise<void> {
  const { url } = await startConsole({
    ...address,
    visitors: { kind: "anonymous", hosts },
    connection,
    isReadOnly: false,
    registry,
  });
  printError(`${LISTENING_PREFIX}${new URL(url).port || 80}`);
}

/** Asks Linux to kill this process, and not the agent, if their memory runs out. */
function raiseOomScore(): void {
  try {
    writeFileSync("/proc/self/oom_score_adj", "1000");
  } catch (error) {
    // Other systems lack the file, and the console works without it.
    if (getSystemCode(error) === "") throw error;
  }
}
