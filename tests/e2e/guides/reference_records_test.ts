/** Runs the `console` blocks of docs/reference/records.md against one agent. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/reference/records.md: the commands print what the page shows", () =>
  runPage("docs/reference/records.md", { before: START_AGENT }));
