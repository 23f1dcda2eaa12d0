/**
 * Runs a program like a foreground job in a terminal, so that a test can read
 * its output and press Ctrl-C.
 */
import { until } from "../e2e/support/process.ts";

/** A generous timeout, since the machine may be busy. */
const TIMEOUT_MS = 60_000;
/**
 * Minimum age of a process before it is interrupted. A shell can lose a signal
 * between fork and exec.
 */
const STARTED_MS = 200;

/** The working directory and additional environment of the program. */
export interface TerminalOptions {
  readonly cwd: string;
  readonly env?: Record<string, string>;
}

/** A running program and its output. */
export class Terminal {
  readonly #child: Deno.ChildProcess;
  readonly #reading: Promise<unknown>;
  readonly #openedMs = performance.now();
  #code: number | undefined;
  /** The combined stdout and stderr so far. */
  text = "";

  /**
   * Starts a program in a new process group, so that `interrupt` reaches its
   * children too.
   */
  static open(command: readonly string[], options: TerminalOptions): Terminal {
    const [program = "", ...args] = command;
    return new Terminal(
      new Deno.Command(program, {
        args,
        ...options,
        stdin: "null",
        stdout: "piped",
        stderr: "piped",
        detached: true,
      }).spawn(),
    );
  }

  private constructor(child: Deno.ChildProcess) {
    this.#child = child;
    const read = async (stream: ReadableStream<Uint8Array<ArrayBuffer>>) => {
      const decoded = stream.pipeThrough(new TextDecoderStream());
      for await (const chunk of decoded) this.text += chunk;
    };
    this.#reading = Promise.all([read(child.stdout), read(child.stderr)]);
    child.status.then(({ code }) => this.#code = code);
  }

  /** Whether the program has exited. */
  get hasEnded(): boolean {
    return this.#code !== undefined;
  }

  /**
   * Waits until the output contains `expected`. Throws on timeout, or if the
   * program exits without printing it.
   */
  async waitForOutput(expected: string | RegExp): Promise<void> {
    const hasPrinted = () =>
      typeof expected === "string"
        ? this.text.includes(expected)
        : expected.test(this.text);
    await until(
      `the program prints ${expected}`,
      () => hasPrinted() || this.#code !== undefined,
      TIMEOUT_MS,
    );
    if (hasPrinted()) return;
    await this.#reading;
    if (!hasPrinted()) {
      throw new Error(
        `The program exited without printing ${expected}:\n${this.text}`,
      );
    }
  }

  /**
   * Waits until the program has exited and its output is closed, and returns
   * its exit code.
   */
  async ended(): Promise<number> {
    await until("the program exits", () => this.hasEnded, TIMEOUT_MS);
    await this.#reading;
    return (await this.#child.status).code;
  }

  /**
   * Sends SIGINT to the process group, like Ctrl-C, and returns the exit code.
   */
  async interrupt(): Promise<number> {
    await until(
      "the program has started",
      () => performance.now() - this.#openedMs > STARTED_MS,
    );
    if (this.#code === undefined) Deno.kill(-this.#child.pid, "SIGINT");
    return await this.ended();
  }
}
