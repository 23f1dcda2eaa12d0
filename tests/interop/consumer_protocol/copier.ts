/**
 * Drives the copiers: members of the group "copiers" that copy the topics matching
 * `in-[0-9]+` to the topic "copies" in transactions.
 *
 * For each input line `PROTOCOL MEMBERSHIP`, a copier closes its consumer, creates a
 * new one and prints `started`. It also prints `assigned`, `revoked` or `lost` with
 * each `TOPIC-PARTITION` that a rebalance callback receives.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { join } from "node:path";
import { until } from "../../e2e/support/process.ts";
import {
  type Installation,
  installed,
} from "../../ecosystem/support/packages.ts";
import { JavaProgram } from "../jvm/java_program.ts";
import { kafkaJars } from "../jvm/maven.ts";
import type { KafkaCluster } from "../kafka/cluster.ts";
import { LineProcess } from "../kafka/load.ts";
import { PYTHON } from "../programs.ts";

const FRANZ_GO_VERSION = "v1.22.6";

/** Requires the executable of copier.go. */
export function goCopier(): Installation {
  const source = join(import.meta.dirname!, "copier.go");
  const hash = createHash("sha256").update(Deno.readFileSync(source)).digest(
    "hex",
  ).slice(0, 12);
  return installed(`franz-go-${FRANZ_GO_VERSION}-copier-${hash}`, [
    `cp '${source}' .`,
    "go mod init copier",
    `go get github.com/twmb/franz-go/pkg/kgo@${FRANZ_GO_VERSION}`,
    "go build -buildvcs=false",
  ]);
}

/** Starts one copier of each client. None has a consumer yet. */
export async function startCopiers(cluster: KafkaCluster): Promise<Copier[]> {
  const java = await JavaProgram.compile(
    kafkaJars(),
    new URL("Copier.java", import.meta.url),
  );
  const settings = JSON.stringify(cluster.withCertificate());
  return [
    new Copier("java", java.commandLine("Copier", cluster.withKeystore())),
    new Copier("librdkafka", [
      PYTHON,
      join(import.meta.dirname!, "copier.py"),
      settings,
    ]),
    new Copier("franz-go", [join(goCopier().directory, "copier"), settings]),
  ];
}

/** A running copier. */
export class Copier {
  /** The client ID, which is also the instance ID of a static member. */
  readonly name: string;
  readonly process: LineProcess;
  readonly owned = new Set<string>();
  revokedCount = 0;
  #isStarted = false;

  constructor(name: string, commandLine: readonly string[]) {
    this.name = name;
    this.process = new LineProcess(name, commandLine, ([event, partition]) => {
      assert.notEqual(event, "lost", `${name} lost ${partition}`);
      if (event === "started") this.#isStarted = true;
      else if (event === "assigned") this.owned.add(partition);
      else if (this.owned.delete(partition)) this.revokedCount += 1;
    });
  }

  /** Replaces the consumer. It does not wait for the new one to join. */
  async restart(
    protocol: "classic" | "consumer",
    membership: "static" | "dynamic",
  ): Promise<void> {
    this.#isStarted = false;
    await this.process.send(`${protocol} ${membership}`);
    await until(`${this.name} has a new consumer`, () => {
      this.process.assertHealthy();
      return this.#isStarted;
    });
  }
}
