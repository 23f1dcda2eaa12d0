/** Runs the archive and the restore drill of docs/backup.md. */
import { runPage, START_AGENT } from "../../support/transcript.ts";

Deno.test("docs/backup.md: the commands print what the page shows", () =>
  runPage("docs/backup.md", {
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
