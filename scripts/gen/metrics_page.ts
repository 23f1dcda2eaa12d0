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

Every agent serves these metrics at \`/metrics\`, and their names are stable across
releases. Call metrics use the names of go-grpc-middleware, and a request to an
HTTP stream counts as the corresponding gRPC method.

## Series that appear later

The series of these families appear on first use, and only the leader reports
the first four:

| metrics | describe | labels |
| - | - | - |
| \`proglog_peer_*\` | followers | \`group\`, \`peer\` |
| \`proglog_consumer_*\` | cursors | \`log\`, \`cursor\` |
| \`proglog_group_*\` | consumer groups | \`consumer_group\`, \`topic\` |
| \`proglog_queue_*\` | work queues | \`log\`, \`queue\` |
| \`proglog_kafka_*\` | Kafka requests | \`api\`, and \`code\` for failures |
| \`proglog_certificate_*\` | the expiry of certificates | \`use\` |
| \`proglog_credential_*\` | expiring client credentials | \`subject\`, \`kind\`, \`urgent\` |
| \`proglog_archive_*\` | the archive | \`operation\` or \`problem\` |
| \`proglog_table_*\`, \`proglog_limit_*\` | quotas and rate limits | \`subject\`, and \`table\` and \`port\` for tables |

If a group has committed no offset in a partition of one of its topics, all
records of that partition count as unread. \`proglog_group_uncommitted_records\` is
that part of the lag.

Clients create logs, cursors and groups, so their series are limited. The worst
cases are those that lag most, are closest to losing records, or have lost most.
Every queue has series.

| series of | limit | the others |
| - | - | - |
| logs | the 100 oldest, and the 100 largest of the rest | \`proglog_logs_omitted\`; their size is under \`_other\` |
| traffic of logs | the first 100 with traffic | summed under \`_other\` |
| cursors | the 200 worst each of readers, queues and consumer groups | \`proglog_consumer_omitted_cursors\` |
| consumer groups | the 1,000 worst pairs of a group and a topic | \`proglog_group_omitted_pairs\` |

A scrape never waits for the disk or the archive. Ages can therefore be missing
at first or while records are damaged, and are estimates for packed records.
\`ProglogLagUnknown\` fires if ages are missing for 15 minutes. With more than
2,000 cursors, or if a measurement takes over a second, the lag is that of the
last complete measurement.

## All metrics

The labels are those of a new node.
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
