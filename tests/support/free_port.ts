/**
 * Ports for programs that are told theirs before they start. The system gives ports
 * above these to whoever asks for any: it would give one away that is meant for
 * another program.
 */
import { randomInt } from "node:crypto";
import { createServer } from "node:net";

const PORTS = { from: 10_000, to: 32_000 };

/** A port that is free now. */
export async function freePort(): Promise<number> {
  for (;;) {
    // Not seeded: tests that run at the same time must choose different ports.
    const port = randomInt(PORTS.from, PORTS.to);
    if (await isFree(port)) return port;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
