/**
 * Tests that a reader with an explicit timeout stops reconnecting when the
 * timeout expires, although readers normally survive a long outage. Programs
 * written for 0.2.0 rely on this.
 */
import assert from "node:assert/strict";
import { createClient } from "../../net/client/mod.ts";
import { Cluster } from "./support/cluster.ts";
import { isolateCommands, runCommand } from "./support/commands.ts";
import { waitFor } from "./support/wait.ts";

const TIMEOUT_MS = 3_000;

Deno.test("an explicit timeout ends a running reader during an outage", async () => {
  using _ = isolateCommands();
  const cluster = new Cluster();
  const stop = new AbortController();
  const { signal } = stop;
  try {
    await cluster.open(1);
    await cluster.admin.produce("one");
    const { addrs, directory } = cluster;
    await using client = createClient({ addrs, timeoutMs: TIMEOUT_MS });
    let delivered = 0;
    const onLine = () => delivered += 1;
    const drain = async (records) => {
      for await (const _ of records) onLine();
    };
    const consume = (...args) =>
      runCommand(["consume", "--timeout", `${TIMEOUT_MS}ms`, ...args], {
        addrs,
        directory,
        signal,
        onLine,
      });
    const errors: Error[] = [];
    const readers = [
      drain(client.records({ follow: true, signal })),
      drain(client.subscribe({ cursor: "library", signal })),
      consume("--follow"),
      consume("--cursor", "command"),
    ].map((reader) => reader.catch((error) => errors.push(error)));
    await waitFor(() => "the record", () => delivered === readers.length);
    assert.deepEqual(errors, []);
    await cluster.proxy!.close();
    await waitFor(() => "the errors", () => errors.length === readers.length);
    for (const { message } of errors) assert.match(message, /Cannot connect/);
  } finally {
    stop.abort();
    await cluster.close();
  }
});
