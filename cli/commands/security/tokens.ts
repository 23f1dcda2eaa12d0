/**
 * `proglog tokens`: manages bearer tokens for clients without a certificate.
 * Agents started with --tokens-file reload the file when it changes.
 */
import { DAY_MS } from "../../../core/timing/time.ts";
import type { AnyCommand, Command } from "../../options/commander.ts";
import { join } from "node:path";
import {
  issueToken,
  readTokens,
  revokeTokens,
  type TokenEntry,
} from "../../../net/auth/tokens.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { defineCommand, valueOption } from "../../options/options.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import { formatLocalSeconds, formatUtcSeconds } from "../../text/times.ts";
import { parseDurationMs } from "../../text/units.ts";

/** Creates the `proglog tokens` command. */
export function tokensCommand(): AnyCommand {
  return defineCommand("tokens", {
    summary:
      "edit the file of --tokens-file offline; `proglog users token` manages tokens for the whole cluster",
    examples: [
      "proglog tokens issue alice --expires 30d",
      "proglog tokens list",
      "proglog tokens revoke alice",
    ],
  })
    .addCommand(issueCommand())
    .addCommand(listCommand())
    .addCommand(revokeCommand());
}

function issueCommand(): AnyCommand {
  return addFileOption(defineCommand("issue", {
    summary: "create a token and print it once",
    examples: ["proglog tokens issue alice --expires 30d"],
  }))
    .argument("<user>", "the user in policy.csv")
    .addOption(
      valueOption(
        "--expires <duration>",
        "lifetime of the token",
        parseDurationMs,
      )
        .default(30 * DAY_MS, "30d"),
    )
    .action((subject: string, { file, expires }) => {
      const untilMs = Date.now() + expires;
      printLine(issueToken(file, { subject, untilMs }));
      printNotice(
        `The token's hash is stored in ${file}; agents with --tokens-file load it. For a token that needs no file, use \`proglog users create\``,
      );
    });
}

function listCommand(): AnyCommand {
  return addFileOption(defineCommand("list", {
    summary: "list the tokens in the file",
    examples: ["proglog tokens list"],
  }))
    .option("--json", "print JSON", false)
    .action(({ file, json }) => {
      const tokens = readTokens(file);
      if (json) printJson({ tokens: tokens.map(tokenToJson) });
      else for (const token of tokens) printLine(formatToken(token));
    });
}

function revokeCommand(): AnyCommand {
  return addFileOption(defineCommand("revoke", {
    summary:
      "remove tokens from the file; `proglog users token revoke` revokes them on all nodes",
    examples: ["proglog tokens revoke alice"],
  }))
    .argument(
      "<name>",
      "a user, or a prefix of a token's hash",
    )
    .action((name: string, { file }, command) => {
      const revoked = revokeTokens(file, name);
      if (revoked.length === 0) command.error(`No token matches ${name}`);
      for (const token of revoked) printLine(`revoked ${formatToken(token)}`);
      printNotice(
        "Other copies of the file and imported tokens stay valid; `proglog users token revoke` overrides them on all nodes",
      );
    });
}

function addFileOption(command: Command) {
  return command.option(
    "--file <path>",
    "file with the hashes of the tokens",
    join(configDirectory(getEnv), "tokens"),
  );
}

function tokenToJson({ hash, subject, untilMs }: TokenEntry) {
  return { id: hash.slice(0, 12), subject, until: formatUtcSeconds(untilMs) };
}

function formatToken(entry: TokenEntry): string {
  const { id, subject } = tokenToJson(entry);
  const until = formatLocalSeconds(entry.untilMs);
  const isExpired = entry.untilMs <= Date.now();
  return `${id}  ${subject}  ${isExpired ? "ended" : "until"} ${until}`;
}
