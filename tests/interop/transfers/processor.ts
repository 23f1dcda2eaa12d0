/**
 * Runs the programs that process transfers. A program prints "prepared" before each
 * commit, and then waits for a line, so that a fault can hit an unfinished
 * transaction on a machine of any speed. It prints "replaced" when it finds that a
 * successor has taken over.
 */
import { join } from "node:path";
import { clusterClientOptions } from "../../e2e/support/cluster_client.ts";
import type { KafkaCluster } from "../kafka/cluster.ts";
import { LineProcess } from "../kafka/load.ts";
import { PYTHON } from "../programs.ts";

/** The client library of a processor, which is also the name of its bank. */
export type Library = "kafka" | "native";

/** Maximum number of transfers in a transaction. */
const BATCH_SIZE = 40;

/** A running processor. */
export class Processor {
  readonly process: LineProcess;
  /** Whether it waits for `resume` before a commit. */
  isHeld = false;
  /** Whether it has printed "replaced" since this field was cleared. */
  isReplaced = false;
  #shouldHold = false;

  constructor(cluster: KafkaCluster, library: Library) {
    const commandLine = library === "kafka"
      ? kafkaCommandLine(cluster, "process", {
        bank: library,
        batch_size: BATCH_SIZE,
      })
      : [
        Deno.execPath(),
        ...[
          "run",
          "-A",
          "--quiet",
          join(import.meta.dirname!, "native_processor.ts"),
        ],
        JSON.stringify({
          options: clusterClientOptions(cluster.nodes),
          bank: library,
          batchSize: BATCH_SIZE,
        }),
      ];
    this.process = new LineProcess(
      `The ${library} processor`,
      commandLine,
      ([word]) => {
        if (word === "replaced") this.isReplaced = true;
        else if (this.#shouldHold) this.isHeld = true;
        // The write fails only if the process has ended, which `assertHealthy` reports.
        else this.process.send("commit").catch(() => undefined);
      },
    );
  }

  /** Makes the processor wait before its next commit. */
  hold(): void {
    this.#shouldHold = true;
  }

  /** Lets a held processor commit. */
  resume(): Promise<void> {
    this.#shouldHold = this.isHeld = false;
    return this.process.send("commit");
  }
}

/** Returns the command line for a command of kafka_processor.py. */
export function kafkaCommandLine(
  cluster: KafkaCluster,
  command: "process" | "read",
  args: object,
): string[] {
  const settings = {
    ...cluster.withCertificate(),
    "reconnect.backoff.max.ms": "200",
    "fetch.wait.max.ms": "50",
  };
  const script = join(import.meta.dirname!, "kafka_processor.py");
  return [PYTHON, script, command, JSON.stringify({ settings, ...args })];
}
