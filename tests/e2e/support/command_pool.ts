/**
 * Runs CLI commands in worker threads that keep the CLI loaded. A process spends
 * about 0.5 s of CPU time on its startup, which is ten times the cost of a
 * typical command.
 */
import { Worker } from "node:worker_threads";

/** A command line with its input and its additional environment variables. */
export interface CommandRequest {
  readonly args: readonly string[];
  readonly input: string | Uint8Array<ArrayBuffer>;
  readonly env: Readonly<Record<string, string>>;
}

/** The exit code and output of a finished command. */
export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

const WORKER_MODULE = new URL("command_worker.ts", import.meta.url);

/** The commands that serve, start child processes, or measure their own process. */
const PROCESS_COMMANDS = ["agent", "console", "dev", "work"];
/** The arguments with which a command uses the descriptors of its process. */
const PROCESS_ARGUMENT = /^(--exec|--config-file|-$|\/dev\/)/;

/** Reports whether a command line needs a process of its own. */
export function needsProcess(args: readonly string[]): boolean {
  return PROCESS_COMMANDS.includes(args[0] ?? "") ||
    (args[0] === "doctor" && args[1] !== "history") ||
    (args[0] === "cluster" && args[1] === "bench") ||
    args.some((arg) => PROCESS_ARGUMENT.test(arg));
}

/**
 * The idle workers, which all pools share because a worker costs as much to
 * start as a process. They do not keep the process alive.
 */
const idleWorkers: Worker[] = [];

/** A pool of workers, each of which runs one command at a time. */
export class CommandPool {
  readonly #busyWorkers = new Set<Worker>();

  /** Runs a command, in a new worker if none is idle. */
  async run(request: CommandRequest): Promise<CommandResult> {
    const worker = idleWorkers.pop() ?? new Worker(WORKER_MODULE);
    this.#busyWorkers.add(worker);
    worker.ref();
    const result = await new Promise<CommandResult>((resolve) => {
      worker.once("message", resolve);
      worker.postMessage(request);
    });
    worker.unref();
    if (this.#busyWorkers.delete(worker)) idleWorkers.push(worker);
    return result;
  }

  /** Terminates the commands that are still running. They never complete. */
  close(): void {
    for (const worker of this.#busyWorkers) void worker.terminate();
    this.#busyWorkers.clear();
  }
}
