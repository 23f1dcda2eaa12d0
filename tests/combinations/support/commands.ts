/**
 * Runs several `proglog` commands concurrently in the test's process. Each has its own
 * output, environment and signals, selected by the asynchronous context.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { run } from "../../../cli/main.ts";
import { nonBlocking } from "../../../net/os/nonblocking.ts";
import { replace } from "../../cli/support/proglog.ts";

/** Options for `runCommand()`. */
export interface CommandOptions {
  readonly addrs: readonly string[];
  /** The home directory of the command. */
  readonly directory: string;
  /** Aborting this signal sends SIGINT to the command. */
  readonly signal?: AbortSignal;
  /** Called with each line of standard output. */
  readonly onLine?: (line: string) => void;
  /** Called with each line of standard error. */
  readonly warn?: (line: string) => void;
}

interface Process {
  readonly env: Readonly<Record<string, string>>;
  readonly stdout: (bytes: Uint8Array) => void;
  readonly stderr: (bytes: Uint8Array) => void;
  readonly interruptListeners: Set<() => void>;
}

const current = new AsyncLocalStorage<Process>();

/** Runs a command. Rejects with its last error line unless it exits with 0. */
export async function runCommand(
  args: readonly string[],
  { addrs, directory, signal, onLine, warn }: CommandOptions,
): Promise<void> {
  let lastError = "";
  const process: Process = {
    env: { HOME: directory, NO_COLOR: "1" },
    stdout: splitLines((line) => onLine?.(line)),
    stderr: splitLines((line) => {
      lastError = line;
      warn?.(line);
    }),
    interruptListeners: new Set(),
  };
  const interrupt = () =>
    current.run(process, () => {
      for (const listener of [...process.interruptListeners]) listener();
    });
  signal?.addEventListener("abort", interrupt);
  const connection = ["--insecure", "--addr", addrs.join(",")];
  const code = await current.run(process, () => run([...args, ...connection]));
  signal?.removeEventListener("abort", interrupt);
  if (code !== 0) throw new Error(`Exit code ${code}: ${lastError}`);
}

/**
 * Redirects process-wide APIs, such as stdout and the environment, to the
 * calling command until the result is disposed.
 */
export function isolateCommands(): Disposable {
  const route = (target, name: string, handle) => {
    const original = target[name].bind(target);
    return replace(target, name, (...args) => {
      const process = current.getStore();
      return process ? handle(process, ...args) : original(...args);
    });
  };
  const undos = [
    ...["stdout", "stderr"].flatMap((stream) => [
      route(Deno[stream], "isTerminal", () => false),
      route(Deno[stream], "writeSync", (process, bytes) => {
        process[stream](bytes);
        return bytes.length;
      }),
    ]),
    route(nonBlocking, "write", (_process, _descriptor, bytes) => bytes),
    route(Deno.env, "get", ({ env }, name) => env[name]),
    route(Deno.env, "toObject", ({ env }) => env),
    route(Deno, "addSignalListener", (process, signal, listener) => {
      if (signal === "SIGINT") process.interruptListeners.add(listener);
    }),
    route(Deno, "removeSignalListener", (process, _signal, listener) => {
      process.interruptListeners.delete(listener);
    }),
  ];
  return { [Symbol.dispose]: () => undos.forEach((undo) => undo()) };
}

function splitLines(onLine: (line: string) => void) {
  const decoder = new TextDecoder();
  let rest = "";
  return (bytes: Uint8Array): void => {
    const lines = (rest + decoder.decode(bytes, { stream: true })).split("\n");
    rest = lines.pop()!;
    lines.forEach((line) => onLine(line));
  };
}
