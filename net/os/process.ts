/**
 * This process and its surroundings: arguments, environment, signals, other
 * processes.
 */
import { homedir } from "node:os";
import { fileURLToPath } from "node:url";

export type Signal = "SIGHUP" | "SIGINT" | "SIGTERM" | "SIGWINCH";

export function programArguments(): readonly string[] {
  return Deno.args;
}

/** Services may have no HOME: then it is what the system's list of users says. */
export function environment(name: string): string | undefined {
  const value = Deno.env.get(name);
  return name === "HOME" && !value ? homedir() ?? undefined : value;
}

/** All variables, by their names. */
export function allVariables(): Readonly<Record<string, string>> {
  return Deno.env.toObject();
}

export function hostName(): string {
  return Deno.hostname();
}

export function exitProcess(code: number): never {
  Deno.exit(code);
}

/** Answers how to stop listening. */
export function onSignal(
  signals: readonly Signal[],
  listener: (signal: Signal) => void,
): () => void {
  const removals = signals.map((signal) => {
    const handle = () => listener(signal);
    Deno.addSignalListener(signal, handle);
    return () => Deno.removeSignalListener(signal, handle);
  });
  return () => {
    for (const remove of removals) remove();
  };
}

/** How to start this program again: the executable, or Deno with the source. */
export function programCommand(runFlags: readonly string[]): string[] {
  if (Deno.build.standalone) return [Deno.execPath()];
  const main = fileURLToPath(Deno.mainModule);
  return [Deno.execPath(), "run", "-A", ...runFlags, main];
}

export interface ChildProcess {
  /** Resolves when it has ended. */
  readonly ended: Promise<void>;
  /** No error where it has ended already. */
  end(signal?: "SIGTERM" | "SIGKILL"): void;
}

/** Without input; each line of its stderr goes to `onLine`, its stdout where ours goes. */
export function startProcess(
  command: readonly string[],
  { env, onLine }: {
    readonly env: Readonly<Record<string, string>>;
    readonly onLine: (line: string) => void;
  },
): ChildProcess {
  const [program = "", ...args] = command;
  const child = new Deno.Command(program, {
    args,
    env,
    stdin: "null",
    stderr: "piped",
  }).spawn();
  const reading = readLines(child.stderr, onLine);
  return {
    ended: Promise.all([child.status, reading]).then(() => undefined),
    end(signal = "SIGTERM") {
      try {
        child.kill(signal);
      } catch (error) {
        if (!(error instanceof TypeError)) throw error; // It has ended already.
      }
    },
  };
}

async function readLines(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  onLine: (line: string) => void,
): Promise<void> {
  let rest = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split("\n");
    rest = lines.pop() ?? "";
    lines.forEach(onLine);
  }
  if (rest !== "") onLine(rest);
}

export interface ShellOptions {
  readonly input: Uint8Array;
  readonly env: Readonly<Record<string, string>>;
  /** Gets each line of its stderr, which otherwise goes where ours goes. */
  readonly onErrorLine?: (line: string) => void;
  /**
   * Ends the command with all that it has started. A command with a signal does not
   * get the Ctrl-C of the terminal.
   */
  readonly signal?: AbortSignal;
}

/**
 * Has the shell run a command line with this input, and answers with its exit
 * code; its output goes where ours goes. It may end without reading its input.
 */
export async function runShell(
  command: string,
  { input, env, onErrorLine, signal }: ShellOptions,
): Promise<number> {
  restoreCallerVariables();
  const child = new Deno.Command("sh", {
    args: ["-c", command],
    env: { ...env },
    stdin: "piped",
    stderr: onErrorLine === undefined ? "inherit" : "piped",
    detached: signal !== undefined,
  }).spawn();
  const end = () => endGroup(child.pid);
  signal?.addEventListener("abort", end, { once: true });
  if (signal?.aborted) end();
  try {
    const reading = onErrorLine && readLines(child.stderr, onErrorLine);
    await writeInput(child.stdin, input);
    const { code } = await child.status;
    await reading;
    return code;
  } finally {
    signal?.removeEventListener("abort", end);
  }
}

/**
 * The variables that the self-extracting executable sets for the runtime, and where it
 * saves the caller's values: as "=VALUE", or as "" if the variable was not set.
 */
export const SAVED_VARIABLES = {
  DENO_DIR: "_PROGLOG_CALLER_DENO_DIR",
  DENO_NO_UPDATE_CHECK: "_PROGLOG_CALLER_DENO_NO_UPDATE_CHECK",
} as const;

/** Undoes the launcher's changes to the environment. The runtime has read them by now. */
function restoreCallerVariables(): void {
  for (const [name, savedName] of Object.entries(SAVED_VARIABLES)) {
    const saved = Deno.env.get(savedName);
    if (saved === undefined) continue;
    if (saved === "") Deno.env.delete(name);
    else Deno.env.set(name, saved.slice(1));
    Deno.env.delete(savedName);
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

/** The process that leads the group and all others in it; no error without any. */
function endGroup(leader: number): void {
  try {
    Deno.kill(-leader, "SIGTERM");
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}
