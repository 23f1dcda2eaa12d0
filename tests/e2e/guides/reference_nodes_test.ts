/** Runs the `console` blocks of the reference pages on running nodes against one agent. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

const BEFORE = [
  ...START_AGENT,
  "proglog topics create orders && proglog produce --topic orders plums",
];

Deno.test("docs/reference/installation.md: the commands print what the page shows", () =>
  runPage("docs/reference/installation.md", { before: BEFORE }));

Deno.test("docs/reference/certificates.md: the commands print what the page shows", () =>
  runPage("docs/reference/certificates.md", {
    before: ["proglog certs init"],
  }));

Deno.test("docs/reference/nodes.md: the commands print what the page shows", () =>
  runPage("docs/reference/nodes.md", {
    before: BEFORE,
    eventually: /status --check/,
  }));
