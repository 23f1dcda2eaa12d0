/** Installs and runs Apicurio Registry, which keeps its schemas in topics. */
import { join } from "node:path";
import { until } from "../../e2e/support/process.ts";
import { LineProcess } from "../../interop/kafka/load.ts";
import { freePort } from "../../support/free_port.ts";
import { installed } from "./packages.ts";

const VERSION = "3.3.3";
/** The registry, which runs on the Java of the other tests. */
export const APICURIO = installed(`apicurio-${VERSION}`, [
  `mvn -B -q dependency:copy -DoutputDirectory=. -Dartifact=io.apicurio:apicurio-registry-app:${VERSION}:tar.gz:all`,
  "tar -xf *.tar.gz",
]);
const START_TIMEOUT_MS = 300_000;

/** Runs a registry without local state, and passes `use` the URL of Confluent's API. */
export async function withRegistry(
  broker: string,
  use: (url: string) => Promise<void>,
): Promise<void> {
  const port = await freePort();
  const properties = Object.entries({
    "apicurio.storage.kind": "kafkasql",
    "apicurio.kafkasql.bootstrap.servers": broker,
    "quarkus.http.host": "127.0.0.1",
    "quarkus.http.port": port,
    "quarkus.management.host": "127.0.0.1",
    "quarkus.management.port": await freePort(),
    "quarkus.otel.sdk.disabled": true,
  }).map(([key, value]) => `-D${key}=${value}`);
  const jar = join(APICURIO.directory, "quarkus-run.jar");
  let log = "";
  await using registry = new LineProcess(
    "Apicurio Registry",
    [
      "java",
      "-XX:TieredStopAtLevel=1",
      ...properties,
      "-jar",
      jar,
    ],
    (words) => log += `${words.join(" ")}\n`,
  );
  try {
    await until("the registry has read its journal", () => {
      registry.assertHealthy();
      return /storage bootstrapped/i.test(log) && log.includes("Listening on");
    }, START_TIMEOUT_MS);
    await use(
      `http://127.0.0.1:${port}/apis/ccompat/v7`,
    );
  } catch (cause) {
    throw new Error(log.slice(-5_000), { cause });
  }
}
