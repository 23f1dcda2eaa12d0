/** Defines `proglog console`, which serves a web UI for the cluster. */
import type { AnyCommand } from "../options/commander.ts";
import { startConsole } from "./console.ts";
import { onSignal } from "../../net/os/process.ts";
import { findProblems } from "../commands/monitor/cluster_findings.ts";
import { takeClusterSnapshot } from "../shared/cluster_snapshot.ts";
import { explainAsJson } from "../commands/monitor/explain.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../options/options.ts";
import { printLine } from "../terminal/output.ts";
import { parseWholeNumber } from "../text/units.ts";

/**
 * Returns the `console` command. It serves until it receives SIGINT or SIGTERM.
 */
export function consoleCommand(): AnyCommand {
  const command = defineCommand("console", {
    summary: "browse the cluster and its records",
    examples: [
      "proglog console",
      "proglog console --addr 10.0.0.7:8400",
      "proglog console --listen 0.0.0.0 --port 8500 --read-only",
    ],
  });
  return addClientOptions(command)
    .addOption(
      valueOption(
        "--port <port>",
        "port to serve the console on",
        (text) => parseWholeNumber(text, { min: 0, max: 65_535 }),
      )
        .default(0, "any free port"),
    )
    .option(
      "--listen <addr>",
      "address to listen on; a non-loopback address requires --read-only",
      "127.0.0.1",
    )
    .option(
      "--read-only",
      "reject all changes; the link can then be used more than once",
      false,
    )
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const { addrs, tls, timeoutMs, clusterId } = options;
      const { listen: host, port, readOnly: isReadOnly } = cmd.opts();
      const server = await startConsole({
        connect: { addrs, tls, ...options.bearer, timeoutMs, clusterId },
        host,
        port,
        isReadOnly,
        explain: (clusterId) => explainAsJson({ ...options, clusterId }),
        check: (clusterId) => checkAsJson({ ...options, clusterId }),
      });
      printLine(`Open ${server.url}`);
      await new Promise<void>((resolve) => {
        onSignal(["SIGINT", "SIGTERM"], () => resolve());
      });
      await server.close();
    });
}

/** Returns the problems of the nodes that `proglog status` reports, as JSON. */
async function checkAsJson(options: ClientOptions): Promise<string> {
  const snapshot = await takeClusterSnapshot({ ...options, isQuiet: true });
  return JSON.stringify(findProblems(snapshot, Date.now()));
}
