/** Defines tests against the Kafka port of an in-process agent without TLS. */
import type { ProglogClient } from "../../../../../net/client/mod.ts";
import {
  agentOptions,
  withAgent,
} from "../../../../support/agent_in_process.ts";
import {
  KAFKA_LOOPBACK,
  KafkaClient,
} from "../../../../support/kafka_client.ts";

/** Defines a test that has a Kafka connection and a native client of a new agent. */
export function testAgent(
  name: string,
  run: (
    kafka: KafkaClient,
    client: ProglogClient,
    logLines: readonly string[],
  ) => Promise<void>,
  overrides = {},
): void {
  Deno.test(name, async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_kafka_" });
    const options = {
      ...agentOptions(directory, { kind: "insecure" }),
      kafkaAddress: KAFKA_LOOPBACK,
      ...overrides,
    };
    try {
      await withAgent(options, async ({ agent, client, lines }) => {
        await using kafka = await KafkaClient.connect(agent.kafkaPort);
        await run(kafka, client(), lines);
      });
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  });
}
