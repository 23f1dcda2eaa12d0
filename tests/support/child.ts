/**
 * Runs a server as a child process. The server must print its port on the first
 * line of stdout and exit when its stdin is closed.
 */

/** A running server process. */
export interface Child {
  readonly pid: number;
  readonly port: number;
  /** Closes the server's stdin and waits for it to exit. */
  stop(): Promise<Deno.CommandStatus>;
}

/** Starts a server and waits until it has printed its port. */
export async function startChild(
  command: string,
  options: { args: string[]; env?: Record<string, string> },
): Promise<Child> {
  const child = new Deno.Command(command, {
    ...options,
    stdin: "piped",
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  const port = await readPort(child.stdout);
  return {
    pid: child.pid,
    port,
    stop: async () => {
      await child.stdin.close();
      return await child.status;
    },
  };
}

async function readPort(stdout: ReadableStream<Uint8Array>): Promise<number> {
  const reader = stdout.getReader();
  let line = "";
  while (!line.includes("\n")) {
    const { done, value } = await reader.read();
    if (done) {
      throw new Error(
        `The child process exited before printing its port: ${line}`,
      );
    }
    line += new TextDecoder().decode(value);
  }
  reader.cancel().catch(() => undefined);
  return Number(line);
}
