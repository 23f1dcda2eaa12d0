/** Generates the page that maps the hidden spellings of commands to the taught ones. */
import { FORMER_COMMANDS } from "../../cli/options/former_commands.ts";
import { renderTable } from "./markdown_table.ts";

/** Returns the page in Markdown. */
export function generateFormerCommandsPage(): string {
  return `# Former commands

These spellings of earlier releases keep working, with the same options, JSON
and exit codes, and without a warning. The help and the completions omit them,
but \`proglog help FORMER\` describes each.

## Renamed

Both spellings run the same command, and read the same environment variables and
config keys.

${renderRows("alias")}
## Replaced

The successor serves the same purpose, but its options and output may differ.
Likewise, \`--topic NAME\` replaces \`--log NAME\`, and \`proglog access quotas\`
replaces the agent's \`--limit\`.

${renderRows("replaced")}`;
}

function renderRows(kind: "alias" | "replaced"): string {
  const rows = FORMER_COMMANDS.filter((former) => former.kind === kind)
    .toSorted((a, b) => a.path < b.path ? -1 : 1)
    .map(({ path, successor }) =>
      [path, successor].map((words) => `\`proglog ${words}\``)
    );
  return renderTable([["former", "now"], ...rows]);
}
