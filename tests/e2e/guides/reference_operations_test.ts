/** Runs the `console` blocks of docs/reference/operations.md against one agent. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/reference/operations.md: the commands print what the page shows", () =>
  runPage("docs/reference/operations.md", {
    before: [
      ...START_AGENT,
      "proglog topics create orders && proglog produce --topic orders plums",
    ],
    eventually: /status --check/,
  }));
