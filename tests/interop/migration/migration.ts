/** The two clusters of a migration test, and the command that copies between them. */
import type { CommandResult } from "../../e2e/support/process.ts";
import type { KafkaCluster } from "../kafka/cluster.ts";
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

  /** Starts `proglog copy` for the topics that match a pattern, or for all. */
  spawnCopy(flags: readonly string[], pattern?: string): Deno.ChildProcess {
    const { workspace, addresses } = this.cluster.nodes;
    const from = `kafka://${this.sourceAddress}${pattern ? `/${pattern}` : ""}`;
    return workspace.spawn(["copy", "--from", from, ...flags, ...addresses]);
  }

  /** Runs `proglog copy` to its end. */
  async copy(
    flags: readonly string[],
    pattern?: string,
  ): Promise<CommandResult> {
    const { code, stdout, stderr } = await this.spawnCopy(flags, pattern)
      .output();
    const text = new TextDecoder();
    return { code, stdout: text.decode(stdout), stderr: text.decode(stderr) };
  }
}
