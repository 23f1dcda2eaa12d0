/**
 * Ports for programs that need to know theirs before they start. They are below the
 * range from which the system assigns ports, and above that of `FIRST_PORT`.
 *
 * A port is unbound before its program starts and while it restarts, so a marker
 * file reserves it against other tests until this process exits.
 */
import { randomInt } from "node:crypto";
import { rmSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

const PORTS = { from: 20_000, to: 32_000 };
const MARKERS = join(tmpdir(), `proglog-ports-${Deno.uid()}`);
/** An older marker belongs to a process that was killed. */
const MARKER_AGE_MAX_MS = 3_600_000;

const ownMarkers: string[] = [];
addEventListener("unload", () => {
  for (const path of ownMarkers) rmSync(path, { force: true });
});

/** Returns a port that is free now and that no other test has reserved. */
export async function freePort(): Promise<number> {
  for (;;) {
    // Not seeded: tests that run at the same time should try different ports.
    const port = randomInt(PORTS.from, PORTS.to);
    if (reserve(port) && await isFree(port)) return port;
  }
}

function reserve(port: number): boolean {
  const path = join(MARKERS, String(port));
  Deno.mkdirSync(MARKERS, { recursive: true });
  try {
    Deno.writeTextFileSync(path, "", { createNew: true });
    ownMarkers.push(path);
    return true;
  } catch (error) {
    if (!(error instanceof Deno.errors.AlreadyExists)) throw error;
    const marker = statSync(path, { throwIfNoEntry: false });
    if (marker && Date.now() - marker.mtimeMs > MARKER_AGE_MAX_MS) {
      rmSync(path, { force: true });
    }
    return false;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
