/**
 * Runs a user's shell command with the usual Unix semantics:
 *
 * 1. The command ends when the shell exits, even if a background process keeps
 *    its pipes open.
 * 2. Its output passes through unchanged. If stdout is captured instead, it is read
 *    to its end, as in a command substitution.
 * 3. Termination sends SIGTERM to all of its processes, then SIGKILL after a
 *    grace period.
 * 4. It inherits the environment of proglog's caller.
 */
import { concatBytes } from "../../core/bytes/bytes.ts";
import { getErrorMessage, ProglogError } from "../../core/errors.ts";
import { restoreCallerVariables } from "./process.ts";
import { StderrRelay } from "./stderr_relay.ts";
import {
  processGroup,
  processTree,
  terminateAll,
  type TerminationOptions,
} from "./termination.ts";

/**
 * The exit statuses of a shell that cannot execute, or cannot find, a program.
 */
const EXIT_CANNOT_EXECUTE = 126;
const EXIT_NOT_FOUND = 127;

/** The options of {@link runShell}. */
export interface ShellOptions extends TerminationOptions {
  /** The data for the command's stdin. The command need not read all of it. */
  readonly input: Uint8Array;
  /** Variables to add to its environment. */
  readonly env: Readonly<Record<string, string>>;
  /**
   * Whether to run the command in its own session and process group, out of
   * reach of Ctrl-C, and to record the last line of its stderr. By default it
   * shares this process's group, terminal and stderr.
   */
  readonly isDetached?: boolean;
  /** A signal that terminates the command and its descendants when aborted. */
  readonly terminate?: AbortSignal;
  /**
   * Maximum number of bytes of stdout to capture. If the command writes more, its
   * stdout is closed. By default, stdout is inherited.
   */
  readonly outputBytesMax?: number;
}

/** How a command ended. */
export interface ShellResult {
  /** The exit status; 128 plus the signal's number if a signal killed the shell. */
  readonly code: number;
  /** The signal that killed the shell, if any. */
  readonly signal: string | undefined;
  /** Whether `terminate` was aborted before the command ended. */
  readonly wasTerminated: boolean;
  /** Whether that happened after the shell had exited, while its captured stdout was open. */
  readonly wasOutputOpen?: boolean;
  /** The last non-blank line of a detached command's stderr, or "". */
  readonly lastErrorLine: string;
  /** The captured stdout. It is absent without `outputBytesMax`. */
  readonly output?: Uint8Array | "too_large";
}

/**
 * Runs `command` with sh and waits for it to exit. If the command is
 * terminated, it also waits for the command's other processes. Throws
 * `unavailable` if sh cannot be started.
 */
export async function runShell(
  command: string,
  options: ShellOptions,
): Promise<ShellResult> {
  const { input, isDetached = false, terminate, outputBytesMax } = options;
  const child = spawnShell(command, options);
  const stderr = isDetached ? new StderrRelay(child.stderr) : undefined;
  const stdout = outputBytesMax === undefined
    ? undefined
    : new OutputCapture(child.stdout, outputBytesMax);
  void writeInput(child.stdin, input);
  let termination: Promise<void> | undefined;
  const onAbort = () => {
    const processes = (isDetached ? processGroup : processTree)(child.pid);
    termination = terminateAll(processes, options);
  };
  if (terminate?.aborted) onAbort();
  else terminate?.addEventListener("abort", onAbort, { once: true });
  const { code, signal } = await child.status;
  const hasExitedFirst = !terminate?.aborted;
  // Once the shell has exited, only a process group identifies its descendants.
  if (!isDetached) terminate?.removeEventListener("abort", onAbort);
  const output = stdout && await stdout.finish(terminate);
  const wasOutputOpen = hasExitedFirst && output === "interrupted";
  terminate?.removeEventListener("abort", onAbort);
  await termination;
  await stderr?.drain();
  return {
    code,
    signal: signal ?? undefined,
    wasTerminated: termination !== undefined || output === "interrupted",
    ...(wasOutputOpen && { wasOutputOpen }),
    ...(output !== undefined && output !== "interrupted" && { output }),
    lastErrorLine: stderr?.getLastLine() ?? "",
  };
}

/** Collects the stdout of a child, up to a limit. */
class OutputCapture {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  readonly #output: Promise<Uint8Array | "too_large">;

  constructor(stream: ReadableStream<Uint8Array>, bytesMax: number) {
    this.#reader = stream.getReader();
    this.#output = this.#read(bytesMax);
  }

  /** Returns the output once every process has closed it, unless `signal` is aborted. */
  async finish(
    signal: AbortSignal | undefined,
  ): Promise<Uint8Array | "too_large" | "interrupted"> {
    const cancel = () => void this.#reader.cancel();
    if (signal?.aborted) cancel();
    signal?.addEventListener("abort", cancel);
    const output = await this.#output;
    signal?.removeEventListener("abort", cancel);
    return signal?.aborted ? "interrupted" : output;
  }

  async #read(bytesMax: number): Promise<Uint8Array | "too_large"> {
    const chunks: Uint8Array[] = [];
    for (let sizeBytes = 0; sizeBytes <= bytesMax;) {
      const { done, value } = await this.#reader.read();
      if (done) return concatBytes(chunks);
      // A short chunk would keep its whole buffer alive.
      chunks.push(value.slice());
      sizeBytes += value.length;
    }
    await this.#reader.cancel();
    return "too_large";
  }
}

/** Describes an exit, as in "exited with status 3" or "was killed by SIGSEGV". */
export function describeExit({ code, signal }: ShellResult): string {
  if (signal !== undefined) return `was killed by ${signal}`;
  if (code === EXIT_NOT_FOUND) return `exited with status ${code} (not found)`;
  if (code === EXIT_CANNOT_EXECUTE) {
    return `exited with status ${code} (not executable)`;
  }
  return `exited with status ${code}`;
}

/** Reports whether the exit status means that the shell could not start a program. */
export function isStartFailure({ code }: ShellResult): boolean {
  return code === EXIT_NOT_FOUND || code === EXIT_CANNOT_EXECUTE;
}

/**
 * Reports whether `command` begins with a program that is missing or not
 * executable. Returns false if its first word requires shell expansion.
 */
export async function isProgramMissing(command: string): Promise<boolean> {
  const program = /^\s*([\w./+-]+)(\s|$)/.exec(command)?.[1];
  if (program === undefined) return false;
  const checkCommand = program.includes("/")
    ? `test -f ${program} && test -x ${program}`
    : `command -v ${program} >/dev/null`;
  const { code } = await runShell(checkCommand, {
    input: new Uint8Array(0),
    env: {},
  });
  return code !== 0;
}

function spawnShell(
  command: string,
  { env, isDetached = false, outputBytesMax }: ShellOptions,
): Deno.ChildProcess {
  restoreCallerVariables();
  try {
    return new Deno.Command("sh", {
      args: ["-c", command],
      env: { ...env },
      stdin: "piped",
      stdout: outputBytesMax === undefined ? "inherit" : "piped",
      stderr: isDetached ? "piped" : "inherit",
      detached: isDetached,
    }).spawn();
  } catch (cause) {
    const reason = getErrorMessage(cause);
    throw new ProglogError(
      "unavailable",
      `Cannot start a shell for the command: ${reason}`,
      { details: { kind: "spawn" }, cause },
    );
  }
}

async function writeInput(
  stdin: WritableStream<Uint8Array<ArrayBufferLike>>,
  input: Uint8Array,
): Promise<void> {
  const writer = stdin.getWriter();
  try {
    await writer.write(input);
    await writer.close();
  } catch (error) {
    if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
  }
}
