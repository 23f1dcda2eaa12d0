/**
 * Runs Kafka Connect with Debezium and a sink through a leader kill, a rolling
 * restart and a worker kill, with TLS. PostgreSQL provides the expected rows.
 */
import assert from "node:assert/strict";
import { Workspace } from "../e2e/support/process.ts";
import { ConnectWorker } from "../interop/connect/worker.ts";
import { kafkaJars, mavenJars } from "../interop/jvm/maven.ts";
import { KafkaCluster } from "../interop/kafka/cluster.ts";
import { killLeaderThenRestartAll } from "../interop/kafka/disruptions.ts";
import { postgresql, PostgresServer } from "../interop/postgres_server.ts";
import { freePort } from "../support/free_port.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { readValues } from "./support/topic_values.ts";

const PLUGINS = [
  mavenJars(["io.debezium:debezium-connector-postgres:3.7.1.Final"]),
];
/** The topic of the table. Only --kafka-defaults creates it. */
const TOPIC = "shop.public.orders";
const INSERT = "INSERT INTO orders SELECT FROM generate_series(1, 10)";

/** The settings of a source whose record values are the IDs of the new rows. */
const SOURCE = {
  "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
  "exactly.once.support": "required",
  "plugin.name": "pgoutput",
  "database.hostname": "127.0.0.1",
  "database.user": "postgres",
  "database.dbname": "postgres",
  "topic.prefix": "shop",
  "transforms": "id",
  "transforms.id.type":
    "org.apache.kafka.connect.transforms.ExtractField$Value",
  "transforms.id.field.syntax.version": "V2",
  "transforms.id.field": "after.id",
};

/** Inserts rows continuously until the result is disposed of. */
function startInserts(database: PostgresServer): AsyncDisposable {
  let isStopped = false;
  const inserts = (async () => {
    while (!isStopped) await database.run(`${INSERT}; SELECT pg_sleep(0.4)`);
  })();
  return {
    [Symbol.asyncDispose]: () => {
      isStopped = true;
      return inserts;
    },
  };
}

testWith(
  allOf(postgresql(), kafkaJars(), ...PLUGINS),
  "Connect copies each row from Debezium exactly once through failovers",
  () =>
    Workspace.use(async (workspace) => {
      const port = await freePort();
      await using database = await PostgresServer.start({
        logicalReplicationPort: port,
      });
      await database.run(
        `CREATE TABLE orders (id serial PRIMARY KEY); ${INSERT}`,
      );
      const cluster = await KafkaCluster.start(workspace, 3, {
        args: () => ["--kafka-defaults"],
      });
      await using worker = await ConnectWorker.prepare(
        workspace,
        cluster.withKeystore(),
        PLUGINS,
      );
      const untilCaughtUp = async (event: string) => {
        await database.run(INSERT);
        const count = await database.rows();
        await worker.waitUntil(
          `the sink has ${count} rows after ${event}`,
          () => new Set(worker.delivered).size >= count,
        );
      };

      await worker.start();
      await worker.createConnector("source", {
        ...SOURCE,
        "database.port": `${port}`,
      });
      await worker.waitUntil(
        "the source creates its topic",
        async () => (await cluster.nodes.run("topics")).includes(TOPIC),
      );
      await worker.createConnector("sink", {
        "connector.class": "PrintSink",
        topics: TOPIC,
      });
      await untilCaughtUp("the snapshot");
      {
        await using _inserts = startInserts(database);
        await killLeaderThenRestartAll(cluster.nodes, untilCaughtUp);
        await worker.kill();
        await worker.start();
      }
      await untilCaughtUp("the kill of the worker");

      const ids = (await database.run("SELECT id FROM orders")).trim().split(
        "\n",
      ).sort();
      assert.deepEqual((await readValues(cluster, TOPIC)).sort(), ids);
      assert.deepEqual([...new Set(worker.delivered)].sort(), ids);
    }),
);
