import assert from "node:assert/strict";
import {
  encodeSettingsChange,
  NamedSettings,
} from "../../../core/cluster/named_settings.ts";
import {
  SETTINGS_ROWS_MAX,
  SETTINGS_ROWS_PER_SUBJECT_MAX,
} from "../../../core/limits.ts";

const encode = (settings, name = "q") =>
  encodeSettingsChange({
    logId: 7,
    name,
    settings: new Map(Object.entries(settings)),
  }).bytes;

Deno.test("NamedSettings keeps the layouts of its command and its section", () => {
  const command = encode({ a: "1", b: "" });
  assert.equal(command.toHex(), "010701710201610131016200");
  const table = new NamedSettings(() => true);
  assert.equal(table.execute(command.subarray(0, 6)).reason, "corrupt");
  assert.equal(table.encode().length, 0);
  table.execute(command);
  assert.equal(table.encode().toHex(), "0701710101610131");
  const copy = new NamedSettings(() => true);
  copy.reset(table.encode());
  assert.deepEqual([...copy.get({ logId: 7, name: "q" })], [["a", "1"]]);
  copy.execute(encode({ a: "" }));
  assert.equal(copy.size, 0);
});

Deno.test("NamedSettings rejects a row without an owner, a large row and too many rows", () => {
  const table = new NamedSettings(({ name }) => name !== "gone");
  assert.equal(table.execute(encode({ a: "1" }, "gone")).reason, "not_found");
  const results = ["a", "b", "c", "d"].map((key) =>
    table.execute(encode({ [key]: "x".repeat(255) })).reason
  );
  assert.deepEqual(results, [undefined, undefined, undefined, "too_large"]);
  for (let n = 1; n < SETTINGS_ROWS_MAX; n++) {
    assert.ok(table.execute(encode({ a: "1" }, `q${n}`)).ok);
  }
  assert.equal(table.execute(encode({ a: "1" }, "new")).reason, "too_large");
  assert.ok(table.execute(encode({ a: "2" })).ok);
});

Deno.test("NamedSettings limits the rows of one creator", () => {
  const table = new NamedSettings(() => true);
  const set = (name, createdBy, a = "1") =>
    table.execute(encode({ a, createdBy }, name));
  for (let n = 0; n < SETTINGS_ROWS_PER_SUBJECT_MAX; n++) {
    assert.ok(set(`g${n}`, "alice").ok);
  }
  assert.ok(set("g0", "bob", "2").ok, "a change keeps the creator");
  assert.equal(set("new", "alice").reason, "too_large");
  assert.ok(set("other", "bob").ok);
  set("g0", "alice", "");
  assert.equal(table.get({ logId: 7, name: "g0" }), undefined);
  assert.ok(set("new", "alice").ok);
});
