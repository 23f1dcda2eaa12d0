/** Tests the layout of remedies that consist of steps. */
import { splitSteps } from "../../../../../cli/commands/copy/kafka/steps.ts";
import { openTranscript } from "../../../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("splitSteps() prints a list of steps once", () => {
  const steps = "take these steps in order. Stop it. Copy again";
  assertText(
    "steps that two problems share",
    splitSteps([
      `Problem: topic a: It differs, so ${steps}`,
      "Note: topic b: It has moved. Leave it",
      `Problem: group c: It has run twice, so ${steps}`,
      `Problem: topic d: It differs, so ${steps} later`,
    ]),
  );
});
