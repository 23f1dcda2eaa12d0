/**
 * Runs agent processes and CLI commands, with their data and certificates in a
 * temporary directory. A process runs the executable in `PROGLOG_BIN` if that
 * variable is set, and otherwise the program from source.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { V8_FLAGS } from "../../../cli/shared/v8_flags.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { freePort } from "../../support/free_port.ts";
import {
  CommandPool,
  type CommandResult,
  needsProcess,
} from "./command_pool.ts";

export type { CommandResult };

const ROOT = join(import.meta.dirname ?? ".", "..", "..", "..");
/** The default time after which a wait counts as hung. */
const HANG_TIMEOUT_MS = 60_000;
/** Matches the errors of a command that received no response in time. */
const NO_RESPONSE = /Timed out after|respond in time|no HTTP\/2 response/;
/** The number of log lines printed for each agent when a test fails. */
const LOG_LINES = 40;

/** Options for running a CLI command. */
export interface RunOptions {
  readonly stdin?: Uint8Array<ArrayBuffer> | string;
  readonly env?: Record<string, string>;
  /** The network namespace to run in. */
  readonly namespace?: string;
  /** The command line to run. Defaults to the program under test. */
  readonly program?: readonly string[];
}

/** Options for a `Workspace`. */
export interface WorkspaceOptions {
  /**
   * Where `run` executes a command that needs no process of its own: in a
   * `CommandPool`, which is the default, or in a process, for tests of the
   * executable.
   */
  readonly commands?: "pool" | "process";
}

/**
 * A temporary directory with certificates, and the agents that a test has
 * started in it.
 */
export class Workspace {
  readonly directory: string;
  readonly #agents: AgentProcess[] = [];
  /** The processes that were started and have not exited. */
  readonly #running = new Set<Deno.ChildProcess>();
  readonly #pool: CommandPool | undefined;

  private constructor(
    directory: string,
    { commands = "pool" }: WorkspaceOptions,
  ) {
    this.directory = directory;
    this.#pool = commands === "pool" ? new CommandPool() : undefined;
  }

  /**
   * Runs `test` in a new workspace, then kills its agents and removes the
   * directory.
   */
  static async use(
    test: (workspace: Workspace) => Promise<void>,
    options: WorkspaceOptions = {},
  ): Promise<void> {
    const directory = await Deno.makeTempDir({ prefix: "proglog-e2e-" });
    const workspace = new Workspace(directory, options);
    try {
      initSecurityFiles({ directory: workspace.path("config") });
      await test(workspace);
    } catch (error) {
      workspace.#printLogs();
      await workspace.#killProcesses();
      throw error;
    } finally {
      workspace.#pool?.close();
      for (const agent of workspace.#agents) await agent.stop("SIGKILL");
      await Deno.remove(directory, { recursive: true });
    }
  }

  /**
   * Prints the end of each agent's log, because a failure may be hard to
   * reproduce.
   */
  #printLogs(): void {
    const tails = this.#agents.map((agent) =>
      `--- agent ${agent.host}:${agent.rpcPort}\n${agent.logTail}\n`
    );
    Deno.stderr.writeSync(new TextEncoder().encode(`\n${tails.join("")}`));
  }

  /**
   * Kills all processes. The clients of a failed test would otherwise keep
   * retrying, and disturb the following tests.
   */
  async #killProcesses(): Promise<void> {
    await Promise.all([...this.#running].map(async (child) => {
      sendSignal(child, "SIGKILL");
      await child.status;
    }));
  }

  /** Returns the absolute path of a file in the workspace. */
  path(name: string): string {
    return join(this.directory, name);
  }

  /** Returns the PEM texts with which a subject connects over mutual TLS. */
  readCredentials(subject = "root"): { ca: string; cert: string; key: string } {
    const read = (name: string) =>
      Deno.readTextFileSync(this.path(`config/${name}.pem`));
    return {
      ca: read("ca"),
      cert: read(`${subject}-client`),
      key: read(`${subject}-client-key`),
    };
  }

  /** Runs a CLI command and waits for it to exit. */
  async run(args: string[], options: RunOptions = {}): Promise<CommandResult> {
    const { stdin: input = "", env, namespace, program } = options;
    if (this.#pool && !namespace && !program && !needsProcess(args)) {
      return await this.#pool.run({ args, input, env: this.#getEnv(env) });
    }
    const child = this.spawn(args, options);
    if (options.stdin !== undefined) await writeAll(child, options.stdin);
    const { code, stdout, stderr } = await child.output();
    const text = new TextDecoder();
    return { code, stdout: text.decode(stdout), stderr: text.decode(stderr) };
  }

  /**
   * Asserts that the cluster rejects a command that retries until its timeout.
   * If the timeout expires before the first response, the command is repeated
   * with twice the timeout.
   */
  async assertRejected(args: string[], reason: RegExp): Promise<void> {
    let timeoutSeconds = 1;
    await until(`"${args.join(" ")}" gets a response`, async () => {
      const timeout = ["--timeout", `${timeoutSeconds}s`];
      timeoutSeconds *= 2;
      const { code, stderr } = await this.run([...args, ...timeout]);
      assert.equal(code, 1, stderr);
      if (!reason.test(stderr) && NO_RESPONSE.test(stderr)) return false;
      assert.match(stderr, reason);
      return true;
    });
  }

  /** Starts a CLI command with piped output. */
  spawn(args: string[], options: RunOptions = {}): Deno.ChildProcess {
    const { namespace, program: commandLine = program() } = options;
    const inside = namespace === undefined
      ? []
      : ["ip", "netns", "exec", namespace];
    const [command = "", ...rest] = [...inside, ...commandLine, ...args];
    const child = new Deno.Command(command, {
      args: rest,
      env: this.#getEnv(options.env),
      stdin: options.stdin === undefined ? "null" : "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
    this.#running.add(child);
    child.status.then(() => this.#running.delete(child));
    return child;
  }

  #getEnv(overrides: Record<string, string> = {}): Record<string, string> {
    return {
      CONFIG_DIR: this.path("config"),
      // A private directory keeps commands from discovering the agents of other
      // tests.
      PROGLOG_RUNTIME_DIR: this.path("run"),
      ...overrides,
    };
  }

  /** Starts an agent and waits until it is serving. */
  async agent(options: AgentProcessOptions = {}): Promise<AgentProcess> {
    const agent = await AgentProcess.start(this, options);
    this.#agents.push(agent);
    return agent;
  }
}

/** Options for starting an agent. */
export interface AgentProcessOptions {
  /** The node name. Defaults to "node1". */
  readonly name?: string;
  /** The IP address to bind. Defaults to 127.0.0.1. */
  readonly host?: string;
  /** The network namespace to run in. */
  readonly namespace?: string;
  /** The RPC port. Defaults to a free port. */
  readonly rpcPort?: number;
  /** The gossip port. Defaults to a free port. */
  readonly gossipPort?: number;
  readonly args?: string[];
  readonly dataDirectory?: string;
  readonly env?: Record<string, string>;
  /** The command line to run. Defaults to the program under test. */
  readonly program?: readonly string[];
}

/** A `proglog agent` process and its captured log. */
export class AgentProcess {
  readonly host: string;
  readonly rpcPort: number;
  readonly gossipPort: number;
  readonly #child: Deno.ChildProcess;
  #log = "";
  readonly #reading: Promise<void>;

  /**
   * Starts an agent and waits until it is serving. Throws if it exits first.
   */
  static async start(
    workspace: Workspace,
    options: AgentProcessOptions,
  ): Promise<AgentProcess> {
    const { name = "node1", host = "127.0.0.1" } = options;
    const { namespace, env, program } = options;
    const rpcPort = options.rpcPort ?? await freePort();
    const gossipPort = options.gossipPort ?? await freePort();
    const { args = [] } = options;
    const given = args.map((word) => word.split("=")[0]);
    // --rpc-addr includes a port.
    if (given.includes("--rpc-addr")) given.push("--rpc-port");
    const defaults = Object.entries({
      "--node-name": name,
      "--data-dir": options.dataDirectory ?? workspace.path(name),
      "--bind-addr": `${host}:${gossipPort}`,
      "--rpc-port": `${rpcPort}`,
      "--http-addr": "127.0.0.1:0",
    }).filter(([flag]) => !given.includes(flag));
    const child = workspace.spawn(["agent", ...defaults.flat(), ...args], {
      ...(namespace === undefined ? {} : { namespace }),
      ...(env === undefined ? {} : { env }),
      ...(program === undefined ? {} : { program }),
    });
    const agent = new AgentProcess(child, { host, rpcPort, gossipPort });
    await agent.#untilServing();
    return agent;
  }

  private constructor(
    child: Deno.ChildProcess,
    address: { host: string; rpcPort: number; gossipPort: number },
  ) {
    this.#child = child;
    this.host = address.host;
    this.rpcPort = address.rpcPort;
    this.gossipPort = address.gossipPort;
    this.#reading = this.#readLog();
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Resolves to the exit code when the process exits. */
  get exited(): Promise<number> {
    return this.#child.status.then(({ code }) => code);
  }

  /** Everything that the agent has written to stderr so far. */
  get log(): string {
    return this.#log;
  }

  /** The last lines of the log. */
  get logTail(): string {
    return this.#log.trimEnd().split("\n").slice(-LOG_LINES).join("\n");
  }

  /** The `--addr` flag that points a client command at this agent. */
  get address(): string[] {
    return ["--addr", `${this.host}:${this.rpcPort}`];
  }

  /** Sends a signal without waiting for the process to exit. */
  kill(signal: Deno.Signal): void {
    this.#child.kill(signal);
  }

  /**
   * Sends a signal, waits for the process to exit, and returns its exit code.
   * The process may have exited already.
   */
  async stop(signal: Deno.Signal): Promise<number> {
    sendSignal(this.#child, signal);
    const { code } = await this.#child.status;
    await this.#reading;
    return code;
  }

  /** Waits until the log contains `text`. */
  async untilLogged(text: string, timeoutMs?: number): Promise<void> {
    const hasLogged = () => this.#log.includes(text);
    await until(`the agent logs "${text}"`, hasLogged, timeoutMs);
  }

  async #untilServing(): Promise<void> {
    let hasExited = false;
    this.#child.status.then(() => hasExited = true);
    await until(
      "the agent is serving",
      () => this.#log.includes("serving") || hasExited,
    );
    if (hasExited) throw new Error(`The agent did not start:\n${this.#log}`);
  }

  async #readLog(): Promise<void> {
    const text = this.#child.stderr.pipeThrough(new TextDecoderStream());
    await this.#child.stdout.cancel();
    for await (const chunk of text) this.#log += chunk;
  }
}

const POLL_MS = 20;
/** The longest pause between two checks, unless a check takes longer. */
const BACKOFF_MS_MAX = 250;

/**
 * Polls a condition until it is true, and throws after `timeoutMs` (60 s by
 * default). To limit the CPU time of polling, the pause after a check grows
 * with the time already waited, and is at least as long as the check itself.
 */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = HANG_TIMEOUT_MS,
): Promise<void> {
  const startMs = performance.now();
  for (;;) {
    const checkStartMs = performance.now();
    if (await condition()) return;
    const nowMs = performance.now();
    if (nowMs - startMs > timeoutMs) {
      throw new Error(`Timed out after ${timeoutMs} ms waiting until ${what}`);
    }
    const backoffMs = Math.min((nowMs - startMs) / 5, BACKOFF_MS_MAX);
    const pauseMs = Math.max(POLL_MS, backoffMs, nowMs - checkStartMs);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** Returns the command line that runs the program under test. */
export function program(): string[] {
  const executable = Deno.env.get("PROGLOG_BIN");
  return executable === undefined ? programFromSource(ROOT) : [executable];
}

/**
 * Returns the command line that runs the program from the source tree in
 * `sources`.
 */
export function programFromSource(sources: string): string[] {
  const main = join(sources, "cli", "main.ts");
  return [Deno.execPath(), "run", V8_FLAGS, "-A", "--quiet", main];
}

/** Sends a signal to a process, unless it has exited. */
function sendSignal(child: Deno.ChildProcess, signal: Deno.Signal): void {
  try {
    child.kill(signal);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
  }
}

async function writeAll(
  child: Deno.ChildProcess,
  input: Uint8Array | string,
): Promise<void> {
  const bytes = typeof input === "string"
    ? new TextEncoder().encode(input)
    : input;
  const writer = child.stdin.getWriter();
  try {
    await writer.write(bytes);
    await writer.close();
  } catch (error) {
    if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
  }
}
