/**
 * Runs the server of another system as a child process on loopback, with a
 * temporary data directory.
 */
import { until } from "../../e2e/support/process.ts";

/** Returns the version number that `command --version` prints. */
export function readVersion(command: string): string {
  const { stdout, stderr } = new Deno.Command(command, { args: ["--version"] })
    .outputSync();
  const text = new TextDecoder().decode(stdout) +
    new TextDecoder().decode(stderr);
  return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? text.trim();
}

/** A server process that listens on a loopback port. */
export class ServerProcess {
  readonly #child: Deno.ChildProcess;
  readonly #directory: string;

  private constructor(child: Deno.ChildProcess, directory: string) {
    this.#child = child;
    this.#directory = directory;
  }

  /**
   * Starts a server and waits until it accepts connections. `args` receives the
   * data directory.
   */
  static async start(options: {
    readonly command: string;
    readonly port: number;
    readonly args: (directory: string) => string[];
  }): Promise<ServerProcess> {
    const directory = await Deno.makeTempDir({ prefix: "proglog-peer-" });
    const child = new Deno.Command(options.command, {
      args: options.args(directory),
      stdin: "null",
      stdout: "null",
      stderr: "null",
    }).spawn();
    const server = new ServerProcess(child, directory);
    const { command, port } = options;
    try {
      await until(`${command} listens on ${port}`, () => canConnect(port));
    } catch (error) {
      await server.stop();
      throw error;
    }
    return server;
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Stops the server and deletes its data. */
  async stop(): Promise<void> {
    try {
      this.#child.kill("SIGTERM");
    } catch (error) {
      if (!(error instanceof TypeError)) throw error;
    }
    await this.#child.status;
    await Deno.remove(this.#directory, { recursive: true });
  }
}

/** Reports whether a loopback port accepts connections. */
export async function canConnect(port: number): Promise<boolean> {
  try {
    (await Deno.connect({ hostname: "127.0.0.1", port })).close();
    return true;
  } catch (_) {
    return false; // The caller retries.
  }
}
