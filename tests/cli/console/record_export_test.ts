/** Tests the limits of the console's export, and what it reports when it stops early. */
import assert from "node:assert/strict";
import { RecordExport } from "../../../cli/console/ui/record_export.ts";
import { Row } from "../../../cli/console/ui/rows.ts";

const RECORD = { key: "", value: btoa("a"), headers: [], timestampMs: "0" };
const ROWS = [0, 1, 2].map((offset) =>
  new Row(RECORD as never, { offset, appendTimeMs: 0 })
);
const LINE_BYTES = '{"offset":0,"value":"a"}\n'.length;

Deno.test("RecordExport reports a limit only if it omits a record", async () => {
  const cases = [
    [{ records: 3, bytes: 3 * LINE_BYTES }, 3, /^$/],
    [{ records: 2, bytes: 1_000 }, 2, /the limit is 2 records/],
    [{ records: 3, bytes: 2 * LINE_BYTES - 1 }, 1, /the limit is 49 B/],
  ] as const;
  for (const [limits, count, warning] of cases) {
    const result = new RecordExport(limits);
    await result.collect([ROWS]);
    assert.equal(result.lines.length, count);
    assert.equal(result.nextOffsets.get(undefined), count);
    assert.match(result.warnings.join(), warning);
  }
});

Deno.test("RecordExport keeps the matches before a failure, and reports every omission", async () => {
  const result = new RecordExport();
  function* read() {
    yield ROWS;
    result.omit("deleted", 4);
    throw new Error("The log was deleted");
  }
  await result.collect(read(), ({ offset }) => offset === 1);
  assert.equal(
    await new Blob(result.lines).text(),
    '{"offset":1,"value":"a"}\n',
  );
  assert.equal(result.nextOffsets.get(undefined), 3);
  assert.match(result.warnings.join(), /The log was deleted.*up to 4 records/);
});

Deno.test("RecordExport warns that a search could not read undecodable records", async () => {
  const record = { value: "AAAAAAk=", key: "", timestampMs: "0", headers: [] };
  const value = { kind: "undecodable", reason: "no such schema" };
  const result = new RecordExport();
  await result.collect(
    [[new Row(record, { offset: 0 }, { value })]],
    () => false,
  );
  assert.match(result.warnings.join(), /only the bytes of 1 record/);
});
