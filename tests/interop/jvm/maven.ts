/** Installs pinned Maven artifacts, and builds the command lines that run them. */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Requirement, succeeds } from "../../support/requirements.ts";
import { cacheDirectory } from "../programs.ts";

/** The release of Apache Kafka that the tests compare with. */
export const KAFKA_VERSION = "4.4.0";

/** A set of artifacts with their dependencies. */
export interface Jars extends Requirement {
  readonly directory: string;
  readonly classPath: string;
}

/** Requires Kafka's broker, clients, tools, Streams and Connect. */
export function kafkaJars(): Jars {
  return mavenJars(
    ["kafka_2.13", "kafka-tools", "kafka-streams", "connect-runtime"]
      .map((name) => `org.apache.kafka:${name}:${KAFKA_VERSION}`),
  );
}

/** Requires MirrorMaker 2. */
export function mirrorMakerJars(): Jars {
  return mavenJars(
    ["connect-mirror", "connect-runtime"]
      .map((name) => `org.apache.kafka:${name}:3.9.1`),
  );
}

/** Requires Flink with its Kafka connector. */
export function flinkJars(): Jars {
  return mavenJars([
    "org.apache.flink:flink-clients:2.2.1",
    "org.apache.flink:flink-connector-base:2.2.1",
    "org.apache.flink:flink-connector-kafka:5.0.0-2.2",
  ]);
}

/** Requires Java and artifacts of the form GROUP:NAME:VERSION. It adds a logger. */
export function mavenJars(artifacts: readonly string[]): Jars {
  const pom = formatPom([...artifacts, "org.slf4j:slf4j-simple:1.7.36"]);
  const hash = createHash("sha256").update(pom).digest("hex").slice(0, 12);
  const directory = cacheDirectory(`jars-${hash}`);
  return {
    name: `Java with ${artifacts[0]}`,
    directory,
    classPath: join(directory, "*"),
    isMet: succeeds("javac", ["-version"]) &&
      (existsSync(directory) || install(pom, directory)),
    remedy: "install Java 25 and Maven 3.10, with access to Maven Central",
  };
}

/** Returns the arguments of `java` before the main class. They favor a quick start. */
export function javaArguments(classPath: string): string[] {
  return [
    "-Xmx768m",
    "-XX:TieredStopAtLevel=1",
    "-XX:+UseSerialGC",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
    "-cp",
    classPath,
  ];
}

function formatPom(artifacts: readonly string[]): string {
  const format = (artifact: string) => {
    const [group, name, version] = artifact.split(":");
    return `<groupId>${group}</groupId><artifactId>${name}</artifactId><version>${version}</version>`;
  };
  const dependencies = artifacts.map((artifact) =>
    `<dependency>${format(artifact)}</dependency>`
  );
  return [
    "<project><modelVersion>4.0.0</modelVersion>",
    format("proglog:tests:1"),
    `<dependencies>${dependencies.join("")}</dependencies></project>`,
  ].join("\n");
}

/**
 * Copies the dependencies of a project into `directory`, and reports whether it
 * succeeded. Tests take turns, because Maven does not lock its local repository.
 */
function install(pom: string, directory: string): boolean {
  if (!succeeds("mvn", ["--version"])) return false;
  const staging = cacheDirectory("maven");
  Deno.mkdirSync(staging, { recursive: true });
  using lock = Deno.openSync(join(staging, "lock"), {
    create: true,
    write: true,
  });
  lock.lockSync(true);
  if (existsSync(directory)) return true;
  const output = Deno.makeTempDirSync({ dir: staging });
  Deno.writeTextFileSync(join(staging, "pom.xml"), pom);
  const { success } = new Deno.Command("mvn", {
    args: [
      "-B",
      "-q",
      "dependency:copy-dependencies",
      "-DincludeScope=runtime",
      `-DoutputDirectory=${output}`,
    ],
    cwd: staging,
    stdout: "inherit",
    stderr: "inherit",
  }).outputSync();
  if (success) Deno.renameSync(output, directory);
  else Deno.removeSync(output, { recursive: true });
  return success;
}
