/** Tests that a power loss does not undo what recovery has repaired in a sealed segment. */
import assert from "node:assert/strict";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import {
  appendEntries,
  DIRECTORY,
  openLog,
  readValues,
} from "../support/log_fixture.ts";

const CONFIG = { segmentBytesMax: 4_000 };
/** Values that each need a segment of their own. */
const VALUES = ["a", "b", "c"].map((letter) => letter.repeat(3_000));
const SECOND_SEGMENT = `${DIRECTORY}/00000000000000000002.segment`;
const PADDING_BYTE = 0xa5;
/** The number of power losses per test. Each keeps a random part of the unsynced changes. */
const SEED_COUNT = 8;

/** The faults that recovery repairs, as functions of a segment's intact content. */
const FAULTS = {
  "the rest of a failed append": (bytes) =>
    concatBytes([bytes, Uint8Array.of(1)]),
  "leftover padding": (bytes) =>
    concatBytes([bytes, new Uint8Array(100).fill(PADDING_BYTE)]),
  "a damaged header": (bytes) => bytes.with(20, bytes[20] ^ 1),
};

for (const [fault, damage] of Object.entries(FAULTS)) {
  Deno.test(`open() durably repairs a segment with ${fault}`, async () => {
    for (let seed = 1; seed <= SEED_COUNT; seed++) {
      const disk = new MemoryDisk();
      const { log } = await openLog(disk, CONFIG);
      for (const value of VALUES) {
        appendEntries(log, [[value]]);
        await log.sync();
      }
      disk.kill();
      const intact = disk.contentOf(SECOND_SEGMENT);
      disk.put(SECOND_SEGMENT, damage(intact));

      const { log: repaired } = await openLog(disk, CONFIG);
      // This entry proves that the roll was durable, after which no excess is tolerated.
      appendEntries(repaired, [["later"]]);
      await repaired.sync();
      disk.crash(new SeededRandom(seed));
      assert.deepEqual(disk.contentOf(SECOND_SEGMENT), intact, `seed ${seed}`);
      const { log: reopened } = await openLog(disk, CONFIG);
      assert.deepEqual(readValues(reopened, 100_000), [...VALUES, "later"]);
    }
  });
}
