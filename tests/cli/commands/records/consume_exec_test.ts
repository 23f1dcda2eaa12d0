// Tests of how `consume --exec` passes records to its command.

import assert from "node:assert/strict";
import { join } from "node:path";
import { execForBatch } from "../../../../cli/commands/records/consume_exec.ts";
import { Printer } from "../../../../cli/commands/records/record_printer.ts";
import { offset } from "../../../../core/ids.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { captureWarnings } from "../../../support/warnings.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

const utf8 = new TextEncoder();

Deno.test("execForBatch() runs the command for each record, and warns of keys that a variable cannot hold", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_exec_" });
  const seen = join(directory, "seen");
  const keys = [
    "a",
    "b\0c",
    "x".repeat(200_000),
    "$(exit 1)",
    "",
    "\ufeffz",
    "d\0",
  ]
    .map((key) => utf8.encode(key)).concat(Uint8Array.of(0x63, 0xe9));
  const batch = {
    baseOffset: offset(7),
    count: keys.length,
    appendTimeMs: 0,
    records: encodeRecords(
      keys.map((key) => ({ key, value: utf8.encode("v") })),
    ),
    nextOffset: offset(7 + keys.length),
  };
  const runs = execForBatch(batch, {
    command:
      `echo "$(cat) $PROGLOG_RECORD_OFFSET $PROGLOG_RECORD_COUNT $PROGLOG_RECORD_KEY" >> ${seen}; ` +
      // These variables would set options of a nested proglog command.
      'test -z "$PROGLOG_OFFSET$PROGLOG_COUNT$PROGLOG_KEY"',
    batchCountMax: undefined,
    printer: new Printer({
      format: "raw",
      countMax: Infinity,
      untilMs: Infinity,
    }),
  });
  try {
    let ends = [];
    const warnings = await captureWarnings(async () => {
      ends = await Array.fromAsync(runs);
    });
    assertText(
      "keys that a variable cannot hold",
      warnings.map((warning) => warning.split(";")[0]),
    );
    assert.deepEqual(
      ends.map(({ failure }) => failure),
      keys.map(() => undefined),
    );
    const lines = (await Deno.readTextFile(seen)).split("\n");
    assert.deepEqual(lines, [
      "v 7 1 a",
      "v 8 1 ",
      "v 9 1 ",
      "v 10 1 $(exit 1)",
      "v 11 1 ",
      "v 12 1 \ufeffz",
      "v 13 1 ",
      "v 14 1 c\ufffd",
      "",
    ]);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
