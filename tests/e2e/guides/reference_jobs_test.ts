/** Runs the `console` blocks of docs/reference/jobs.md against one agent. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/reference/jobs.md: the commands print what the page shows", () =>
  runPage("docs/reference/jobs.md", { before: START_AGENT }));
