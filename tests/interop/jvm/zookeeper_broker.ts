/** Runs one broker of a release of Apache Kafka that needs ZooKeeper, on loopback. */
import { join } from "node:path";
import { freePort } from "../../support/free_port.ts";
import { type KafkaBroker, startJavaServer } from "./kafka_broker.ts";
import { type Jars, javaArguments, mavenJars } from "./maven.ts";

/** Requires an old release of Kafka's broker, such as "2.8.2". */
export function oldKafkaJars(version: string): Jars {
  return mavenJars([
    `org.apache.kafka:kafka_2.12:${version}`,
    // The client of earlier releases cannot resolve addresses on Java 14 and later.
    "org.apache.zookeeper:zookeeper:3.5.9",
  ]);
}

/** Starts ZooKeeper and a broker with empty data directories, and waits until they listen. */
export async function startOldKafkaBroker(
  version: string,
): Promise<KafkaBroker> {
  const java = javaArguments(oldKafkaJars(version).classPath);
  const [zooKeeperPort, port] = [await freePort(), await freePort()];
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(
    await Deno.makeTempDir({ prefix: "proglog-kafka-" }),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const start = async (main: string, port: number, settings: object) => {
    const properties = join(directory, `${port}.properties`);
    await Deno.writeTextFile(
      properties,
      Object.entries(settings).map(([key, value]) => `${key}=${value}\n`).join(
        "",
      ),
    );
    const log = join(directory, `${port}.log`);
    const args = [...java, main, properties];
    return stack.use(await startJavaServer({ args, port, log }));
  };
  await start(
    "org.apache.zookeeper.server.ZooKeeperServerMain",
    zooKeeperPort,
    {
      "dataDir": join(directory, "zookeeper"),
      "clientPortAddress": "127.0.0.1",
      "clientPort": zooKeeperPort,
      "admin.enableServer": false,
    },
  );
  const address = `127.0.0.1:${port}`;
  const { pid } = await start("kafka.Kafka", port, {
    "listeners": `PLAINTEXT://${address}`,
    "zookeeper.connect": `127.0.0.1:${zooKeeperPort}`,
    "zookeeper.connection.timeout.ms": 60_000,
    "zookeeper.session.timeout.ms": 60_000,
    "log.dirs": join(directory, "data"),
    "log.cleaner.dedupe.buffer.size": 8 << 20,
    "group.initial.rebalance.delay.ms": 0,
    "offsets.topic.replication.factor": 1,
    "offsets.topic.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "transaction.state.log.num.partitions": 1,
  });
  const resources = stack.move();
  return {
    port,
    address,
    pid,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}
