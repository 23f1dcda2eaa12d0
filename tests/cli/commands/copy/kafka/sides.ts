/** Starts agents in this process, as the source and the target of a copy from Kafka. */
import { connectKafka } from "../../../../../net/kafka_client/client.ts";
import { initSecurityFiles } from "../../../../../net/auth/pki.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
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

/** Runs `test` with the clients "root" and "nobody" of a secured agent. */
export async function withSecuredTarget(
  test: (root, nobody) => Promise<void>,
): Promise<void> {
  const directory = await Deno.makeTempDir();
  initSecurityFiles({ directory });
  const policy =
    "p, root, *, *\np, operator, *, admin\np, nobody, orders, consume\n";
  await Deno.writeTextFile(`${directory}/policy.csv`, policy);
  const options = agentOptions(directory, tlsSecurity(directory));
  await withAgent(options, ({ client }) => {
    const [root, nobody] = ["root-client", "nobody-client"].map((name) =>
      client(certificateFiles(directory, name))
    );
    return test(root, nobody);
  }).finally(() => Deno.remove(directory, { recursive: true }));
}

/** Parses an ACL in the form "DENY User:bob 3 2:orders* from HOST", with Kafka's codes. */
export function parseAcl(text: string) {
  const [, effect, principal, operation, type, name, star, host = "*"] =
    /^(\w+) (\S+) (\d+) (\d):(\*|[^* ]+)(\*)?(?: from (.*))?$/.exec(text)!;
  return {
    resourceType: Number(type),
    resourceName: name,
    patternType: star ? 4 : 3,
    principal,
    host,
    operation: Number(operation),
    permissionType: effect === "DENY" ? 2 : 3,
  };
}
