/** Runs the archive and the restore drill of docs/storage.md. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/storage.md: the commands print what the page shows", () =>
  runPage("docs/storage.md", {
    before: [
      ...START_AGENT,
      "proglog topics create orders && proglog produce --topic orders plums",
      "proglog backup set --backup-every 100ms",
    ],
    replacements: {
      "/mnt/shared": "$HOME/shared",
      "9400": "8403",
      "9401": "8404",
    },
    varying: [/file:\/\/\S+\/shared/],
    env: { PROGLOG_HTTP_ADDR: "none" },
    eventually: /backup status/,
  }));
