/**
 * Access to this process's arguments, environment and signals, and to child
 * processes.
 */
import { homedir } from "node:os";
import { fileURLToPath } from "node:url";
import { openSystemLibrary } from "./libc.ts";

/** The signals that proglog handles. */
export type Signal = "SIGHUP" | "SIGINT" | "SIGTERM" | "SIGWINCH";

/** Returns the command-line arguments, without the program name. */
export function getProgramArguments(): readonly string[] {
  return Deno.args;
}

/**
 * Returns an environment variable. If HOME is unset, as it may be for a
 * service, it falls back to the user database.
 */
export function getEnv(name: string): string | undefined {
  const value = Deno.env.get(name);
  return name === "HOME" && !value ? homedir() ?? undefined : value;
}

/** Returns all environment variables. */
export function getAllVariables(): Readonly<Record<string, string>> {
  return Deno.env.toObject();
}

/** Returns this machine's host name. */
export function getHostName(): string {
  return Deno.hostname();
}

/** Exits immediately with the given status. */
export function exitProcess(code: number): never {
  Deno.exit(code);
}

/**
 * Calls `listener` for each of `signals`, and returns a function that removes
 * it.
 *
 * If SIGHUP is ignored, as under nohup, it stays ignored for this process and
 * its children. Set `handlesIgnoredHangup` to receive it anyway, as a process
 * that reloads on SIGHUP must.
 */
export function onSignal(
  signals: readonly Signal[],
  listener: (signal: Signal) => void,
  { handlesIgnoredHangup = false } = {},
): () => void {
  const keepsHangupIgnored = !handlesIgnoredHangup && isHangupIgnored();
  const handledSignals = signals.filter((signal) =>
    signal !== "SIGHUP" || !keepsHangupIgnored
  );
  const removers = handledSignals.map((signal) => {
    const handler = () => listener(signal);
    Deno.addSignalListener(signal, handler);
    return () => Deno.removeSignalListener(signal, handler);
  });
  // Adding the first listener for any signal makes the runtime stop ignoring
  // SIGHUP.
  if (keepsHangupIgnored) ignoreHangup();
  return () => {
    for (const remove of removers) remove();
  };
}

const SIGHUP = 1;
const SIG_IGN = 1n;
/**
 * An upper bound on the size of struct sigaction in 64-bit words. Its first
 * field is the handler.
 */
const SIGACTION_WORDS = 32;

function isHangupIgnored(): boolean {
  const libc = openSystemLibrary({
    sigaction: { parameters: ["i32", "pointer", "buffer"], result: "i32" },
  });
  const action = new BigUint64Array(SIGACTION_WORDS);
  libc?.symbols.sigaction(SIGHUP, null, action);
  libc?.close();
  return action[0] === SIG_IGN;
}

function ignoreHangup(): void {
  const libc = openSystemLibrary({
    signal: { parameters: ["i32", "usize"], result: "usize" },
  });
  libc?.symbols.signal(SIGHUP, SIG_IGN);
  libc?.close();
}

/**
 * Returns the command that starts this program: the executable, or Deno with
 * the main module and `runFlags`.
 */
export function getProgramCommand(runFlags: readonly string[]): string[] {
  if (Deno.build.standalone) return [Deno.execPath()];
  const main = fileURLToPath(Deno.mainModule);
  return [Deno.execPath(), "run", "-A", ...runFlags, main];
}

/** A process started by {@link startProcess}. */
export interface ChildProcess {
  /** Resolves when the process has exited and its stderr has been read. */
  readonly exited: Promise<void>;
  /**
   * Sends a signal, by default SIGTERM. It does nothing if the process has
   * exited.
   */
  kill(signal?: "SIGTERM" | "SIGKILL"): void;
}

/**
 * Starts a process. It inherits stdout, and each line of its stderr is passed to
 * `onLine`. It has no stdin unless `input` is given. Its stdin then stays open after
 * that text, and ends only when this process does.
 */
export function startProcess(
  command: readonly string[],
  { env, input, onLine }: {
    readonly env: Readonly<Record<string, string>>;
    readonly input?: string;
    readonly onLine: (line: string) => void;
  },
): ChildProcess {
  const [program = "", ...args] = command;
  const child = new Deno.Command(program, {
    args,
    env,
    stdin: input === undefined ? "null" : "piped",
    stderr: "piped",
  }).spawn();
  const inputDone = input === undefined ? undefined : holdInput(child, input);
  const stderrDone = readLines(child.stderr, onLine);
  return {
    exited: Promise.all([child.status, inputDone, stderrDone]).then(() =>
      undefined
    ),
    kill(signal = "SIGTERM") {
      try {
        child.kill(signal);
      } catch (error) {
        if (!(error instanceof TypeError)) throw error; // It has already exited.
      }
    },
  };
}

/** Writes to a child's stdin, and closes it when the child has exited. */
async function holdInput(
  child: Deno.ChildProcess,
  input: string,
): Promise<void> {
  const writer = child.stdin.getWriter();
  // The pipe fails only if the child has exited, which `status` reports.
  const written = writer.write(new TextEncoder().encode(input));
  await Promise.allSettled([written, child.status]);
  await Promise.allSettled([writer.close()]);
}

async function readLines(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  onLine: (line: string) => void,
): Promise<void> {
  let partialLine = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (partialLine + text).split("\n");
    partialLine = lines.pop() ?? "";
    lines.forEach(onLine);
  }
  if (partialLine !== "") onLine(partialLine);
}

/**
 * The variables that the executable's launcher script overrides, each mapped to
 * the variable in which it saves the caller's value. A value is saved as
 * "=VALUE", or as "" if the variable was not set.
 */
export const SAVED_VARIABLES = {
  DENO_DIR: "_PROGLOG_CALLER_DENO_DIR",
  DENO_NO_UPDATE_CHECK: "_PROGLOG_CALLER_DENO_NO_UPDATE_CHECK",
} as const;

/**
 * Undoes the launcher's changes to the environment. This is safe after startup,
 * because the runtime has already read the variables.
 */
export function restoreCallerVariables(): void {
  for (const [name, savedName] of Object.entries(SAVED_VARIABLES)) {
    const savedValue = Deno.env.get(savedName);
    if (savedValue === undefined) continue;
    if (savedValue === "") Deno.env.delete(name);
    else Deno.env.set(name, savedValue.slice(1));
    Deno.env.delete(savedName);
  }
}
