import assert from "node:assert/strict";
import { ProglogError } from "../../../../../core/errors.ts";
import { finishSteps } from "../../../../../core/timing/steps.ts";
import { PatternMatches } from "../../../../../net/service/kafka/consumer_groups/pattern_matches.ts";
import { VirtualTime } from "../../../../support/virtual_time.ts";

Deno.test("PatternMatches shares a slow scan, and returns the previous result meanwhile", async () => {
  const time = new VirtualTime();
  const names = ["a1", "b"];
  let scanCount = 0;
  const logs = {
    nextId: 1,
    nameChangeCount: 0,
    size: 2,
    names() {
      scanCount += 1;
      return names;
    },
  };
  const matches = new PatternMatches({
    replica: { logs },
    guard: { generation: 0, authorize: () => undefined },
    clock: time,
    scheduler: time,
    timeSlicer: {
      run: finishSteps,
      yieldIfDue: () => new Promise((resolve) => time.after(400, resolve)),
    },
  });
  const find = () => time.settled(matches.find({ subject: "alice" }, "a.*"));
  assert.equal((await find()).kind, "pending");
  assert.equal((await find()).kind, "pending");
  await time.run(3_000);
  assert.deepEqual((await find()).topics, ["a1"]);
  names.push("a0");
  logs.nextId += 1;
  assert.deepEqual((await find()).topics, ["a1"]);
  await time.run(3_000);
  assert.deepEqual((await find()).topics, ["a0", "a1"]);
  assert.equal(scanCount, 2);
});

Deno.test("PatternMatches scans again after a deletion and after a revocation", async () => {
  const time = new VirtualTime();
  const names = new Set(["a1", "a2", "a3"]);
  const denied = new Set<string>();
  const logs = { nextId: 4, nameChangeCount: 0, size: 3, names: () => names };
  const guard = {
    generation: 0,
    authorize(_caller, topic: string) {
      if (denied.has(topic)) throw new ProglogError("permission_denied", "No");
    },
  };
  const matches = new PatternMatches({
    replica: { logs },
    guard,
    clock: time,
    scheduler: time,
    timeSlicer: { run: finishSteps, yieldIfDue: () => undefined },
  });
  const find = async () =>
    (await time.settled(matches.find({ subject: "alice" }, "a.*"))).topics;
  assert.deepEqual(await find(), ["a1", "a2", "a3"]);
  names.delete("a1");
  logs.nameChangeCount += 1;
  assert.deepEqual(await find(), ["a2", "a3"]);
  denied.add("a2");
  guard.generation += 1;
  assert.deepEqual(await find(), ["a3"]);
});
