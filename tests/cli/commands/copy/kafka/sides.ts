/** Starts two agents in this process, as the source and the target of a copy from Kafka. */
import { connectKafka } from "../../../../../net/kafka_client/client.ts";
import {
  agentOptions,
  withAgent,
} from "../../../../support/agent_in_process.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";

/** Runs `test` with a native and a Kafka client of each side. */
export function withSides(
  test: (context) => Promise<void>,
  targetOptions = {},
): Promise<void> {
  return withSide({}, (source) =>
    withSide(targetOptions, async (target) => {
      const reader = await connectKafka({
        addrs: [{ host: "127.0.0.1", port: source.port }],
        timeoutMs: 30_000,
      });
      const { signal } = new AbortController();
      const clusters = { source: reader, target: target.client, signal };
      await test({ clusters, source, target }).finally(() => reader.close());
    }));
}

async function withSide(
  overrides: object,
  use: (side) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir();
  const options = {
    ...agentOptions(directory, { kind: "insecure" }),
    kafkaAddress: KAFKA_LOOPBACK,
    ...overrides,
  };
  await withAgent(options, async ({ agent, client }) => {
    await using kafka = await KafkaClient.connect(agent.kafkaPort);
    await use({ kafka, client: client(), port: agent.kafkaPort });
  }).finally(() => Deno.remove(directory, { recursive: true }));
}
