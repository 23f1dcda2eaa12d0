/**
 * Starts a throwaway agent for the tests of an application.
 *
 * ```ts
 * await using agent = await startTestAgent();
 * await agent.client.produce("hello");
 * ```
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import {
  type Checks,
  listOf,
  milliseconds,
  optional,
  readOptions,
  text,
} from "../../core/text/arguments.ts";
import { ProglogError } from "../../core/errors.ts";
import { TAG_KAFKA_ADDRESS } from "../../core/membership/node_view.ts";
import type { ProglogClient } from "./client.ts";
import { createClient } from "./connect.ts";
import { checkArgumentCount } from "./arguments.ts";

/** The options of {@link startTestAgent}. */
export interface TestAgentOptions {
  /**
   * The path of the `proglog` executable. By default it is searched for in
   * `node_modules/.bin` of the working directory and its parents, then in PATH.
   */
  readonly executable?: string;
  /** Additional flags for `proglog agent`. Defaults to none. */
  readonly args?: readonly string[];
  /**
   * Time limit in milliseconds for the agent to become ready. Defaults to
   * 60,000.
   */
  readonly startTimeoutMs?: number;
}

/** An empty single-node cluster on loopback, without TLS. */
export interface TestAgent extends AsyncDisposable {
  /**
   * The agent's "host:port", as used in `createClient({ addrs: [agent.addr]
   * })`.
   */
  readonly addr: string;
  /**
   * The "host:port" for Kafka clients, without TLS and with `--kafka-defaults`. If `args`
   * has `--kafka-addr`, it is that listener's address, or "" for none.
   */
  readonly kafkaAddr: string;
  /** The base URL for HTTP clients and for the resumable store. */
  readonly url: string;
  /**
   * The environment variables that point `createClient()` and the command line
   * at this agent.
   */
  readonly env: Readonly<Record<string, string>>;
  /** A client of this agent. `stop` closes it. */
  readonly client: ProglogClient;
  /** Stops the agent and deletes its data. It may be called more than once. */
  stop(): Promise<void>;
}

const OPTION_CHECKS = {
  executable: optional(text),
  args: optional(listOf(text)),
  startTimeoutMs: optional(milliseconds),
} satisfies Checks<TestAgentOptions>;

const START_TIMEOUT_DEFAULT_MS = 60_000;
/** Maximum number of characters of the agent's stderr in a startup error. */
const STDERR_CHARS_MAX = 4_000;

/**
 * A shell script that runs the agent until its own stdin closes, and then
 * removes the directory. The operating system closes that pipe when the test
 * process exits, even after a crash.
 */
const SUPERVISOR_SCRIPT = `
directory=$1
shift
exec 3<&0 4>&2 2>/dev/null
"$@" </dev/null 2>&4 3<&- 4>&- &
agent=$!
exec 4>&-
{ read -r _ <&3; kill -KILL "$agent"; } &
watcher=$!
wait "$agent"
kill "$watcher"
wait "$watcher"
command -p rm -rf -- "$directory"
`;

/**
 * Starts an agent with free ports and a temporary directory, and resolves when
 * it accepts writes. The user's proglog settings do not affect it. If `stop` is
 * never called, the agent exits with this process. Requires Linux or macOS.
 *
 * @throws {ProglogError} `not_found` if the executable cannot be found, or
 *   `unavailable` if the agent exits or does not start in time.
 */
export async function startTestAgent(
  options: TestAgentOptions = {},
): Promise<TestAgent> {
  checkArgumentCount("startTestAgent()", arguments, ["options"]);
  const {
    executable = findExecutable(),
    args = [],
    startTimeoutMs = START_TIMEOUT_DEFAULT_MS,
  } = readOptions(options, OPTION_CHECKS, { call: "startTestAgent()" });
  const agent = new AgentProcess(executable, args);
  let addr: string;
  let kafkaAddr: string;
  try {
    addr = await agent.waitForAddress(startTimeoutMs);
    const probeClient = createClient({
      addrs: [addr],
      timeoutMs: startTimeoutMs,
    });
    // Only a leader responds to this call, so it waits for the election.
    const [member] = await probeClient.logs.describe("default")
      .then(() => probeClient.members()).finally(() => probeClient.close());
    kafkaAddr = member?.tags[TAG_KAFKA_ADDRESS] ?? "";
  } catch (error) {
    await agent.stop();
    throw error;
  }
  agent.setRefState("unref");
  const client = createClient({ addrs: [addr] });
  const stop = (): Promise<void> => client.close().then(() => agent.stop());
  const env = {
    PROGLOG_ADDR: addr,
    PROGLOG_INSECURE: "true",
    PROGLOG_CONFIG_DIR: agent.directory,
  };
  const url = `http://${addr}`;
  const addresses = { addr, kafkaAddr, url };
  return { ...addresses, env, client, stop, [Symbol.asyncDispose]: stop };
}

function findExecutable(): string {
  const directories: string[] = [];
  for (let current = process.cwd();; current = dirname(current)) {
    directories.push(join(current, "node_modules", ".bin"));
    if (current === dirname(current)) break;
  }
  directories.push(...(process.env["PATH"] ?? "").split(delimiter));
  const executablePath = directories.filter((directory) => directory !== "")
    .map((directory) => join(directory, "proglog"))
    .find((path) => existsSync(path));
  if (executablePath !== undefined) return executablePath;
  throw new ProglogError(
    "not_found",
    'Cannot start a test agent: proglog is not in node_modules/.bin or PATH. Install the package "proglog", or set the option executable',
  );
}

/** An agent process and the script that supervises it. */
class AgentProcess {
  readonly directory: string = mkdtempSync(join(tmpdir(), "proglog-test-"));
  readonly #child: ChildProcess;
  readonly #closed: Promise<void>;
  #stderrTail = "";

  constructor(executable: string, args: readonly string[]) {
    const { directory } = this;
    const command = [
      ...[executable, "agent", "--insecure", "--bootstrap"],
      ...["--data-dir", join(directory, "data"), "--fsync", "never"],
      ...["--rpc-port", "0", "--bind-addr", "127.0.0.1:0"],
      ...args.some((arg) => /^--kafka-addr(=|$)/.test(arg))
        ? []
        : ["--kafka-addr", "127.0.0.1:0", "--kafka-defaults"],
      ...["--http-addr", "none", ...args],
      ...["--log-format", "json", "--log-level", "info"],
    ];
    // In its own process group, the supervisor survives Ctrl-C and cleans up.
    this.#child = spawn("/bin/sh", [
      "-c",
      SUPERVISOR_SCRIPT,
      "sh",
      directory,
      ...command,
    ], {
      env: createIsolatedEnvironment(directory),
      stdio: ["pipe", "ignore", "pipe"],
      detached: true,
    });
    this.#closed = new Promise((resolve) => {
      this.#child.on("close", () => resolve()).on("error", ({ message }) => {
        this.#stderrTail += message;
        resolve();
      });
    });
    this.#child.stderr?.setEncoding("utf8");
  }

  /** Returns the address that the agent logs when it listens. */
  waitForAddress(timeoutMs: number): Promise<string> {
    let timer: ReturnType<typeof setTimeout>;
    return new Promise<string>((resolve, reject) => {
      const fail = (reason: string): void => {
        const message =
          `Cannot start a test agent: ${reason}\n${this.#stderrTail}`;
        reject(new ProglogError("unavailable", message.trimEnd()));
      };
      timer = setTimeout(
        fail,
        timeoutMs,
        `it was not ready in ${timeoutMs} ms`,
      );
      void this.#closed.then(() => fail("it exited"));
      // Keep reading after the address is found, because a full pipe would
      // block the agent.
      this.#child.stderr?.on("data", (chunk: string) => {
        const output = this.#stderrTail + chunk;
        this.#stderrTail = output.slice(-STDERR_CHARS_MAX);
        const address = /"rpc_addr":"([^"]+)"/.exec(output)?.[1];
        if (address !== undefined) resolve(address);
      });
    }).finally(() => clearTimeout(timer));
  }

  /** Sets whether the agent keeps this process from exiting. */
  setRefState(method: "ref" | "unref"): void {
    const child = this.#child;
    for (const handle of [child, child.stdin, child.stderr]) {
      (handle as Partial<Pick<ChildProcess, "ref" | "unref">>)?.[method]?.();
    }
  }

  async stop(): Promise<void> {
    this.setRefState("ref");
    this.#child.stdin?.destroy();
    await this.#closed;
    // The directory remains if the supervisor could not start.
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Returns this process's environment without the user's proglog settings. */
function createIsolatedEnvironment(
  directory: string,
): Record<string, string | undefined> {
  const inheritedVariables = Object.entries(process.env).filter(([name]) =>
    !name.startsWith("PROGLOG_") || name === "PROGLOG_CACHE_DIR"
  );
  return {
    ...Object.fromEntries(inheritedVariables),
    PROGLOG_CONFIG_DIR: directory,
    // Keep other commands from discovering this agent as the machine's local
    // agent.
    PROGLOG_RUNTIME_DIR: directory,
    RUNTIME_DIRECTORY: directory,
  };
}
