/** Tests the restrictions on names by which entries below level 7 replay. */
import assert from "node:assert/strict";
import { isReadable } from "../../support/readable_state.ts";
import { createSectionsAt } from "../../support/sections.ts";
import { COMPACT, Fixture, NO_CONFIGS } from "../cluster/topics/fixture.ts";

function setUp(level = 6): Fixture {
  return new Fixture(createSectionsAt(level));
}

Deno.test("Sections.apply() accepts long and reserved names only from level 7 on", () => {
  const createLog = (f: Fixture, name: string, change = {}) => {
    assert.equal(f.log({ kind: "create", name, createdBy: "", change }), "ok");
    return f.logs.findId(name)!;
  };
  const configure = (f: Fixture, change) =>
    f.topic({
      kind: "configure",
      id: createLog(f, "a.dead"),
      change,
      previousConfigs: NO_CONFIGS,
      configs: NO_CONFIGS,
    });
  const long = "a".repeat(199);
  const uses: Record<string, (f: Fixture) => string> = {
    "a long topic": (f) => f.create("a".repeat(249), 2),
    "a long partition": (f) => f.create(long, 1) && f.grow(long, 2),
    "a grown default topic": (f) => f.grow("default", 2),
    "new partitions": (f) => f.create("a.dead", 2),
    "added partitions": (f) => f.create("a.dead", 1) && f.grow("a.dead", 2),
    "adopted partitions": (f) =>
      f.topic({
        kind: "adopt",
        logIds: [createLog(f, "a.dead"), createLog(f, "a.dead/1")],
        configs: NO_CONFIGS,
      }),
    "a compacted topic": (f) => f.create("a.dead", 1, { change: COMPACT }),
    "a configured topic": (f) => configure(f, COMPACT),
    "a compacted log": (f) =>
      f.log({ kind: "create", name: "a.dead", createdBy: "", change: COMPACT }),
    "an altered log": (f) =>
      f.log({ kind: "alter", id: createLog(f, "a.dead"), change: COMPACT }),
    "a renamed log": (f) =>
      f.log({ kind: "rename", id: createLog(f, "a", COMPACT), name: "a.dead" }),
  };
  for (const [name, use] of Object.entries(uses)) {
    assert.equal(use(setUp()), "invalid_argument", name);
    const f = setUp(7);
    assert.equal(use(f), "ok", name);
    assert.ok(isReadable(f.sections, f.sections.encode()), name);
  }
  // The restrictions do not cover these commands.
  createLog(setUp(), `${long}.dead`);
  assert.equal(
    configure(setUp(), { labels: new Map([["proglog.compact", "off"]]) }),
    "ok",
  );
});
