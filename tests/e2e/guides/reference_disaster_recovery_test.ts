/** Runs the `console` blocks of docs/reference/disaster_recovery.md against one agent. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/reference/disaster_recovery.md: the commands print what the page shows", () =>
  runPage("docs/reference/disaster_recovery.md", {
    before: [
      ...START_AGENT,
      "proglog topics create orders && proglog produce --topic orders plums",
    ],
  }));
