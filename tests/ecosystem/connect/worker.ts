/** Runs a distributed Kafka Connect worker, and calls its REST API. */
import assert from "node:assert/strict";
import { delimiter, join } from "node:path";
import { until } from "../../e2e/support/process.ts";
import { JavaProgram } from "../../interop/jvm/java_program.ts";
import {
  type Jars,
  javaArguments,
  kafkaJars,
} from "../../interop/jvm/maven.ts";
import type { KafkaCluster } from "../../interop/kafka/cluster.ts";
import { LineProcess } from "../../interop/kafka/load.ts";
import { freePort } from "../../support/free_port.ts";

const MAIN_CLASS = "org.apache.kafka.connect.cli.ConnectDistributed";
const CONVERTER = "org.apache.kafka.connect.storage.StringConverter";
const HANG_TIMEOUT_MS = 180_000;

/** A worker with exactly-once sources. Disposing of it kills the process. */
export class ConnectWorker implements AsyncDisposable {
  /** The values that the connector PrintSink has received at least once. */
  readonly delivered = new Set<string>();
  readonly #url: string;
  readonly #commandLine: readonly string[];
  #process: LineProcess | undefined;

  /** Writes the configuration of a worker, without starting it. */
  static async prepare(
    cluster: KafkaCluster,
    plugins: readonly Jars[],
  ): Promise<ConnectWorker> {
    const { workspace } = cluster.nodes;
    const url = `http://127.0.0.1:${await freePort()}`;
    const pluginPath = workspace.path("plugins");
    await Deno.mkdir(pluginPath);
    for (const [index, { directory }] of plugins.entries()) {
      await Deno.symlink(directory, join(pluginPath, `${index}`));
    }
    const client = Object.entries(cluster.withKeystore());
    const lines = [
      ...["", "producer.", "consumer.", "admin."].flatMap((prefix) =>
        client.map(([key, value]) => `${prefix}${key}=${value}`)
      ),
      ...["config", "offset", "status"].map((store) =>
        `${store}.storage.topic=connect-${store}`
      ),
      "group.id=connect",
      `listeners=${url}`,
      "exactly.once.source.support=enabled",
      "consumer.isolation.level=read_committed",
      // A restarted worker waits for the session of its predecessor to expire.
      "consumer.session.timeout.ms=10000",
      "scheduled.rebalance.max.delay.ms=0",
      "offset.flush.interval.ms=1000",
      "plugin.discovery=service_load",
      `plugin.path=${pluginPath}`,
      `key.converter=${CONVERTER}`,
      `value.converter=${CONVERTER}`,
    ];
    const file = workspace.path("worker.properties");
    await Deno.writeTextFile(file, lines.join("\n"));
    const sink = await JavaProgram.compile(
      kafkaJars(),
      new URL("PrintSink.java", import.meta.url),
    );
    // This directory holds the service manifest of the sink.
    const classPath = sink.classPath + delimiter + import.meta.dirname;
    return new ConnectWorker(url, [
      "java",
      ...javaArguments(classPath),
      MAIN_CLASS,
      file,
    ]);
  }

  private constructor(url: string, commandLine: readonly string[]) {
    this.#url = url;
    this.#commandLine = commandLine;
  }

  /** Starts the process, and waits until it is healthy. */
  async start(): Promise<void> {
    const process = new LineProcess(
      "Connect",
      this.#commandLine,
      ([event, value]) => {
        if (event === "delivered") this.delivered.add(value);
      },
    );
    this.#process = process;
    await until("the worker is healthy", async () => {
      process.assertHealthy();
      // The connection is refused until the worker listens.
      const response = await fetch(`${this.#url}/health`).catch(() =>
        undefined
      );
      await response?.body?.cancel();
      return response?.ok === true;
    }, HANG_TIMEOUT_MS);
  }

  /** Creates a connector. */
  async createConnector(
    name: string,
    config: Record<string, string>,
  ): Promise<void> {
    await this.#request("/connectors", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ name, config }),
    });
  }

  /** Waits for a condition. Throws if a connector or a task fails meanwhile. */
  waitUntil(
    what: string,
    condition: () => boolean | Promise<boolean>,
  ): Promise<void> {
    return until(what, async () => {
      this.#process!.assertHealthy();
      const statuses = await this.#request("/connectors?expand=status");
      assert.ok(!statuses.includes('"FAILED"'), statuses);
      return await condition();
    }, HANG_TIMEOUT_MS);
  }

  /** Sends SIGKILL to the process. */
  async kill(): Promise<void> {
    await this.#process?.kill();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.kill();
  }

  async #request(path: string, init?: RequestInit): Promise<string> {
    const response = await fetch(this.#url + path, init);
    const body = await response.text();
    assert.ok(response.ok, `${path}: ${body}`);
    return body;
  }
}
