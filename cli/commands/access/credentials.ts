/** `proglog users token` and `proglog users password`. Only hashes leave this machine. */
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import {
  createToken,
  hashToken,
  readTokens,
} from "../../../net/auth/tokens.ts";
import { derivePassword, SCRAM_MECHANISMS } from "../../../net/passwords.ts";
import type { AccessInput } from "../../../net/access_types.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientCommand,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  textOption,
  valueOption,
} from "../../options/options.ts";
import { formatLocalSeconds, formatPastTime } from "../../text/times.ts";
import { parseDurationMs } from "../../text/units.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";
import { formatValidity, listEntries, printListing } from "./entries.ts";
import { readPassword } from "./password_input.ts";
import { readClusterTimeMs } from "../../shared/cluster_time.ts";

const NAME_HELP = "name of the user";
const TOKEN_ID_PATTERN = /^[0-9a-f]{12}$/;

/** Declares --expires. */
export function expiresOption() {
  return commandLineOnly(
    valueOption(
      "--expires <duration>",
      "lifetime of the token (default: 30d)",
      parseDurationMs,
    ),
  );
}

/** Declares --token-out. */
export function tokenOutOption() {
  return textOption(
    "--token-out <path>",
    "write the token to this file instead of stdout, only if one is created; a new file gets mode 0600",
  );
}

/** Returns a new token, and the entry that stores its hash. */
export async function newToken(
  command: ClientCommand,
  subject: string,
  lifetimeMs: number | undefined,
): Promise<{ token: string; entry: AccessInput }> {
  const token = createToken();
  const expiry = lifetimeMs !== undefined &&
    {
      untilMs: await readClusterTimeMs(readClientOptions(command)) + lifetimeMs,
    };
  return {
    token,
    entry: { kind: "token", subject, hash: hashToken(token), ...expiry },
  };
}

/** Reads a password from stdin, and returns its entry for each mechanism. */
export async function readPasswordEntries(
  subject: string,
): Promise<AccessInput[]> {
  const password = await readPassword();
  return await Promise.all(SCRAM_MECHANISMS.map(async (mechanism) => ({
    kind: "password" as const,
    subject,
    ...await derivePassword(password, { mechanism }),
  })));
}

/** Creates the `users token` command. */
export function tokenCommand(): AnyCommand {
  return defineCommand("token", {
    summary: "create, list and revoke tokens",
    examples: ["proglog users token create shop --expires 90d"],
  }).addCommand(createTokenCommand()).addCommand(listTokensCommand())
    .addCommand(revokeTokenCommand());
}

function createTokenCommand(): AnyCommand {
  return defineChange("create", {
    summary: "create another token for a user, and print it once",
    examples: ["proglog users token create shop --expires 90d > shop.token"],
  }).argument("<name>", NAME_HELP).addOption(expiresOption()).addOption(
    tokenOutOption(),
  ).action(
    async (subject, { expires, tokenOut }, command) => {
      await requireUser(command, subject);
      const { token, entry } = await newToken(command, subject, expires);
      await runChange(command, toChanges("create", [entry]), {
        token,
        path: tokenOut,
      });
    },
  );
}

function listTokensCommand(): AnyCommand {
  return addClientOptions(defineCommand("list", {
    summary: "list the tokens that the cluster stores",
    examples: ["proglog users token list shop"],
  })).argument("[name]", `${NAME_HELP} (default: all)`).action(async (
    subject,
    _,
    command,
  ) => {
    const items = await listEntries(command, { kinds: ["token"], subject });
    const nowMs = await readClusterTimeMs(readClientOptions(command));
    printListing(command, {
      name: "tokens",
      items,
      columns: {
        ID: ({ id }) => id,
        USER: ({ subject }) => subject,
        STATE: (entry) => formatValidity(entry, nowMs),
        CREATOR: ({ createdBy }) => createdBy,
        "LAST USE": ({ lastUsedMs }) => formatLastUse(lastUsedMs, nowMs),
      },
    });
  });
}

/** Formats the time of a token's last use. A node keeps one that a clock has dated ahead. */
export function formatLastUse(
  timeMs: number | undefined,
  nowMs: number,
): string {
  if (timeMs === undefined) return "unknown";
  return timeMs > nowMs + MINUTE_MS
    ? formatPastTime(timeMs, nowMs)
    : formatLocalSeconds(timeMs);
}

function revokeTokenCommand(): AnyCommand {
  return defineRemoval("revoke", {
    summary: "revoke tokens on all nodes; this overrides their files",
    examples: [
      "proglog users token revoke 3f9a1c0b77de",
      "proglog users token revoke alice --tokens-file /etc/proglog/tokens",
    ],
  })
    .argument("<name>", "the ID of a token, or a user to revoke all its tokens")
    .addOption(
      textOption(
        "--tokens-file <path>",
        "also revoke the matching tokens of this file",
      ),
    )
    .action(async (name, { tokensFile }, command) => {
      const subject = normalizeName(name);
      const isId = TOKEN_ID_PATTERN.test(name);
      const stored = await listEntries(command, { kinds: ["token"], subject });
      const entries: AccessInput[] = [
        ...stored.map(({ kind, id }) => ({ kind, id, subject })),
        ...(tokensFile === undefined ? [] : readTokens(tokensFile))
          .filter((token) =>
            token.subject === subject || (isId && token.hash.startsWith(name))
          )
          .map((token) => ({ kind: "token" as const, ...token })),
      ];
      if (entries.length === 0 && isId) {
        entries.push({ kind: "token", id: name });
      }
      if (entries.length === 0) {
        // The message omits the name, which may be a token that was pasted by mistake.
        throw new ProglogError(
          "not_found",
          "Cannot revoke the token: no token has this ID or user; for a token of a file, add --tokens-file",
        );
      }
      await runRemoval(
        command,
        toChanges("remove", entries),
        () =>
          isId || tokensFile !== undefined ? [] : [
            "tokens that are only in a file stay valid; --tokens-file revokes them too",
          ],
      );
    });
}

/** Creates the `users password` command. */
export function passwordCommand(): AnyCommand {
  const set = defineChange("set", {
    summary: "set a user's password; it is read from the terminal or stdin",
    examples: ["proglog users password set shop < password.txt"],
  }).argument("<name>", NAME_HELP).action(async (subject, _, command) => {
    await requireUser(command, subject);
    await runChange(
      command,
      toChanges("put", await readPasswordEntries(subject)),
    );
  });
  const remove = defineRemoval("remove", {
    summary: "remove a user's password, and end the connections that use it",
    examples: ["proglog users password remove shop"],
  }).argument("<name>", NAME_HELP).action(async (subject, _, command) => {
    await requireUser(command, subject);
    await runRemoval(
      command,
      toChanges(
        "remove",
        SCRAM_MECHANISMS.map((mechanism) => ({
          kind: "password",
          subject,
          mechanism,
        })),
      ),
    );
  });
  return defineCommand("password", {
    summary: "set and remove passwords, for Kafka clients and the console",
    examples: ["proglog users password set shop"],
  }).addCommand(set).addCommand(remove);
}

/** Throws unless a user exists. A credential for a mistyped name would create one. */
async function requireUser(
  command: ClientCommand,
  subject: string,
): Promise<void> {
  const [user] = await listEntries(command, { kinds: ["user"], subject });
  if (user !== undefined && user.state !== "deleted") return;
  throw new ProglogError(
    "not_found",
    `User ${
      quoteName(subject)
    } does not exist in the cluster's state; \`proglog users create\` creates one`,
  );
}
