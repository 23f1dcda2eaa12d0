/** Tests how the fields of a log line appear in a trace. */
import assert from "node:assert/strict";
import { renderFields } from "./sim_logger.ts";

Deno.test("renderFields() formats objects and arrays as JSON", () => {
  const fields = { filter: { names: ["a"] }, moves: [{ to: 1 }], ids: [1, 2] };
  assert.equal(
    renderFields(fields),
    'filter={"names":["a"]} moves=[{"to":1}] ids=[1,2]',
  );
});

Deno.test("renderFields() formats scalars and errors as text", () => {
  const fields = { act: "Trim", count: 2, error: new Error("disk full") };
  assert.equal(renderFields(fields), "act=Trim count=2 error=Error: disk full");
});
