/** Tests the explanations of storage incidents. */
import assert from "node:assert/strict";
import { explainStorage } from "../../../../cli/commands/monitor/storage_explanations.ts";
import { LOG_MESSAGES } from "../../../../net/telemetry/log_messages.ts";
import { openTranscript } from "../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("explainStorage() words an error as a clause that follows 'because'", () => {
  const explain = (error: unknown) =>
    explainStorage([{
      timeMs: 0,
      node: "a",
      message: LOG_MESSAGES.backupFailed,
      fields: { error },
    }])[0]?.cause;
  assert.equal(
    explain({ message: 'Cannot write "tail": access denied' }),
    'it could not write "tail": access denied',
  );
  assert.equal(explain("EIO"), "of an error: EIO");
});

Deno.test("explainStorage() reports damaged entries, and the repair of the same range only", () => {
  const event = (message: string, damage: string) => ({
    timeMs: 0,
    node: "a",
    message,
    fields: { damage, error: "Cannot read position 7" },
  });
  const explanations = explainStorage([
    event("found damaged entries", "entries 1 to 2"),
    event("found damaged entries", "entries 5 to 6"),
    event("repaired damaged entries", "entries 5 to 6"),
  ]);
  assertText(
    "damaged entries, of which some were repaired",
    explanations.map(({ cause }) => cause),
  );
});
