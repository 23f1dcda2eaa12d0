/** An agent in the test process whose tables are filled to a share of their limits. */
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { assembleAgent } from "../../../../net/agent/assemble_agent.ts";
import { startParts, stopParts } from "../../../../net/agent/parts.ts";
import { createPlatform } from "../../../../net/agent/platform.ts";
import { createLogger } from "../../../../net/telemetry/logger.ts";
import { until } from "../../../e2e/support/process.ts";
import { type AgedOptions, fillState } from "../../../support/aged_state.ts";
import { agentOptions } from "../../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK } from "../../../support/kafka_client.ts";

/** A running agent with full tables. */
export type AgedAgent = Awaited<ReturnType<typeof startAgedAgent>>;

/**
 * Starts the agent, and appends a record to each log. The Raft log does not contain
 * the commands that filled the tables, so the agent cannot be restarted.
 */
export async function startAgedAgent(aged: AgedOptions) {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_aged_" });
  const options = {
    ...agentOptions(directory, { kind: "insecure" }),
    kafkaAddress: KAFKA_LOOPBACK,
    httpAddress: KAFKA_LOOPBACK,
    segmentBytesMax: 64 * 1024 * 1024,
    retentionAgeMs: 30 * DAY_MS,
    // The table of recent transactional IDs must stay full.
    recentIdsTarget: Infinity,
  };
  const logger = createLogger({
    level: "error",
    format: "text",
    write: () => undefined,
  });
  const platform = createPlatform(options, logger, reportError);
  const { parts, node, kafka, http, readiness } = assembleAgent(options, {
    platform,
    logger,
    onLeftCluster: () => undefined,
  });
  await startParts(parts);
  const replica = node.groups.replica!;
  const { sections } = replica;
  await until("the agent leads", () => readiness.isInSync);
  const counts = fillState(sections, { nowMs: Date.now(), ...aged });
  for (const ids = [...sections.logs.ids()]; ids.length > 0;) {
    await Promise.all(
      ids.splice(0, 500).map((id) => {
        const records = encodeRecords([{ value: new Uint8Array(id % 50) }]);
        return replica.propose({ records, count: 1 }, id);
      }),
    );
  }
  return {
    counts,
    clock: platform.host.clock,
    replica,
    service: node.rpc.service!,
    kafkaPort: kafka.port,
    rpcUrl: `http://127.0.0.1:${node.rpc.port}`,
    httpUrl: `http://127.0.0.1:${http.port}`,
    async [Symbol.asyncDispose](): Promise<void> {
      await stopParts(parts);
      Deno.removeSync(directory, { recursive: true });
    },
  };
}
