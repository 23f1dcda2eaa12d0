/** Tests the explanations of storage incidents. */
import assert from "node:assert/strict";
import { explainStorage } from "../../../../cli/commands/monitor/storage_explanations.ts";
import { LOG_MESSAGES } from "../../../../net/telemetry/log_messages.ts";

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
