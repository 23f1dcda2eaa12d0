/** Runs the `console` blocks of docs/reference/kafka_behavior.md against one agent. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/reference/kafka_behavior.md: the commands print what the page shows", () =>
  runPage("docs/reference/kafka_behavior.md", { before: START_AGENT }));
