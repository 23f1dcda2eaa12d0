/**
 * Generates the reference of metrics. Metrics have no registry, so the
 * page is built from the scrape of a temporary agent.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { LOG_MESSAGES } from "../../net/telemetry/log_messages.ts";
import { renderTable } from "./markdown_table.ts";

const MAIN = join(import.meta.dirname ?? ".", "../../cli/main.ts");

const PAGE_HEADER = `# Metrics

Every agent serves these metrics at \`/metrics\`. The labels are those of a new
node; [Monitoring](../observability.md#metrics) has the labels of the series that
appear later.
`;

/** Returns the page, in Markdown, for a scrape in the Prometheus text format. */
export function generateMetricsPage(scrape: string): string {
  const families = scrape
    .matchAll(/^# HELP (\S+) (.*)\n# TYPE \S+ (\w+)\n((?:\w.*\n)*)/gm);
  const rows = [...families].map(
    ([, name, help = "", type = "", series = ""]) => {
      const labels = new Set(series.match(/(?<=[{,])\w+(?==")/g));
      labels.delete("le");
      return [`\`${name}\``, type, [...labels].join(", "), help];
    },
  );
  const header = ["metric", "type", "labels", "meaning"];
  return `${PAGE_HEADER}\n${renderTable([header, ...rows])}`;
}

/** Starts an empty agent on loopback, and returns its metrics. */
export async function scrapeNewAgent(): Promise<string> {
  const directory = await Deno.makeTempDir({ prefix: "proglog_docs_" });
  // The user's settings could make the agent join a real cluster.
  const env = Object.entries(Deno.env.toObject())
    .filter(([name]) => !name.startsWith("PROGLOG_"));
  const agent = spawn(Deno.execPath(), [
    ...["run", "-A", "--quiet", MAIN, "agent", "--insecure"],
    ...["--data-dir", join(directory, "data"), "--log-format", "json"],
    ...["--bind-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"],
    ...["--rpc-port", "0"],
  ], {
    env: {
      ...Object.fromEntries(env),
      PROGLOG_CONFIG_DIR: directory,
      PROGLOG_RUNTIME_DIR: directory,
    },
    stdio: ["ignore", "ignore", "pipe"],
  });
  const closed = once(agent, "close");
  try {
    const address = await readHttpAddress(createInterface(agent.stderr));
    return await (await fetch(`http://${address}/metrics`)).text();
  } finally {
    agent.stderr.resume();
    agent.kill();
    await closed;
    await Deno.remove(directory, { recursive: true });
  }
}

/** Reads an agent's log until it has started, and returns its HTTP address. */
async function readHttpAddress(lines: AsyncIterable<string>): Promise<string> {
  let log = "";
  for await (const line of lines) {
    log += `${line}\n`;
    const address = /"http_addr":"(.+?)"/.exec(log)?.[1];
    if (address && log.includes(`"${LOG_MESSAGES.started}"`)) return address;
  }
  throw new Error(`Cannot list the metrics: the agent exited\n${log}`);
}
