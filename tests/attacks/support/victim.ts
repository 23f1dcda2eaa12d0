/**
 * One agent under attack: how much memory it has, how long it keeps a client
 * waiting who asks for its health all the time, and whether it still lives.
 */
import assert from "node:assert/strict";
import { dialGrpc, GrpcLink } from "../../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import type { TlsMaterial } from "../../../net/transport/types.ts";
import { type AgentProcess, Workspace } from "../../e2e/support/process.ts";
import { readTestCertificates } from "../../support/test_certificates.ts";

/** What an agent may have had at most after any of the attacks here. */
export const MEMORY_MAX_MB = 300;
const HEALTH = "/grpc.health.v1.Health/Check";
/** On a machine that others keep busy; alone it is some hundred times less. */
export const WAIT_MAX_MS = 20_000;
const ASK_INTERVAL_MS = 20;
const NO_BYTES = new Uint8Array(0);

export interface Identities {
  readonly root: TlsMaterial;
  readonly nobody: TlsMaterial;
}

export function identitiesOf(workspace: Workspace): Identities {
  return readTestCertificates(workspace.path("config"));
}

/** Starts one agent with certificates for the tests of a file. */
export async function withVictim(
  test: (victim: Victim) => Promise<void>,
): Promise<void> {
  await Workspace.use(async (workspace) => {
    const victim = new Victim(await workspace.agent(), workspace);
    await test(victim).finally(() => victim.close());
  });
}

export class Victim {
  readonly agent: AgentProcess;
  readonly workspace: Workspace;
  readonly identities: Identities;
  /** On which the health is asked for. */
  #watching: GrpcLink | undefined;

  constructor(agent: AgentProcess, workspace: Workspace) {
    this.agent = agent;
    this.workspace = workspace;
    this.identities = identitiesOf(workspace);
  }

  get port(): number {
    return this.agent.rpcPort;
  }

  /** The most that was resident since the agent began. */
  get residentMb(): number {
    const status = Deno.readTextFileSync(`/proc/${this.agent.pid}/status`);
    const kib = /VmHWM:\s+(\d+)/.exec(status)?.[1];
    assert.ok(kib !== undefined, "The agent is gone");
    return Number(kib) * 1024 / 1e6;
  }

  /** What the agent has computed so far, in steps of 10 ms. */
  get cpuMs(): number {
    const stat = Deno.readTextFileSync(`/proc/${this.agent.pid}/stat`);
    const [, user, system] = /\) (?:\S+ ){11}(\d+) (\d+) /.exec(stat) ?? [];
    return 10 * (Number(user) + Number(system));
  }

  /**
   * Runs an attack; the most memory so far and the longest wait while it runs, and
   * what the agent computed, which other work on the machine does not change.
   */
  async under(
    attack: () => Promise<void>,
  ): Promise<{ residentMb: number; waitMs: number; cpuMs: number }> {
    const link = this.#watching ??= await this.dial(this.identities.root);
    const cpuBeforeMs = this.cpuMs;
    let [waitMs, isOver] = [0, false];
    const watch = async () => {
      while (!isOver) {
        const startMs = performance.now();
        await link.client.unary(HEALTH, NO_BYTES);
        waitMs = Math.max(waitMs, performance.now() - startMs);
        await pause(ASK_INTERVAL_MS);
      }
    };
    const watching = watch();
    try {
      await attack();
    } finally {
      isOver = true;
      await watching;
    }
    const { residentMb } = this;
    return { residentMb, waitMs, cpuMs: this.cpuMs - cpuBeforeMs };
  }

  close(): void {
    this.#watching?.close();
  }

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

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
