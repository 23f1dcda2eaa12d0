/** Three replicas with sweepers, whose virtual disks a test can fill. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { MINUTE_MS } from "../../../../core/timing/time.ts";
import { withSweepers } from "./sweeper_fixture.ts";

/** The size of each node's reserve. */
export const RESERVE_BYTES = 400_000;
const DISKS = { reserveBytes: RESERVE_BYTES, segmentBytesMax: 50_000 };
const { signal } = new AbortController();

/** Runs a test like `withSweepers`, with control over the disks and the clocks. */
export function withSmallDisks(test) {
  return withSweepers(async (world) => {
    const { fixture, leader, ownerId } = world;
    const { time, nodes } = fixture.cluster.world;
    const [wallMs, monotonicMs] = [time.wallMs, time.monotonicMs];
    let [wallAheadMs, monotonicAheadMs] = [0, 0];
    time.wallMs = () => wallMs.call(time) + wallAheadMs;
    time.monotonicMs = () => monotonicMs.call(time) + monotonicAheadMs;
    const isFull = () =>
      nodes.values().some(({ replica }) => replica.stats.appendBlocked !== "");
    await test({
      ...world,
      isFull,
      /** Writes an entry with an incompressible value. */
      write: (key, { sizeBytes = 10_000, ttlMs = Infinity } = {}) =>
        leader().ledgers.write({}, [
          { ownerId, key, value: randomBytes(sizeBytes), ttlMs },
        ]),
      get: (key) => leader().ledgers.get({ ownerId, key }, signal),
      /** Takes all free space until the cluster rejects writes. */
      async fill() {
        for (let round = 0; round < 15; round++) {
          for (const { disk } of nodes.values()) disk.setFreeBytes(0);
          if (!isFull()) {
            await fixture.client.produce("x").catch(() => undefined);
          }
          await fixture.sleep(1_000);
        }
        assert.ok(isFull());
      },
      /** Moves the wall clock alone. */
      jump: (durationMs) => wallAheadMs += durationMs,
      /** Lets time pass on both clocks, without the timers in between. */
      async pass(durationMs) {
        for (let leftMs = durationMs; leftMs > 0; leftMs -= 30 * MINUTE_MS) {
          wallAheadMs += 30 * MINUTE_MS;
          monotonicAheadMs += 30 * MINUTE_MS;
          await fixture.sleep(5_000);
        }
      },
    });
  }, DISKS);
}
