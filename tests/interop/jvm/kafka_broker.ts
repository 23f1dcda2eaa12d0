/** Runs one broker of Apache Kafka on loopback. Tests must require `kafkaJars()`. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { until } from "../../e2e/support/process.ts";
import { freePort } from "../../support/free_port.ts";
import { javaArguments, kafkaJars } from "./maven.ts";

const CLUSTER_ID = "cHJvZ2xvZy1pbnRlcm9wMQ";
const START_TIMEOUT_MS = 240_000;

/** The settings that a single broker needs. All others keep Kafka's defaults. */
const SINGLE_NODE = {
  "process.roles": "broker,controller",
  "node.id": 1,
  "controller.listener.names": "CONTROLLER",
  "log.cleaner.dedupe.buffer.size": 8 << 20,
  "offsets.topic.replication.factor": 1,
  "offsets.topic.num.partitions": 1,
  "transaction.state.log.replication.factor": 1,
  "transaction.state.log.min.isr": 1,
  "transaction.state.log.num.partitions": 1,
  "share.coordinator.state.topic.replication.factor": 1,
  "share.coordinator.state.topic.min.isr": 1,
  "share.coordinator.state.topic.num.partitions": 1,
};

/** A running broker. Disposing of it kills it and deletes its data. */
export interface KafkaBroker extends AsyncDisposable {
  readonly port: number;
  readonly address: string;
  readonly pid: number;
}

/** Options for `startKafkaBroker()`. */
export interface KafkaBrokerOptions {
  readonly port?: number;
  /** The port of an additional listener with TLS, which `settings` must configure. */
  readonly tlsPort?: number;
  /** The arguments of the broker's JVM, instead of those for a quick start. */
  readonly java?: readonly string[];
  /** Additional broker properties. */
  readonly settings?: Readonly<Record<string, string | number | boolean>>;
}

/** Starts a broker with an empty data directory, and waits until it listens. */
export async function startKafkaBroker(
  options: KafkaBrokerOptions = {},
): Promise<KafkaBroker> {
  const port = options.port ?? await freePort();
  const address = `127.0.0.1:${port}`;
  const controller = `127.0.0.1:${await freePort()}`;
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(
    await Deno.makeTempDir({ prefix: "proglog-kafka-" }),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const properties = join(directory, "server.properties");
  const settings = Object.entries({
    ...SINGLE_NODE,
    "listeners": `PLAINTEXT://${address},CONTROLLER://${controller}` +
      (options.tlsPort ? `,SSL://127.0.0.1:${options.tlsPort}` : ""),
    "controller.quorum.voters": `1@${controller}`,
    "log.dirs": join(directory, "data"),
    ...options.settings,
  });
  await Deno.writeTextFile(
    properties,
    settings.map(([key, value]) => `${key}=${value}\n`).join(""),
  );
  const java = javaArguments(kafkaJars().classPath);
  const formatted = await new Deno.Command("java", {
    args: [
      ...java,
      "kafka.tools.StorageTool",
      "format",
      "-t",
      CLUSTER_ID,
      "-c",
      properties,
    ],
  }).output();
  assert.ok(formatted.success, new TextDecoder().decode(formatted.stderr));

  const log = join(directory, "broker.log");
  const args = [...options.java ?? java, "kafka.Kafka", properties];
  const { pid } = stack.use(await startJavaServer({ args, port, log }));
  const resources = stack.move();
  return {
    port,
    address,
    pid,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** Starts a JVM that writes to `log`, and waits until it listens. Disposal kills it. */
export async function startJavaServer(
  { args, port, log }: { args: string[]; port: number; log: string },
): Promise<AsyncDisposable & { readonly pid: number }> {
  const child = new Deno.Command("java", {
    args: [`-Dorg.slf4j.simpleLogger.logFile=${log}`, ...args],
    stdout: "null",
  }).spawn();
  let hasExited = false;
  const exited = child.status.then(() => void (hasExited = true));
  await using stack = new AsyncDisposableStack();
  stack.defer(() => {
    if (!hasExited) child.kill("SIGKILL");
    return exited;
  });
  await until("the server listens", () => {
    if (hasExited) assert.fail(`Java exited: ${Deno.readTextFileSync(log)}`);
    return isListening(port);
  }, START_TIMEOUT_MS);
  const resources = stack.move();
  return {
    pid: child.pid,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

async function isListening(port: number): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    return true;
  } catch (error) {
    if (error instanceof Deno.errors.ConnectionRefused) return false;
    throw error;
  }
}
