/** Starts Kafka and proglog with authorization, and the same certificates. */
import { join } from "node:path";
import type { ProglogClient } from "../../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { freePort } from "../../../support/free_port.ts";
import { KAFKA_LOOPBACK } from "../../../support/kafka_client.ts";
import { startKafkaBroker } from "../../jvm/kafka_broker.ts";
import type { Schemas } from "../codec.ts";
import { type ClientTls, Connection } from "../connection.ts";
import { listVersions, type Target } from "../session.ts";

/** A function that receives a super user's target, and a connection of the user "nobody". */
type Observer = (target: Target, connection: Connection) => Promise<void>;

/** Runs an agent with the security files in `directory`. */
export function withSecuredAgent(
  directory: string,
  schemas: Schemas,
  observe: (
    ...args: [...Parameters<Observer>, root: ProglogClient]
  ) => Promise<void>,
): Promise<void> {
  const options = agentOptions(directory, tlsSecurity(directory));
  return withAgent(
    { ...options, kafkaAddress: KAFKA_LOOPBACK },
    async ({ agent, client }) => {
      const port = agent.kafkaPort!;
      const tls = readTls(directory, "root-client");
      const versions = await listVersions(schemas, port, tls);
      using connection = new Connection(
        schemas,
        port,
        readTls(directory, "nobody-client"),
      );
      await observe(
        { kind: "proglog", port, tls, schemas, versions },
        connection,
        client(certificateFiles(directory, "root-client")),
      );
    },
  );
}

/** Runs Kafka with StandardAuthorizer, and the certificates in `directory`. */
export async function withSecuredKafka(
  directory: string,
  { schemas, versions }: Target,
  observe: Observer,
): Promise<void> {
  const { key, cert } = readTls(directory, "server");
  const keystore = join(directory, "keystore.pem");
  await Deno.writeTextFile(keystore, key + cert);
  const tlsPort = await freePort();
  await using broker = await startKafkaBroker({
    tlsPort,
    settings: {
      "authorizer.class.name":
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS",
      "controller.quorum.append.linger.ms": 0,
      "listener.security.protocol.map":
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
      "ssl.client.auth": "required",
      "ssl.principal.mapping.rules": "RULE:^.*CN=([^,]*).*$/$1/",
      "ssl.keystore.type": "PEM",
      "ssl.keystore.location": keystore,
      "ssl.truststore.type": "PEM",
      "ssl.truststore.location": join(directory, "ca.pem"),
    },
  });
  using connection = new Connection(
    schemas,
    tlsPort,
    readTls(directory, "nobody-client"),
  );
  await observe(
    { kind: "kafka", port: broker.port, schemas, versions },
    connection,
  );
}

function readTls(directory: string, name: string): ClientTls {
  const { certFile, keyFile, caFile } = certificateFiles(directory, name);
  const read = Deno.readTextFileSync;
  return { cert: read(certFile), key: read(keyFile), caCerts: [read(caFile)] };
}
