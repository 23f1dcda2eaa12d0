/** Opens a connection to a Kafka broker. */
import { connect } from "node:net";
import type { Endpoint } from "../../core/address.ts";
import { METADATA } from "../protocol/kafka/messages/cluster.ts";
import type { ClientConfig } from "./config.ts";
import { Connection } from "./connection.ts";

/** The first version of Metadata that can forbid the creation of topics. */
export const METADATA_VERSION_MIN = 4;

/** Connects to a broker, and requests the ID of its cluster. */
export async function dial(
  { host, port }: Endpoint,
  config: ClientConfig,
  signal: AbortSignal,
): Promise<{ connection: Connection; clusterId: string }> {
  const connection = new Connection(connect({ host, port }), config.timeoutMs);
  const abort = () => connection.close();
  signal.addEventListener("abort", abort);
  try {
    await connection.negotiate();
    const { clusterId } = await connection.send(METADATA, {
      topics: [],
      allowAutoTopicCreation: false,
    }, { versionMin: METADATA_VERSION_MIN });
    return { connection, clusterId: clusterId ?? "" };
  } catch (error) {
    connection.close();
    throw error;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}
