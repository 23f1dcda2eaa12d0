/** Runs a distributed Kafka Connect worker, and calls its REST API. */
import assert from "node:assert/strict";
import { delimiter, join } from "node:path";
import { until, type Workspace } from "../../e2e/support/process.ts";
import { JavaProgram } from "../jvm/java_program.ts";
import { type Jars, javaArguments, kafkaJars } from "../jvm/maven.ts";
import type { ClientSettings } from "../kafka/cluster.ts";
import { LineProcess } from "../kafka/load.ts";
import { freePort } from "../../support/free_port.ts";

const MAIN_CLASS = "org.apache.kafka.connect.cli.ConnectDistributed";
const CONVERTER = "org.apache.kafka.connect.storage.StringConverter";
const HANG_TIMEOUT_MS = 180_000;

/** A worker with exactly-once sources. Disposing of it kills the process. */
export class ConnectWorker implements AsyncDisposable {
  /** The values that the connector PrintSink has received, with any repetitions. */
  readonly delivered: string[] = [];
  readonly #url: string;
  readonly #commandLine: readonly string[];
  #process: LineProcess | undefined;

  /** Writes the configuration of a worker, without starting it. */
  static async prepare(
    workspace: Workspace,
    settings: ClientSettings,
    plugins: readonly Jars[] = [],
  ): Promise<ConnectWorker> {
    const url = `http://127.0.0.1:${await freePort()}`;
    const directory = await Deno.makeTempDir({ dir: workspace.directory });
    const pluginPath = join(directory, "plugins");
    await Deno.mkdir(pluginPath);
    for (const [index, { directory }] of plugins.entries()) {
      await Deno.symlink(directory, join(pluginPath, `${index}`));
    }
    const client = Object.entries(settings);
    const lines = [
      ...["", "producer.", "consumer.", "admin."].flatMap((prefix) =>
        client.map(([key, value]) => `${prefix}${key}=${value}`)
      ),
      ...["config", "offset", "status"].flatMap((store) => [
        `${store}.storage.topic=connect-${store}`,
        `${store}.storage.replication.factor=-1`,
      ]),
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
    const file = join(directory, "worker.properties");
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
        if (event === "delivered") this.delivered.push(value);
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

  /** Stops the process gracefully, so that its sinks commit their offsets. */
  async stop(): Promise<void> {
    await this.#process?.kill("SIGTERM");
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
