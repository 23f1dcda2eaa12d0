/** Tests the events after which a replica measures the usage of its packs again. */
import assert from "node:assert/strict";
import { LocalPacks } from "../../../../core/replica/packs/local_packs.ts";
import { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import {
  createRun,
  LIMITS,
  PackFixture,
} from "../../pack/support/pack_fixture.ts";

/** The start offset of the only packed log after each event, and the mark that results. */
const DELETIONS = {
  "a trim": { startOffset: 2, mark: { logCount: 2, offsetSum: 2 } },
  "the deletion of a log": {
    startOffset: undefined,
    mark: { logCount: 1, offsetSum: 0 },
  },
};

for (const [event, { startOffset, mark }] of Object.entries(DELETIONS)) {
  Deno.test(`LocalPacks.measure() finds a pack dead after ${event}`, async () => {
    const fixture = new PackFixture();
    await fixture.pack([createRun(1, 0, ["a", "b"])]);
    const time = new VirtualTime();
    const logs = {
      ...fixture.starts,
      deletionMark: { logCount: 2, offsetSum: 0 },
    };
    const packs = new LocalPacks({
      options: {
        clock: time,
        scheduler: time,
        timeSlicer: new TimeSlicer({ clock: time, scheduler: time }),
      },
      sections: { logs },
      installer: { isResetting: false },
      manifests: { current: fixture.manifest },
      storage: { limits: LIMITS },
      tasks: { add: () => undefined },
    });
    const countDead = async () =>
      (await time.settled(packs.measure())).dead.size;
    assert.equal(await countDead(), 0);
    fixture.startOffsets.set(1, startOffset);
    logs.deletionMark = mark;
    assert.equal(await countDead(), 1);
  });
}
