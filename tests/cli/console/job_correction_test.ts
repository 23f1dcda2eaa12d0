/** Tests that the editor of a job changes only what the user has edited. */
import assert from "node:assert/strict";
import { createTextDraft } from "../../../cli/console/ui/job_correction.ts";

Deno.test("createTextDraft() keeps the line ends that a text area would change", async () => {
  for (const end of ["\r\n", "\r", "\n"]) {
    const draft = createTextDraft(`one${end}bad${end}`);
    assert.equal(draft.text, "one\nbad\n");
    assert.equal(
      atob(await draft.encode("one\ngood\n")),
      `one${end}good${end}`,
    );
  }
  assert.throws(
    () => createTextDraft("one\r\ntwo\n"),
    /mixes kinds of line ends/,
  );
});
