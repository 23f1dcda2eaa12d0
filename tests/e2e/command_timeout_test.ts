/**
 * Tests that `--timeout` limits every client command, both when the port is
 * closed and when a server accepts connections but never responds.
 */
import assert from "node:assert/strict";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { Workspace } from "./support/process.ts";
import { freePort } from "../support/free_port.ts";

const TIMEOUT_MS = 1_000;
/** A command that ignores `--timeout` waits at least this long. */
const DEFAULT_TIMEOUT_MS = 10_000;
const CONCURRENCY = 2;

const COMMANDS: readonly string[][] = [
  ["produce", "a value"],
  ["consume"],
  ["consume", "--follow"],
  ["cluster", "servers"],
  ["status"],
  ["cluster", "top"],
  ["copy", "--from", "a", "--to", "b"],
  ["status", "--check"],
  ["cluster", "members"],
  ["topics", "trim", "default", "--before", "1"],
  ["cluster", "transfer-leader", "--to", "a"],
  ["cluster", "remove", "a"],
];

Deno.test("every command fails after its --timeout if no agent responds", async (t) => {
  const blackHole = await listenSilently();
  const ports = { nothing: await freePort(), "a black hole": blackHole.port };
  await Workspace.use(async (workspace) => {
    for (const [name, port] of Object.entries(ports)) {
      await t.step(name, async () => {
        const waiting = [...COMMANDS];
        const runNext = async () => {
          for (let command; (command = waiting.shift()) !== undefined;) {
            const args = [...command, "--addr", `127.0.0.1:${port}`];
            const tookMs = await timeFailure(workspace, args);
            const message = `${command.join(" ")}: ${tookMs.toFixed()} ms`;
            assert.ok(tookMs < DEFAULT_TIMEOUT_MS, message);
            if (port === blackHole.port) {
              assert.ok(tookMs >= TIMEOUT_MS, message);
            }
          }
        };
        await Promise.all(Array.from({ length: CONCURRENCY }, runNext));
      });
    }
  }, { commands: "process" }).finally(() => blackHole.close());
});

/**
 * Runs a command that must fail, and returns how long it took in milliseconds.
 */
async function timeFailure(
  workspace: Workspace,
  args: string[],
): Promise<number> {
  const startedMs = performance.now();
  const { code, stderr } = await workspace.run([
    ...args,
    "--timeout",
    `${TIMEOUT_MS}ms`,
  ]);
  assert.equal(code, 1, `${args.join(" ")}: ${stderr}`);
  return performance.now() - startedMs;
}

/** Starts a TCP server that accepts connections and never responds. */
async function listenSilently() {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.resume();
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    port: (server.address() as AddressInfo).port,
    close() {
      for (const socket of sockets) socket.destroy();
      server.close();
    },
  };
}
