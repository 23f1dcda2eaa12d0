/** Tests the queue of the changes to large topics. */
import assert from "node:assert/strict";
import { LargeChanges } from "../../../../net/service/topics/large_changes.ts";

Deno.test("LargeChanges runs one large change at a time, even after a failure", async () => {
  const started: string[] = [];
  const first = Promise.withResolvers<void>();
  const execute = new LargeChanges().serialize((_group, _call, { name }) => {
    started.push(name);
    return name === "first" ? first.promise : Promise.resolve();
  });
  const run = (name: string, partitionCount: number) =>
    execute({} as never, new AbortController() as never, {
      name,
      partitionCount,
    });
  const failed = assert.rejects(run("first", 1_000), /failed/);
  const second = run("second", 1_000);
  await run("small", 2);
  assert.deepEqual(started, ["small", "first"]);
  first.reject(new Error("failed"));
  await Promise.all([failed, second]);
  assert.equal(started.at(-1), "second");
});

Deno.test("LargeChanges drops a change that is cancelled while it waits", async () => {
  const started: string[] = [];
  const execute = new LargeChanges().serialize((_group, _call, { name }) =>
    Promise.resolve(started.push(name))
  );
  const run = (name: string, call = new AbortController()) =>
    execute({} as never, call as never, { name, partitionCount: 1_000 });
  const call = new AbortController();
  const results = [
    run("first"),
    assert.rejects(run("second", call), { code: "cancelled" }),
    run("third"),
  ];
  call.abort();
  await Promise.all(results);
  assert.deepEqual(started, ["first", "third"]);
});
