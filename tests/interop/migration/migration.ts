/** The two clusters of a migration test, and the command that copies between them. */
import assert from "node:assert/strict";
import type { KafkaCluster } from "../kafka/cluster.ts";
import { readLines } from "../kafka/load.ts";
import { Clients } from "./clients.ts";

/** A broker of Apache Kafka, and the proglog cluster that replaces it. */
export class Migration {
  readonly source: Clients;
  readonly target: Clients;
  readonly cluster: KafkaCluster;
  readonly sourceAddress: string;

  constructor(sourceAddress: string, cluster: KafkaCluster) {
    this.source = new Clients({ "bootstrap.servers": sourceAddress });
    this.target = new Clients(cluster.withCertificate());
    this.cluster = cluster;
    this.sourceAddress = sourceAddress;
  }

  /** Starts `proglog copy --follow` for all topics. */
  follow(flags: readonly string[] = []): RunningCopy {
    return new RunningCopy(this.#spawnCopy(["--follow", ...flags]));
  }

  #spawnCopy(flags: readonly string[], pattern?: string): Deno.ChildProcess {
    const { workspace, addresses } = this.cluster.nodes;
    const from = `kafka://${this.sourceAddress}${pattern ? `/${pattern}` : ""}`;
    return workspace.spawn(["copy", "--from", from, ...flags, ...addresses]);
  }

  /**
   * Runs `proglog copy --json` for the topics that match `pattern`, or for all. Asserts
   * its exit code, and returns its report.
   */
  async copy(
    exitCode: number,
    { flags = [], pattern }: { flags?: string[]; pattern?: string } = {},
  ) {
    const output = await this.#spawnCopy([...flags, "--json"], pattern)
      .output();
    const [stdout, stderr] = [output.stdout, output.stderr]
      .map((bytes) => new TextDecoder().decode(bytes));
    assert.equal(output.code, exitCode, stdout + stderr);
    return JSON.parse(stdout);
  }
}

/** A process of `proglog copy`. */
export class RunningCopy {
  /** The lines of its stdout and stderr so far. */
  output = "";
  readonly #child: Deno.ChildProcess;
  readonly #ended: Promise<unknown>;
  #hasExited = false;

  constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.#ended = Promise.all([
      child.status.then(() => this.#hasExited = true),
      ...[child.stdout, child.stderr].map((stream) =>
        readLines(stream, (line) => this.output += `${line}\n`)
      ),
    ]);
  }

  assertRunning(): void {
    assert.ok(!this.#hasExited, `The copy has exited:\n${this.output}`);
  }

  /** The latest statement on whether the producers can switch. */
  get lastVerdict(): string {
    return this.output.match(/Producers can.*/g)?.at(-1) ?? "";
  }

  /** Sends a signal unless the process has exited, and returns its exit code. */
  async kill(signal: Deno.Signal = "SIGKILL"): Promise<number> {
    if (!this.#hasExited) this.#child.kill(signal);
    await this.#ended;
    return (await this.#child.status).code;
  }
}
