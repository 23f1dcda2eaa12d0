/** Tests the layout of remedies that consist of steps. */
import assert from "node:assert/strict";
import { splitSteps } from "../../../../../cli/commands/copy/kafka/steps.ts";

Deno.test("splitSteps() prints a list of steps once", () => {
  const steps = "take these steps in order. Stop it. Copy again";
  assert.deepEqual(
    splitSteps([
      `Problem: topic a: It differs, so ${steps}`,
      "Note: topic b: It has moved. Leave it",
      `Problem: group c: It has run twice, so ${steps}`,
      `Problem: topic d: It differs, so ${steps} later`,
    ]),
    [
      "Problem: topic a: It differs, so take these steps in order:",
      "  - Stop it",
      "  - Copy again",
      "Note: topic b: It has moved. Leave it",
      "Problem: group c: It has run twice, so take the steps that are listed above for topic a",
      "Problem: topic d: It differs, so take these steps in order:",
      "  - Stop it",
      "  - Copy again later",
    ],
  );
});
