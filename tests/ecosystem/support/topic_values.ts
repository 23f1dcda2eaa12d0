/** Reads the output of an application through the native API, not through its own client. */
import type { KafkaCluster } from "../../interop/kafka/cluster.ts";

/** Returns the committed values of all partitions of a topic. */
export async function readValues(
  { nodes }: KafkaCluster,
  topic: string,
): Promise<string[]> {
  const output = await nodes.run(
    "consume",
    `--topic=${topic}`,
    "--consistency=linearizable",
  );
  return output.split("\n").slice(0, -1);
}
