/** Chooses the Kafka ports of `proglog dev`, and shows how to reach them. */
import { createServer } from "node:net";
import { resolve } from "node:path";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { TAG_KAFKA_ADDRESS } from "../../../core/membership/node_view.ts";

/** The port that Kafka clients and their examples assume. */
const KAFKA_PORT_DEFAULT = 9092;

/**
 * Returns a port for each of `count` agents: 9092 and the following ports if
 * they are all free, and otherwise 0, which lets the system choose.
 */
export async function chooseKafkaPorts(count: number): Promise<number[]> {
  const ports = Array.from({ length: count }, (_, n) => KAFKA_PORT_DEFAULT + n);
  const areFree = await Promise.all(ports.map(isPortFree));
  return areFree.every(Boolean) ? ports : ports.map(() => 0);
}

function isPortFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

/** Returns the Kafka addresses of the agents, and a command that uses them. */
export async function describeKafkaAccess(
  client: Pick<ProglogClient, "members">,
  tls: { certFile: string; keyFile: string; caFile: string },
): Promise<string> {
  const addresses = (await client.members())
    .flatMap(({ tags }) => tags[TAG_KAFKA_ADDRESS] ?? []).sort().join(",");
  return `Kafka clients connect to ${addresses} with TLS:

  kcat -L -b ${addresses} -X security.protocol=ssl \\
    -X ssl.ca.location=${resolve(tls.caFile)} \\
    -X ssl.certificate.location=${resolve(tls.certFile)} \\
    -X ssl.key.location=${resolve(tls.keyFile)}`;
}
