/** The client libraries of the restart scenario. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Requirement } from "../../support/requirements.ts";
import { JavaProgram } from "../jvm/java_program.ts";
import { kafkaJars } from "../jvm/maven.ts";
import type { ClientSettings, KafkaCluster } from "../kafka/cluster.ts";
import {
  cacheDirectory,
  confluentKafka,
  goWithModules,
  INTEROP_DIRECTORY,
  kafkaJs,
  PYTHON,
} from "../programs.ts";

const DIRECTORY = join(INTEROP_DIRECTORY, "restarts");

/** A client library and its program. */
export interface Library {
  /** The name of the library, which is also that of its topic and its group. */
  readonly name: string;
  readonly requirement: Requirement;
  /** Whether a crash of the leader can fail a commit, for lack of retries. */
  readonly mayFailOnCrash?: boolean;
  /** Builds the program, and returns its command line. */
  prepare(cluster: KafkaCluster): string[] | Promise<string[]>;
}

/** Returns Apache Kafka's Java client. */
export function javaLibrary(): Library {
  const [name, jars] = ["java", kafkaJars()];
  const source = new URL("Client.java", import.meta.url);
  return {
    name,
    requirement: jars,
    prepare: async (cluster) =>
      (await JavaProgram.compile(jars, source))
        .commandLine("Client", cluster.withKeystore(), name),
  };
}

/** Returns librdkafka, through confluent-kafka. */
export function librdkafkaLibrary(): Library {
  const name = "librdkafka";
  const program = [PYTHON, join(DIRECTORY, "client.py"), name];
  return {
    name,
    requirement: confluentKafka(),
    prepare: (cluster) => [...program, toArgument(cluster)],
  };
}

/** Returns KafkaJS. `settings` have the names of librdkafka's. */
export function kafkaJsLibrary(settings: ClientSettings = {}): Library {
  const [name, requirement] = ["kafkajs", kafkaJs()];
  const node = ["env", `NODE_PATH=${requirement.env.NODE_PATH}`, "node"];
  const program = [...node, join(DIRECTORY, "client.cjs"), name];
  return {
    name,
    requirement,
    mayFailOnCrash: true,
    prepare: (cluster) => [...program, toArgument(cluster, settings)],
  };
}

/** Returns one of the Go libraries, which share a program. */
export function goLibrary(name: "franz-go" | "sarama"): Library {
  return {
    name,
    requirement: goWithModules(),
    mayFailOnCrash: true,
    async prepare(cluster) {
      const executable = cacheDirectory("restart-clients");
      const { success, stderr } = await new Deno.Command("go", {
        args: ["build", "-buildvcs=false", "-o", executable],
        cwd: join(DIRECTORY, "go"),
      }).output();
      assert.ok(success, new TextDecoder().decode(stderr));
      return [executable, name, name, toArgument(cluster)];
    },
  };
}

function toArgument(cluster: KafkaCluster, settings?: ClientSettings): string {
  return JSON.stringify({ ...cluster.withCertificate(), ...settings });
}
