/** Installs Apache Kafka from Maven Central, and runs its broker and its tools. */
import { type ChildProcess, spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import {
  type KafkaBrokerOptions,
  startKafkaBroker,
} from "../../interop/jvm/kafka_broker.ts";
import { kafkaJars } from "../../interop/jvm/maven.ts";
import { connect, toBroker } from "./brokers.ts";

/** The collector of Kafka's start scripts. */
const COLLECTOR = [
  "-XX:+UseG1GC",
  "-XX:MaxGCPauseMillis=20",
  "-XX:InitiatingHeapOccupancyPercent=35",
];

/** The settings that shorten the time between bursts. They do not affect a burst. */
const SETTINGS = {
  "group.initial.rebalance.delay.ms": 0,
  "log.initial.task.delay.ms": 1_000,
  "log.segment.delete.delay.ms": 100,
};
const TOOL_TIMEOUT_MS = 120_000;

/** A broker of Apache Kafka. */
export interface ApacheKafka extends AsyncDisposable {
  readonly address: string;
  /** The ID of its process, or none if the benchmark did not start it. */
  readonly pids: readonly number[];
}

/** Installs Kafka unless it is cached, and returns its class path. */
export function installKafka(): string {
  const { isMet, remedy, classPath } = kafkaJars();
  if (!isMet) throw new Error(`Cannot install Kafka, which needs: ${remedy}`);
  return classPath;
}

/** Returns the broker at `address`. Without an address, it starts one with `settings`. */
export async function openKafka(
  address: string | undefined,
  settings: KafkaBrokerOptions["settings"] = {},
): Promise<ApacheKafka> {
  if (address !== undefined) {
    // librdkafka would retry a wrong address for a minute.
    await (await connect(toBroker({ "bootstrap.servers": address }))).close();
    return {
      address,
      pids: [],
      [Symbol.asyncDispose]: () => Promise.resolve(),
    };
  }
  const broker = await startKafkaBroker({
    java: getJavaArguments("1G"),
    settings: { ...SETTINGS, ...settings },
  });
  const kill = () => Deno.kill(broker.pid, "SIGKILL");
  addEventListener("unload", kill);
  return {
    address: broker.address,
    pids: [broker.pid],
    [Symbol.asyncDispose]: () => {
      removeEventListener("unload", kill);
      return broker[Symbol.asyncDispose]();
    },
  };
}

/** One JVM that runs Kafka's tools, so that the client stays warm. It starts on first use. */
export class JavaTools {
  #jvm: { child: ChildProcess; lines: AsyncIterator<string> } | undefined;
  #isBusy = false;

  /** Runs a tool, such as "ProducerPerformance --topic t", and returns its output. */
  async run(commandLine: string): Promise<string> {
    const { child, lines } = this.#jvm ??= startTools();
    const timer = setTimeout(() => this.stop(), TOOL_TIMEOUT_MS);
    this.#isBusy = true;
    child.stdin!.write(`${commandLine}\n`);
    let output = "";
    let line = await lines.next();
    for (; !line.done && line.value !== "DONE"; line = await lines.next()) {
      output += `${line.value}\n`;
    }
    clearTimeout(timer);
    this.#isBusy = false;
    if (!line.done) return output.trim();
    this.stop();
    throw new Error(`${commandLine} failed or timed out: ${output}`);
  }

  /** Ends the tool that is running, if any. The next tool then starts a new JVM. */
  cancel(): void {
    if (this.#isBusy) this.stop();
  }

  /** Kills the JVM, if it is running. */
  stop(): void {
    this.#jvm?.child.kill("SIGKILL");
    this.#jvm = undefined;
  }
}

function startTools() {
  const source = join(import.meta.dirname!, "Tools.java");
  const child = spawn("java", [...getJavaArguments("512M"), source], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  return {
    child,
    lines: createInterface(child.stdout)[Symbol.asyncIterator](),
  };
}

/** Returns the arguments of `java` before the main class, as in Kafka's start scripts. */
export function getJavaArguments(
  heapSize: string,
  classPath = installKafka(),
): string[] {
  return [
    ...[`-Xms${heapSize}`, `-Xmx${heapSize}`, ...COLLECTOR],
    // The CPU time of a compiler thread is unknown once the thread has exited.
    "-XX:-UseDynamicNumberOfCompilerThreads",
    "--enable-native-access=ALL-UNNAMED",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    ...["-cp", classPath],
  ];
}
