/**
 * Runs HashiCorp's `serf agent` as a child process, for interoperability tests.
 */
import { freePort } from "./free_port.ts";

/** A member in the output of `serf members -format=json`. */
export interface SerfMemberLine {
  readonly name: string;
  readonly addr: string;
  readonly status: string;
  readonly tags: Readonly<Record<string, string>>;
}

/** Timeout of a serf command, in seconds. */
const COMMAND_TIMEOUT_SECONDS = 20;

/** The options of `SerfAgent.start`. */
export interface SerfAgentOptions {
  readonly name: string;
  /** The address of a member to join. */
  readonly join?: string;
  readonly args?: readonly string[];
  /** The address to bind. Defaults to 127.0.0.1. */
  readonly host?: string;
  /** The network namespace to run in. */
  readonly namespace?: string;
  readonly port?: number;
  readonly rpcPort?: number;
}

/** A running Serf agent. */
export class SerfAgent {
  readonly name: string;
  readonly address: string;
  readonly #process: Deno.ChildProcess;
  readonly #rpc: string;
  readonly #namespace: string | undefined;
  readonly #log: Promise<string>;

  private constructor(
    options: SerfAgentOptions,
    process: Deno.ChildProcess,
    ports: { address: string; rpc: string },
  ) {
    this.name = options.name;
    this.address = ports.address;
    this.#rpc = ports.rpc;
    this.#namespace = options.namespace;
    this.#process = process;
    this.#log = new Response(process.stdout).text();
  }

  /** Starts an agent and waits until it responds to commands. */
  static async start(options: SerfAgentOptions): Promise<SerfAgent> {
    const port = options.port ?? await freePort();
    const address = `${options.host ?? "127.0.0.1"}:${port}`;
    const rpc = `127.0.0.1:${options.rpcPort ?? await freePort()}`;
    const join = options.join === undefined
      ? []
      : [`-retry-join=${options.join}`];
    const args = [
      "agent",
      `-node=${options.name}`,
      `-bind=${address}`,
      `-rpc-addr=${rpc}`,
      "-profile=local",
      "-retry-interval=1s",
      ...join,
      ...(options.args ?? []),
    ];
    const process = command(options.namespace, "serf", args, "piped").spawn();
    const agent = new SerfAgent(options, process, { address, rpc });
    await until(`${options.name} responds`, async () => {
      const { code } = await agent.run("info");
      return code === 0;
    });
    return agent;
  }

  /** Runs a serf command against this agent. */
  async run(
    subcommand: string,
    ...args: string[]
  ): Promise<{ code: number; text: string }> {
    const all = [subcommand, `-rpc-addr=${this.#rpc}`, ...args];
    const timeoutArgs = [
      "-k",
      "1",
      `${COMMAND_TIMEOUT_SECONDS}`,
      "serf",
      ...all,
    ];
    const output = await command(
      this.#namespace,
      "timeout",
      timeoutArgs,
      "piped",
    )
      .output();
    return {
      code: output.code,
      text: new TextDecoder().decode(output.stdout),
    };
  }

  /** Returns the members that the agent knows. */
  async members(): Promise<SerfMemberLine[]> {
    const { text } = await this.run("members", "-format=json");
    return JSON.parse(text).members;
  }

  /**
   * Returns the status of member `name`, such as "alive" or "failed", or "none"
   * if it is unknown.
   */
  async statusOf(name: string): Promise<string> {
    const member = (await this.members()).find((candidate) =>
      candidate.name === name
    );
    return member?.status ?? "none";
  }

  /** Kills the agent and returns its log. */
  async kill(): Promise<string> {
    try {
      this.#process.kill("SIGKILL");
    } catch (error) {
      // The process has already exited, as it does after a leave.
      if (!(error instanceof TypeError)) throw error;
    }
    await this.#process.status;
    return await this.#log;
  }
}

/**
 * Polls until `condition` is true and returns the elapsed milliseconds. Throws
 * on timeout.
 */
export async function until(
  description: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = 30_000,
): Promise<number> {
  const startedAtMs = Date.now();
  while (!(await condition())) {
    if (Date.now() - startedAtMs > timeoutMs) {
      throw new Error(
        `Timed out after ${timeoutMs} ms waiting until ${description}`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  return Date.now() - startedAtMs;
}

/**
 * Returns a command that runs program `name`, inside a network namespace if one
 * is given.
 */
export function command(
  namespace: string | undefined,
  name: string,
  args: readonly string[],
  stdout: "piped" | "null",
): Deno.Command {
  const inside = namespace === undefined
    ? [name, ...args]
    : ["ip", "netns", "exec", namespace, name, ...args];
  return new Deno.Command(inside[0]!, {
    args: inside.slice(1),
    stdin: "null",
    stdout,
    stderr: "null",
  });
}
