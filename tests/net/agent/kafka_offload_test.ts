/** Tests when a node takes part in an offload of Kafka consumers. */
import assert from "node:assert/strict";
import {
  ANNOUNCEMENT_MS,
  HOLD_MS,
  Offload,
  type OffloadMode,
} from "../../../net/agent/kafka_offload.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const HOLD_SECONDS = HOLD_MS / 1_000;
const ANNOUNCEMENT_SECONDS = ANNOUNCEMENT_MS / 1_000;

/** Returns an offload, the changes of its tag, and functions that feed it samples. */
function createOffload(mode: OffloadMode = "busy") {
  const clock = new VirtualTime();
  const changes: boolean[] = [];
  const offload = new Offload({
    clock,
    mode,
    onChange: (isActive) => changes.push(isActive),
  });
  const lead = (utilization: number, seconds: number) => {
    for (let n = 0; n < seconds; n++) {
      clock.advance(1_000);
      offload.update({ role: "leader", utilization });
    }
  };
  const follow = (isLeaderOffloading: boolean) =>
    offload.update({ role: "follower", isLeaderOffloading });
  return { offload, changes, lead, follow };
}

Deno.test("Offload does not start at a low load or in short bursts", () => {
  const { changes, lead } = createOffload();
  for (let round = 0; round < 10; round++) {
    lead(0.2, 60);
    lead(1, 4);
  }
  assert.deepEqual(changes, []);
});

Deno.test("Offload announces itself to the followers before it redirects", () => {
  const { offload, changes, lead } = createOffload();
  lead(0.3, 5);
  assert.deepEqual(changes, [true]);
  assert.ok(!offload.isRedirecting);
  lead(0.3, ANNOUNCEMENT_SECONDS);
  assert.ok(offload.isRedirecting);
});

Deno.test("Offload continues at the load that it leaves, and ends long after that", () => {
  const { offload, changes, lead } = createOffload();
  lead(0.9, 5);
  lead(0.15, 2 * HOLD_SECONDS);
  lead(0.1, HOLD_SECONDS - 1);
  assert.deepEqual(changes, [true]);
  lead(0.1, 1);
  lead(0.15, 60);
  assert.deepEqual(changes, [true, false]);
  assert.ok(!offload.isRedirecting);
});

Deno.test("Offload follows the leader's tag, and does not outlast a change of leader", () => {
  const { offload, changes, lead, follow } = createOffload();
  lead(0.9, 60);
  follow(false);
  assert.deepEqual(changes, [true, false]);
  follow(true);
  assert.ok(offload.isActive && !offload.isRedirecting);
  lead(0.9, 1);
  assert.deepEqual(changes, [true, false, true, false]);
});

Deno.test("Offload ignores the load in the modes always and never", () => {
  const always = createOffload("always");
  always.lead(0, 1 + ANNOUNCEMENT_SECONDS);
  assert.ok(always.offload.isRedirecting);
  const never = createOffload("never");
  never.lead(1, 60);
  never.follow(true);
  assert.deepEqual(never.changes, []);
});
