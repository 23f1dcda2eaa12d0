/** Tests the scans of the table of logs while it changes between their steps. */
import assert from "node:assert/strict";
import type { Sections } from "../../../../core/cluster/sections.ts";
import { finishSteps } from "../../../../core/timing/steps.ts";
import { createAgedState } from "../../../support/aged_state.ts";
import { fc } from "../../../support/property.ts";

const CHANGES = fc.array(
  fc.tuple(fc.nat(200), fc.constantFrom("delete", "create", "rename", "reset")),
  { minLength: 3 },
);

/** Changes only logs that `isStable` rejects. A deletion renumbers the rows. */
function change(sections: Sections, kind: string, n: number): void {
  const { logs } = sections;
  const ids = [...logs.ids()].filter((id) => !isStable(id));
  if (kind === "delete") logs.deleteAll(new Set(ids));
  else if (kind === "reset") sections.reset(sections.encode());
  else if (kind === "rename" && ids.length > 0) {
    logs.run({ kind, id: ids[0]!, name: `renamed-${n}` }, 0);
  } else {
    logs.createAll([`a-${n}`, `z-${n}`], {
      createdBy: "",
      change: {},
      createdMs: 0,
    });
  }
}

function isStable(id: number): boolean {
  return id % 4 === 1 && id < 600;
}

function createState(): Sections {
  const sections = createAgedState({ share: 0 });
  const names = Array.from({ length: 600 }, (_, n) => `log-${n * 7 % 600}`);
  sections.logs.createAll(names, { createdBy: "", change: {}, createdMs: 0 });
  return sections;
}

Deno.test("scanNames() yields each lasting log once and in order while logs change", async () => {
  await fc.assert(
    fc.property(CHANGES, (changes) => {
      const sections = createState();
      const { logs } = sections;
      const lasting = new Set(
        logs.ids().filter(isStable).map((id) => logs.name(id)),
      );
      const startScan = () => logs.scanNames({ prefix: "", after: "" });
      const scan = startScan();
      const seen = changes.flatMap(([stepCount, kind], n) => {
        const names = Array.from(
          { length: 2 * stepCount },
          () => scan.next().value,
        );
        change(sections, kind, n);
        return names;
      }).concat([...scan]).filter(Boolean);
      assert.deepEqual(seen, [...new Set(seen)].sort());
      assert.ok(lasting.isSubsetOf(new Set(seen)));
      assert.deepEqual(
        [...startScan()].filter(Boolean),
        [...logs.names()].sort(),
      );
    }),
    { numRuns: 20 },
  );
});

Deno.test("findBySettings() finds each lasting log once although rows are renumbered", () => {
  const sections = createState();
  const lasting = [...sections.logs.ids()].filter(isStable);
  const steps = sections.logs.findBySettings(() => true);
  assert.equal(steps.next().done, false);
  change(sections, "delete", 0);
  assert.deepEqual(
    finishSteps(steps).map(({ id }) => id).filter(isStable),
    lasting,
  );
});
