/**
 * Allocates ports for programs that must know their port before they start. The
 * ports are below the system's ephemeral range and above the range of
 * `FIRST_PORT`.
 *
 * A port is unbound before its program starts and while it restarts, so a
 * marker file reserves it against other tests until this process exits.
 */
import { randomInt } from "node:crypto";
import { rmSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

const PORTS = { from: 20_000, to: 32_000 };
const MARKERS = join(tmpdir(), `proglog-ports-${Deno.uid()}`);
/** A marker older than this was left by a killed process and is removed. */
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

/** Creates the marker file of a port. Returns false if it already exists. */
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
