/**
 * Validates monitoring with Prometheus's own tools: the metrics format, the
 * alert rules, and that every dashboard panel has data.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import dashboard from "../../deploy/grafana/proglog.json" with { type: "json" };
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  type RunningAgent,
  withAgent,
} from "../support/agent_in_process.ts";
import { Cluster } from "../e2e/support/cluster.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import { OFFSET_COMMIT } from "../../net/protocol/kafka/messages/offsets.ts";
import { testWith } from "../support/requirements.ts";
import { prometheus, promtool } from "./programs.ts";
import { freePort } from "../support/free_port.ts";

const HTTP = { host: "127.0.0.1", port: 0, ifPortInUse: "fail" } as const;
const RULES = join(import.meta.dirname ?? ".", "../../deploy/prometheus");

async function withLoadedAgent(
  test: (running: RunningAgent, directory: string) => Promise<void>,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_prometheus_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(
      { ...options, httpAddress: HTTP },
      (running) => test(running, directory),
    );
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

async function runPromtool(args: string[], input = "") {
  const child = new Deno.Command("promtool", {
    args,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const writer = child.stdin.getWriter();
  await writer.write(new TextEncoder().encode(input));
  await writer.close();
  const { code, stdout, stderr } = await child.output();
  const text = new TextDecoder();
  return { code, text: text.decode(stdout) + text.decode(stderr) };
}

testWith(
  promtool(),
  "the metrics pass promtool check metrics",
  async () => {
    await withLoadedAgent(async ({ agent }) => {
      const url = `http://127.0.0.1:${agent.httpPort}/metrics`;
      const text = await fetch(url).then((response) => response.text());
      const result = await runPromtool(["check", "metrics"], text);
      assert.deepEqual(result, { code: 0, text: "" });
    });
  },
);

testWith(
  promtool(),
  "the alert rules are valid, and each has a passing test",
  async () => {
    const rules = await runPromtool([
      "check",
      "rules",
      `${RULES}/alerts.yaml`,
    ]);
    assert.equal(rules.code, 0, rules.text);
    const tests = await runPromtool([
      "test",
      "rules",
      `${RULES}/alerts_test.yaml`,
    ]);
    assert.equal(tests.code, 0, tests.text);
    const config = `${RULES}/prometheus.yaml`;
    const checked = await runPromtool(["check", "config", config]);
    assert.equal(checked.code, 0, checked.text);
    const read = (name: string) => Deno.readTextFileSync(`${RULES}/${name}`);
    const tested = read("alerts_test.yaml");
    for (const [, name] of read("alerts.yaml").matchAll(/- alert: (\w+)/g)) {
      assert.ok(tested.includes(`alertname: ${name}`), `${name} has no test`);
    }
  },
);

testWith(
  prometheus(),
  "every dashboard panel has data when Prometheus scrapes three agents",
  async () => {
    await Workspace.use(async (workspace) => {
      const names = ["node-1", "node-2", "node-3"];
      const ports = new Map<string, number>();
      const kafkaPorts = new Map<string, number>();
      for (const name of names) {
        ports.set(name, await freePort());
        kafkaPorts.set(name, await freePort());
      }
      const cluster = await Cluster.start(workspace, {
        args: (
          name,
        ) => [
          "--http-addr",
          `127.0.0.1:${ports.get(name)}`,
          "--kafka-addr",
          `127.0.0.1:${kafkaPorts.get(name)}`,
          // On a busy machine, an election would fail a write of the test.
          "--election-timeout",
          "3s",
        ],
      });
      const scraper = await startPrometheus(workspace, [...ports.values()]);
      try {
        await checkPanels(cluster, scraper.port, [...kafkaPorts.values()]);
      } finally {
        scraper.child.kill("SIGKILL");
        await scraper.child.status;
      }
    });
  },
);

async function startPrometheus(
  workspace: Workspace,
  ports: readonly number[],
) {
  const port = await freePort();
  const config = workspace.path("prometheus.yaml");
  const targets = ports.map((item) => `127.0.0.1:${item}`);
  await Deno.writeTextFile(
    config,
    JSON.stringify({
      // The timeout cannot exceed the interval, and must suit a busy machine.
      global: { scrape_interval: "3s", scrape_timeout: "3s" },
      scrape_configs: [{ job_name: "proglog", static_configs: [{ targets }] }],
    }),
  );
  const child = new Deno.Command("prometheus", {
    args: [
      `--config.file=${config}`,
      `--storage.tsdb.path=${workspace.path("tsdb")}`,
      `--web.listen-address=127.0.0.1:${port}`,
    ],
    stdout: "null",
    stderr: "null",
  }).spawn();
  return { child, port };
}

/**
 * Generates writes, reads, cursor lag, Kafka requests and rejected calls until every panel has
 * data.
 */
async function checkPanels(
  cluster: Cluster,
  port: number,
  kafkaPorts: readonly number[],
): Promise<void> {
  const clientAs = (name: string) =>
    createClient({
      addrs: cluster.addresses.filter((arg) => arg !== "--addr"),
      tls: certificateFiles(cluster.workspace.path("config"), name),
    });
  await using root = clientAs("root-client");
  await using nobody = clientAs("nobody-client");
  await root.logs.create("orders", { retentionMs: 3_600_000 });
  const produce = (client: ProglogClient) =>
    client.produce([{ value: new Uint8Array(100) }], { log: "orders" });
  await produce(root);
  await root.cursors.put({ cursor: "mail", log: "orders", offset: 0 });
  let empty: readonly string[] = [];
  const allPanelsHaveData = async () => {
    await produce(root);
    await assert.rejects(produce(nobody), { code: "permission_denied" });
    const all = { log: "orders", start: "earliest" } as const;
    for await (const _ of root.consume(all));
    for (const kafkaPort of kafkaPorts) await commitOffset(cluster, kafkaPort);
    empty = await emptyPanels(port);
    return empty.length === 0;
  };
  await until("every panel has data", allPanelsHaveData, 60_000)
    .catch(async (error) => {
      const scrapes = JSON.stringify(await query(port, "up[1m]"));
      assert.fail(`${error}: ${empty.join(", ")}. Scrapes: ${scrapes}`);
    });
}

/** Commits an offset of a consumer group. On a follower, the request fails. */
async function commitOffset({ workspace }: Cluster, port: number) {
  const files = certificateFiles(workspace.path("config"), "root-client");
  const [ca, cert, key] = [files.caFile, files.certFile, files.keyFile]
    .map((path) => Deno.readTextFileSync(path));
  await using kafka = await KafkaClient.connect(port, {
    tls: { ca, cert, key },
  });
  await kafka.request(OFFSET_COMMIT, 8, {
    groupId: "billing",
    topics: [{ name: "orders", partitions: [{ committedOffset: 0 }] }],
  });
}

/** Returns the title and query of each panel that has no data. */
async function emptyPanels(port: number): Promise<string[]> {
  const targets = dashboard.panels.flatMap(({ title, targets }) =>
    targets.map(({ expr }) => ({ title, expr }))
  );
  const found = await Promise.all(targets.map(({ expr }) =>
    query(
      port,
      expr.replaceAll("$job", "proglog").replaceAll("$instance", ".*")
        .replaceAll("$__rate_interval", "1m"),
    )
  ));
  return targets.filter((_, n) => found[n]?.length === 0)
    .map(({ title, expr }) => `${title} (${expr})`);
}

async function query(port: number, text: string): Promise<unknown[]> {
  const url = `http://127.0.0.1:${port}/api/v1/query?query=${
    encodeURIComponent(text)
  }`;
  try {
    const response = await fetch(url).then((item) => item.json());
    assert.equal(response.status, "success", `${text}: ${response.error}`);
    return response.data.result;
  } catch (error) {
    if (error instanceof TypeError) return []; // Not listening yet.
    if (error instanceof SyntaxError) return []; // Still starting up.
    throw error;
  }
}
