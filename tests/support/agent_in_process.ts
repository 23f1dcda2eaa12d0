/**
 * Runs an agent and its clients inside the test process, connected over
 * loopback.
 */
import { join } from "node:path";
import { Agent } from "../../net/agent/agent.ts";
import type {
  AgentOptions,
  AgentSecurity,
} from "../../net/agent/agent_config.ts";
import { RESIDENT_THRESHOLD_BYTES } from "../../net/agent/memory_manager.ts";
import type { CertificateFiles } from "../../net/auth/certificate_files.ts";
import { createClient } from "../../net/client/mod.ts";
import { createLogger, type RootLogger } from "../../net/telemetry/logger.ts";
import { until } from "../e2e/support/process.ts";

const MIB = 1024 * 1024;
const LOOPBACK = { host: "127.0.0.1", port: 0 } as const;

// An agent forces full garbage collections while its process is large. Here the size
// is that of the tests, and the collections would take a quarter of their CPU time.
const { memoryUsage } = Deno;
Deno.memoryUsage = () => {
  const usage = memoryUsage();
  return { ...usage, rss: Math.min(usage.rss, RESIDENT_THRESHOLD_BYTES - 1) };
};

/**
 * Returns the options of an agent that bootstraps a single-node cluster on free
 * ports.
 */
export function agentOptions(
  directory: string,
  security: AgentSecurity,
): AgentOptions {
  return {
    dataDirectory: join(directory, "data"),
    nodeName: "only",
    bindAddress: LOOPBACK,
    rpcAddress: LOOPBACK,
    advertiseAddress: undefined,
    advertiseRpcAddress: undefined,
    httpAddress: undefined,
    joinSeeds: [],
    joinTimeoutMs: undefined,
    bootstrap: true,
    bootstrapExpect: undefined,
    failedReapMs: undefined,
    leftGraceMs: undefined,
    security,
    gossipKeyFile: undefined,
    fsync: { kind: "always" },
    segmentBytesMax: MIB,
    segmentAgeMaxMs: undefined,
    retentionBytes: undefined,
    retentionAgeMs: undefined,
    scrubBytesPerSecond: 0,
    messageBytesMax: MIB,
    recordBytesMax: MIB,
    auditFile: undefined,
    traces: undefined,
    logLevel: "debug",
    logFormat: "text",
  };
}

/**
 * Returns the TLS settings for the files that `initSecurityFiles` created in
 * `directory`.
 */
export function tlsSecurity(directory: string) {
  return {
    kind: "tls",
    server: certificateFiles(directory, "server"),
    peer: certificateFiles(directory, "peer"),
    acl: {
      modelFile: join(directory, "model.conf"),
      policyFile: join(directory, "policy.csv"),
    },
  } as const satisfies AgentSecurity;
}

/**
 * Returns the paths of the certificate `name`, its key and the CA in
 * `directory`.
 */
export function certificateFiles(
  directory: string,
  name: string,
): CertificateFiles {
  return {
    certFile: join(directory, `${name}.pem`),
    keyFile: join(directory, `${name}-key.pem`),
    caFile: join(directory, "ca.pem"),
  };
}

/**
 * Starts an agent. If it bootstraps a cluster, waits until it leads, because not
 * every client of the tests retries a request that arrives before the election.
 */
export async function startAgent(
  options: AgentOptions,
  logger: RootLogger,
): Promise<Agent> {
  const agent = await Agent.start(options, logger);
  if (options.bootstrap) await until("the agent leads", () => agent.isInSync);
  return agent;
}

/** The agent that `withAgent` passes to a test. */
export interface RunningAgent {
  readonly agent: Agent;
  /** The agent's RPC address, as "host:port". */
  readonly address: string;
  /** The lines that the agent has logged so far. */
  readonly lines: readonly string[];
  /** Creates a client of the agent, which is closed when the test ends. */
  client(tls?: CertificateFiles): ReturnType<typeof createClient>;
}

/** Starts an agent, runs `test` against it and stops it. */
export async function withAgent(
  options: AgentOptions,
  test: (running: RunningAgent) => Promise<void>,
): Promise<void> {
  const lines: string[] = [];
  const logger = createLogger({
    level: options.logLevel,
    format: options.logFormat,
    write: (line) => lines.push(line),
  });
  const agent = await startAgent(options, logger);
  const address = `127.0.0.1:${agent.rpcPort}`;
  const clients: ReturnType<typeof createClient>[] = [];
  try {
    await test({
      agent,
      address,
      lines,
      client(tls) {
        const client = createClient({
          addrs: [address],
          tls,
          timeoutMs: 5_000,
        });
        clients.push(client);
        return client;
      },
    });
  } finally {
    for (const client of clients) await client.close();
    await agent.stop();
  }
}
