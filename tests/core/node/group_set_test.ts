/** Tests message routing between Raft groups and their shared memory budget. */
import assert from "node:assert/strict";
import { isProglogError } from "../../../core/errors.ts";
import { logIndex, term } from "../../../core/ids.ts";
import { REQUEST_OVERHEAD_BYTES } from "../../../core/limits.ts";
import { encodeMessage } from "../../../core/raft/codec.ts";
import { GroupSet } from "../../../core/node/group_set.ts";
import { NodeMemory } from "../../../core/replica/node_memory.ts";
import { Replica } from "../../../core/replica/replica.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { untilLeader } from "../../support/log_service.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";

function createNode() {
  const time = new VirtualTime();
  const disk = new MemoryDisk();
  const memory = new NodeMemory();
  const responses: string[] = [];
  const unknown: string[] = [];
  const groups = new GroupSet({
    open: (group) =>
      Replica.open({
        timeSlicer: new TimeSlicer({ clock: time, scheduler: time }),
        disk,
        directory: `/data/groups/${group}`,
        group,
        nodeId: "a",
        memory,
        clock: time,
        scheduler: time,
        random: new SeededRandom(1),
        config: { segmentBytesMax: 1024 * 1024, segmentAgeMaxMs: Infinity },
        retention: { bytesMax: undefined, ageMaxMs: undefined },
        fsync: { kind: "always" },
        network: {
          send: (message) => responses.push(`${message.group} ${message.kind}`),
          sendRepair: () => undefined,
        },
        watcher: { event: () => undefined, failed: () => undefined },
      }),
    onUndeliverable: (from) => unknown.push(from),
  });
  return { groups, time, memory, responses, unknown };
}

function encodeAppend(group: string): Uint8Array {
  return concatBytes(encodeMessage({
    kind: "append",
    group,
    from: "b",
    to: "a",
    term: term(1),
    prevIndex: logIndex(0),
    prevTerm: term(0),
    commitIndex: logIndex(0),
    range: undefined,
    way: "in_order",
  }, undefined));
}

Deno.test("receive() routes a message to its group, and rejects unknown groups and wrong senders", async () => {
  const { groups, responses, unknown } = createNode();
  await groups.open("0");
  await groups.open("1");
  groups.receive("b", encodeAppend("1"));
  groups.receive("b", encodeAppend("2"));
  for (let turn = 0; turn < 50; turn++) await Promise.resolve();
  assert.deepEqual(responses, ["1 append_accepted"]);
  assert.deepEqual(unknown, ["b"]);
  assert.throws(
    () => groups.receive("c", encodeAppend("1")),
    (error) => isProglogError(error, "corrupt"),
  );
  await groups.stop();
});

Deno.test("two groups share one proposal memory budget and release it on commit", async () => {
  const { groups, time, memory } = createNode();
  for (const group of ["0", "1"]) {
    const log = await groups.open(group);
    await log.bootstrap([{ id: "a", name: "a", address: "a" }]);
    await untilLeader({ log, time });
  }
  const records = new Uint8Array(1_000);
  const proposed = [...groups.replicas].map((log) =>
    log.propose({ records, count: 1 })
  );
  const each = records.length + REQUEST_OVERHEAD_BYTES;
  assert.equal(memory.proposals.usedBytes, 2 * each);
  await Promise.all(proposed);
  assert.equal(memory.proposals.usedBytes, 0);
  await groups.stop();
});
