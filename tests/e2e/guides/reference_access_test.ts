/** Runs the `console` blocks of docs/reference/access.md against one agent. */
import { runPage } from "../../support/transcript.ts";

Deno.test("docs/reference/access.md: the commands print what the page shows", () =>
  runPage("docs/reference/access.md", {
    before: [
      "proglog certs init",
      "proglog agent --audit-file audit.jsonl &",
      "proglog topics create orders && proglog produce --topic orders plums",
    ],
    fails: /# exits with 3/,
    eventually: /^grep .* audit/,
  }));
