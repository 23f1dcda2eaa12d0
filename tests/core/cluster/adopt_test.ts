/** Checks the source of the sections, because a test cannot enumerate private fields. */
import assert from "node:assert/strict";
import { createSections } from "../../support/sections.ts";

/** The fields that `adopt` need not mention, apart from the constructor's arguments. */
const LOCAL_FIELDS: Record<string, readonly string[]> = {
  ProducerTable: ["#evictions"],
  AtomicWrites: ["#evictions"],
  Cursors: ["#observer"],
  Transactions: ["#advancedLogs"],
  AccessState: ["#cache", "#isTemporary", "#generation"],
};

Deno.test("TableSection.adopt() handles every field of every section", () => {
  const sections = createSections();
  const missing: string[] = [];
  let fieldCount = 0;
  for (let tag = 1; tag <= 255; tag++) {
    const section = sections.get(tag);
    if (section === undefined || !("adopt" in section)) continue;
    const { name } = section.constructor;
    const source = section.constructor.toString();
    const constructor = /\sconstructor\([^]*?\n {2}}\n/.exec(source)![0];
    const known = [
      ...section.adopt.toString().match(/#\w+/g) ?? [],
      ...constructor.match(/#\w+(?= = (?!new )[a-z])/g) ?? [],
      ...LOCAL_FIELDS[name] ?? [],
    ];
    for (const field of new Set(source.match(/(?<=\s)#\w+(?=;| =)/g))) {
      fieldCount += 1;
      if (!known.includes(field)) missing.push(`${name}.${field}`);
    }
  }
  assert.deepEqual(missing, []);
  assert.ok(fieldCount > 50, `found only ${fieldCount} fields`);
});
