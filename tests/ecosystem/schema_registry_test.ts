/** Runs Apicurio Registry, which keeps its schemas in topics, against an agent. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { until, Workspace } from "../e2e/support/process.ts";
import { LineProcess } from "../interop/kafka/load.ts";
import { freePort } from "../support/free_port.ts";
import { testWith } from "../support/requirements.ts";
import { installed } from "./support/packages.ts";

const VERSION = "3.3.3";
const APICURIO = installed(`apicurio-${VERSION}`, [
  `mvn -B -q dependency:copy -DoutputDirectory=. -Dartifact=io.apicurio:apicurio-registry-app:${VERSION}:tar.gz:all`,
  "tar -xf *.tar.gz",
  // The registry needs a newer Java than Debian 12 has.
  "micromamba create -y -q -p ./jdk -c conda-forge openjdk=21",
]);
const START_TIMEOUT_MS = 300_000;

/** Returns an Avro schema with `count` optional fields. */
function schemaWith(count: number) {
  const fields = Array.from(
    { length: count },
    (_, n) => ({ name: `f${n}`, type: "int", default: 0 }),
  );
  return { type: "record", name: "Order", fields };
}

/** Runs a registry without local state, and passes `use` the URL of a subject's versions. */
async function withRegistry(
  broker: string,
  use: (url: string) => Promise<void>,
) {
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
      join(APICURIO.directory, "jdk/bin/java"),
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
      `http://127.0.0.1:${port}/apis/ccompat/v7/subjects/orders-value/versions`,
    );
  } catch (cause) {
    throw new Error(log.slice(-5_000), { cause });
  }
}

async function request(url: string, schema?: object) {
  const response = await fetch(
    url,
    schema && {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ schema: JSON.stringify(schema) }),
    },
  );
  const body = await response.text();
  assert.equal(response.status, 200, body);
  return JSON.parse(body);
}

testWith(
  APICURIO,
  "a schema registry keeps its schemas through a kill of the agent and of itself",
  () =>
    Workspace.use(async (workspace) => {
      const broker = `127.0.0.1:${await freePort()}`;
      const options = { args: ["--insecure", `--kafka-addr=${broker}`] };
      const agent = await workspace.agent(options);
      const ids: number[] = [];
      await withRegistry(broker, async (url) => {
        ids.push((await request(url, schemaWith(1))).id);
        await agent.stop("SIGKILL");
        await workspace.agent(options);
        ids.push((await request(url, schemaWith(2))).id);
      });
      await withRegistry(broker, async (url) => {
        assert.deepEqual(await request(url), [1, 2]);
        for (const version of [1, 2]) {
          const { id, schema } = await request(`${url}/${version}`);
          assert.deepEqual([id, JSON.parse(schema)], [
            ids[version - 1],
            schemaWith(version),
          ]);
        }
      });
    }),
);
