/** Runs the programs and servers that the benchmarks need. */
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";

/** The Debian packages of the programs that a system may lack. */
const PACKAGES: Readonly<Record<string, string>> = {
  "gcc": "gcc",
  "go": "golang-go",
  "ip": "iproute2",
  "losetup": "mount",
  "mkfs.ext4": "e2fsprogs",
  "protoc": "protobuf-compiler",
  "redis-server": "redis-server",
  "ss": "iproute2",
  "unshare": "util-linux",
};
const LOG_TAIL_LINES = 10;

/** Runs a command and returns its output. Throws if it is missing or fails. */
export async function run(
  [command = "", ...args]: readonly string[],
  options: Pick<Deno.CommandOptions, "cwd" | "env"> = {},
): Promise<string> {
  let output: Deno.CommandOutput;
  try {
    output = await new Deno.Command(command, { args, ...options }).output();
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
    const name = PACKAGES[command];
    const hint = name === undefined ? "" : ` (Debian package ${name})`;
    throw new Error(`Cannot run ${command}: it is not installed${hint}`);
  }
  const text = new TextDecoder();
  if (output.success) return text.decode(output.stdout).trim();
  throw new Error(`${command} failed: ${text.decode(output.stderr).trim()}`);
}

/** A background process. It is killed at the latest when this process exits. */
export class Daemon {
  readonly pid: number;
  readonly #child: ChildProcess;
  readonly #logPath: string;
  readonly #exited: Promise<unknown>;
  readonly #kill = () => void this.#child.kill("SIGKILL");

  /** Starts a command, and appends its output to the file `logPath`. */
  constructor(
    [command = "", ...args]: readonly string[],
    { logPath, env }: {
      readonly logPath: string;
      readonly env?: Record<string, string>;
    },
  ) {
    const log = openSync(logPath, "a");
    this.#child = spawn(command, args, {
      stdio: ["ignore", log, log],
      env: { ...Deno.env.toObject(), ...env },
    });
    closeSync(log);
    this.pid = this.#child.pid ?? NaN;
    this.#logPath = logPath;
    this.#exited = new Promise((resolve) => this.#child.once("exit", resolve));
    addEventListener("unload", this.#kill);
  }

  /** Throws the end of the process's output if the process has exited. */
  assertRunning(): void {
    const { exitCode, signalCode, spawnargs } = this.#child;
    if (exitCode === null && signalCode === null) return;
    throw new Error(`${spawnargs.join(" ")} exited:\n${this.logTail}`);
  }

  /** The last lines of the process's output. */
  get logTail(): string {
    const lines = readFileSync(this.#logPath, "utf8").trimEnd().split("\n");
    return lines.slice(-LOG_TAIL_LINES).join("\n");
  }

  /** Sends a signal and waits for the process to exit. */
  async stop(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<void> {
    this.#child.kill(signal);
    await this.#exited;
    removeEventListener("unload", this.#kill);
  }
}
