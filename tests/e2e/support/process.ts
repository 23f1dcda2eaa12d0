/**
 * Real processes for end-to-end tests: agents with data and certificates in a
 * directory of their own, and client verbs. Runs `PROGLOG_BIN` where it is set
 * (the executable), else the program from source.
 */
import { join } from "node:path";
import { V8_FLAGS } from "../../../cli/shared/v8_flags.ts";
import { freePort } from "../../support/free_port.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..", "..");
const READY_TIMEOUT_MS = 20_000;
/** So much of each agent's log is shown for a failure. */
const LOG_LINES = 40;

export interface Finished {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  readonly stdin?: Uint8Array | string;
  readonly env?: Record<string, string>;
  /** Network namespace to run in. */
  readonly namespace?: string;
  /** Default: the program under test. */
  readonly program?: readonly string[];
}

/** A directory, its certificates, and the processes that a test started. */
export class Workspace {
  readonly directory: string;
  readonly #agents: AgentProcess[] = [];

  private constructor(directory: string) {
    this.directory = directory;
  }

  /** Runs `test` in a fresh workspace with certificates, and cleans up after it. */
  static async use(
    test: (workspace: Workspace) => Promise<void>,
  ): Promise<void> {
    const directory = await Deno.makeTempDir({ prefix: "proglog-e2e-" });
    const workspace = new Workspace(directory);
    try {
      const init = await workspace.run(["certs", "init"]);
      if (init.code !== 0) throw new Error(init.stderr);
      await test(workspace);
    } catch (error) {
      workspace.#tellLogs();
      throw error;
    } finally {
      for (const agent of workspace.#agents) await agent.end("SIGKILL");
      await Deno.remove(directory, { recursive: true });
    }
  }

  /** What the agents said last: a test that failed once may not do so again. */
  #tellLogs(): void {
    const words = this.#agents.map((agent) =>
      `--- agent ${agent.host}:${agent.rpcPort}\n${agent.logTail}\n`
    );
    Deno.stderr.writeSync(new TextEncoder().encode(`\n${words.join("")}`));
  }

  path(name: string): string {
    return join(this.directory, name);
  }

  /** Runs a verb to its end. */
  async run(args: string[], options: RunOptions = {}): Promise<Finished> {
    const child = this.spawn(args, options);
    if (options.stdin !== undefined) await writeAll(child, options.stdin);
    const { code, stdout, stderr } = await child.output();
    const text = new TextDecoder();
    return { code, stdout: text.decode(stdout), stderr: text.decode(stderr) };
  }

  spawn(args: string[], options: RunOptions = {}): Deno.ChildProcess {
    const { namespace, program: asked = program() } = options;
    const inside = namespace === undefined
      ? []
      : ["ip", "netns", "exec", namespace];
    const [command = "", ...rest] = [...inside, ...asked, ...args];
    return new Deno.Command(command, {
      args: rest,
      env: {
        CONFIG_DIR: this.path("config"),
        // Agents of other tests are not found there.
        PROGLOG_RUNTIME_DIR: this.path("run"),
        ...options.env,
      },
      stdin: options.stdin === undefined ? "null" : "piped",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
  }

  /** Starts an agent and waits until it serves. */
  async agent(options: AgentProcessOptions = {}): Promise<AgentProcess> {
    const agent = await AgentProcess.start(this, options);
    this.#agents.push(agent);
    return agent;
  }
}

export interface AgentProcessOptions {
  readonly name?: string;
  /** Default: 127.0.0.1. */
  readonly host?: string;
  /** Network namespace to run in. */
  readonly namespace?: string;
  /** Given again for a restart; chosen otherwise. */
  readonly rpcPort?: number;
  /** Chosen where it is not given. */
  readonly gossipPort?: number;
  readonly args?: string[];
  readonly dataDirectory?: string;
  readonly env?: Record<string, string>;
  /** Default: the program under test. */
  readonly program?: readonly string[];
}

export class AgentProcess {
  readonly host: string;
  readonly rpcPort: number;
  readonly gossipPort: number;
  readonly #child: Deno.ChildProcess;
  #log = "";
  readonly #reading: Promise<void>;

  static async start(
    workspace: Workspace,
    options: AgentProcessOptions,
  ): Promise<AgentProcess> {
    const { name = "node1", host = "127.0.0.1" } = options;
    const { namespace, env, program } = options;
    const rpcPort = options.rpcPort ?? await freePort();
    const gossipPort = options.gossipPort ?? await freePort();
    const child = workspace.spawn([
      "agent",
      "--node-name",
      name,
      "--data-dir",
      options.dataDirectory ?? workspace.path(name),
      "--bind-addr",
      `${host}:${gossipPort}`,
      "--rpc-port",
      `${rpcPort}`,
      "--http-addr",
      "127.0.0.1:0",
      ...options.args ?? [],
    ], {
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
    place: { host: string; rpcPort: number; gossipPort: number },
  ) {
    this.#child = child;
    this.host = place.host;
    this.rpcPort = place.rpcPort;
    this.gossipPort = place.gossipPort;
    this.#reading = this.#readLog();
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Its exit code, when it has ended by itself or by a signal. */
  get ended(): Promise<number> {
    return this.#child.status.then(({ code }) => code);
  }

  /** What it has written to stderr so far. */
  get log(): string {
    return this.#log;
  }

  get logTail(): string {
    return this.#log.trimEnd().split("\n").slice(-LOG_LINES).join("\n");
  }

  /** For client verbs. */
  get address(): string[] {
    return ["--addr", `${this.host}:${this.rpcPort}`];
  }

  kill(signal: Deno.Signal): void {
    this.#child.kill(signal);
  }

  /** Sends a signal and waits for the end; no error if it ended before. */
  async end(signal: Deno.Signal): Promise<number> {
    try {
      this.#child.kill(signal);
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
    }
    const { code } = await this.#child.status;
    await this.#reading;
    return code;
  }

  /** Waits until the log has a text. */
  async untilLogged(text: string, timeoutMs?: number): Promise<void> {
    const hasLogged = () => this.#log.includes(text);
    await until(`the agent logs "${text}"`, hasLogged, timeoutMs);
  }

  async #untilServing(): Promise<void> {
    let hasEnded = false;
    this.#child.status.then(() => hasEnded = true);
    await until(
      "the agent serves",
      () => this.#log.includes("serving") || hasEnded,
    );
    if (hasEnded) throw new Error(`The agent did not start:\n${this.#log}`);
  }

  async #readLog(): Promise<void> {
    const text = this.#child.stderr.pipeThrough(new TextDecoderStream());
    await this.#child.stdout.cancel();
    for await (const chunk of text) this.#log += chunk;
  }
}

const POLL_MS = 20;

/**
 * Polls a condition of another process; fails with words after 20 s. What takes long
 * to ask, as a verb does, is asked half of the time.
 */
export async function until(
  what: string,
  holds: () => boolean | Promise<boolean>,
  timeoutMs = READY_TIMEOUT_MS,
): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const askedMs = performance.now();
    if (await holds()) return;
    const nowMs = performance.now();
    if (nowMs > deadline) {
      throw new Error(`Waited ${timeoutMs} ms in vain until ${what}`);
    }
    const pauseMs = Math.max(POLL_MS, nowMs - askedMs);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** The command line of the program under test. */
export function program(): string[] {
  const executable = Deno.env.get("PROGLOG_BIN");
  return executable === undefined ? programIn(ROOT) : [executable];
}

/** The program from the sources in a directory. */
export function programIn(sources: string): string[] {
  const main = join(sources, "cli", "main.ts");
  return [Deno.execPath(), "run", V8_FLAGS, "-A", "--quiet", main];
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
