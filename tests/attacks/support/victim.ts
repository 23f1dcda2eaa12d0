/**
 * Runs an agent process and measures its memory, CPU time and health check
 * latency while a test sends it hostile traffic.
 */
import assert from "node:assert/strict";
import { dialGrpc, GrpcLink } from "../../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import type { TlsMaterial } from "../../../net/transport/types.ts";
import { type AgentProcess, Workspace } from "../../e2e/support/process.ts";
import { readTestCertificates } from "../../support/test_certificates.ts";

/** Maximum peak memory of an agent under any attack. */
export const MEMORY_MAX_MB = 300;
const HEALTH = "/grpc.health.v1.Health/Check";
/**
 * Maximum latency of a health check during an attack. It allows for a busy
 * machine, and is several hundred times the latency on an idle one.
 */
export const WAIT_MAX_MS = 20_000;
const HEALTH_INTERVAL_MS = 20;
const NO_BYTES = new Uint8Array(0);

/**
 * The TLS credentials of a client with all permissions and of one with none.
 */
export interface Identities {
  readonly root: TlsMaterial;
  readonly nobody: TlsMaterial;
}

/** Reads the client credentials of a workspace. */
export function readIdentities(workspace: Workspace): Identities {
  return readTestCertificates(workspace.path("config"));
}

/** Runs `test` against a new agent process with TLS. */
export async function withVictim(
  test: (victim: Victim) => Promise<void>,
): Promise<void> {
  await Workspace.use(async (workspace) => {
    const victim = new Victim(await workspace.agent(), workspace);
    await test(victim).finally(() => victim.close());
  });
}

/** An agent process under attack. */
export class Victim {
  readonly agent: AgentProcess;
  readonly workspace: Workspace;
  readonly identities: Identities;
  /** The connection that is used for health checks. */
  #healthLink: GrpcLink | undefined;

  constructor(agent: AgentProcess, workspace: Workspace) {
    this.agent = agent;
    this.workspace = workspace;
    this.identities = readIdentities(workspace);
  }

  /** The agent's RPC port. */
  get port(): number {
    return this.agent.rpcPort;
  }

  /** The peak resident memory since the agent started, in megabytes. */
  get residentMb(): number {
    const status = Deno.readTextFileSync(`/proc/${this.agent.pid}/status`);
    const kib = /VmHWM:\s+(\d+)/.exec(status)?.[1];
    assert.ok(kib !== undefined, "The agent has exited");
    return Number(kib) * 1024 / 1e6;
  }

  /**
   * The CPU time that the agent has used so far, with a resolution of 10 ms.
   */
  get cpuMs(): number {
    const stat = Deno.readTextFileSync(`/proc/${this.agent.pid}/stat`);
    const [, user, system] = /\) (?:\S+ ){11}(\d+) (\d+) /.exec(stat) ?? [];
    return 10 * (Number(user) + Number(system));
  }

  /**
   * Runs an attack while polling the agent's health. Returns the peak memory so
   * far, the longest health check latency, and the CPU time used during the
   * attack. Unlike latency, CPU time is unaffected by other load on the
   * machine.
   */
  async measure(
    attack: () => Promise<void>,
  ): Promise<{ residentMb: number; waitMs: number; cpuMs: number }> {
    const link = this.#healthLink ??= await this.dial(this.identities.root);
    const cpuBeforeMs = this.cpuMs;
    let [waitMs, isDone] = [0, false];
    const watch = async () => {
      while (!isDone) {
        const startMs = performance.now();
        await link.client.unary(HEALTH, NO_BYTES);
        waitMs = Math.max(waitMs, performance.now() - startMs);
        await pause(HEALTH_INTERVAL_MS);
      }
    };
    const watching = watch();
    try {
      await attack();
    } finally {
      isDone = true;
      await watching;
    }
    const { residentMb } = this;
    return { residentMb, waitMs, cpuMs: this.cpuMs - cpuBeforeMs };
  }

  /** Closes the health check connection. */
  close(): void {
    this.#healthLink?.close();
  }

  /** Opens a gRPC connection with the given credentials. */
  dial(tls: TlsMaterial): Promise<GrpcLink> {
    return dialGrpc({
      host: "127.0.0.1",
      port: this.port,
      tls,
      clock: createClock(),
      scheduler: createScheduler(),
      connectTimeoutMs: 60_000,
      messageSizeMaxBytes: 16 * 1024 * 1024,
    });
  }
}

/** Resolves after `ms` milliseconds. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
