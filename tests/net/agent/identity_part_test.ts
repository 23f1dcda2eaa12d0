/**
 * Tests the part that opens the data directory and loads the node's identity.
 */
import assert from "node:assert/strict";
import { IdentityPart } from "../../../net/agent/identity_part.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";

Deno.test("IdentityPart logs the data directory and whether it is new", async () => {
  const [disk, random] = [new MemoryDisk(), new SeededRandom(1)];
  const lines: string[] = [];
  const logger = createLogger({
    level: "info",
    format: "json",
    write: (line) => lines.push(line),
  });
  for (let start = 0; start < 2; start++) {
    const options = { dataDirectory: "/data" };
    const part = new IdentityPart(options, { disk, random, logger });
    await part.start();
    await part.stop();
  }
  const entries = lines.map((line) => JSON.parse(line));
  assert.deepEqual(
    entries.map(({ message, path, state }) => [message, path, state]),
    [
      ["opened data directory", "/data", "new"],
      ["opened data directory", "/data", "existing"],
    ],
  );
});
