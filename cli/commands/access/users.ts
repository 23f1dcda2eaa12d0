/** `proglog users`: manages the users that the cluster stores. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG, quoteName } from "../../../core/names.ts";
import type { AccessInfo, AccessInput } from "../../../net/access_types.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import { grantOption, toGrants } from "../../options/grant_option.ts";
import {
  ifExistsOption,
  ifNotExistsOption,
} from "../../options/if_not_exists.ts";
import {
  addClientOptions,
  type ClientCommand,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  repeatableOption,
  textOption,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  printJson,
  printLine,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import { parseText } from "../../text/units.ts";
import { readCertificateEntry } from "./certificates.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";
import {
  expiresOption,
  newToken,
  passwordCommand,
  readPasswordEntries,
  tokenCommand,
  tokenOutOption,
} from "./credentials.ts";
import { formatEntry, listEntries, printListing } from "./entries.ts";
import type { Rule } from "./rules_file.ts";
import { readClusterTimeMs } from "../../shared/cluster_time.ts";

const NAME_HELP = "name of the user";

/** Creates the `proglog users` command. */
export function usersCommand(): AnyCommand {
  return defineCommand("users", {
    summary:
      "manage identities and their credentials: tokens, passwords and certificates",
    examples: [
      "proglog users create shop --grant consume:orders",
      "proglog users disable shop",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(createCommand())
    .addCommand(showCommand())
    .addCommand(disableCommand())
    .addCommand(enableCommand())
    .addCommand(deleteCommand())
    .addCommand(tokenCommand())
    .addCommand(passwordCommand());
}

function createCommand(): AnyCommand {
  return defineChange("create", {
    summary: "create a user with its grants and a credential",
    examples: [
      "proglog users create shop --grant consume:orders > shop.token",
      "proglog users create shop --if-not-exists --token-out shop.token",
      "proglog users create etl --grant 'produce,create:etl-*' --credential password",
      "proglog users create alice --role analysts --certificate alice-client.pem",
    ],
  })
    .argument("<name>", NAME_HELP)
    .addOption(grantOption())
    .addOption(
      commandLineOnly(
        repeatableOption(
          "--role <name>",
          "add the user to an existing role",
          parseText,
        ),
      ),
    )
    .addOption(commandLineOnly(
      new Option(
        "--credential <kind>",
        "print a new token, or read a password from stdin (default: token, or none with --certificate)",
      )
        .choices(["token", "password", "none"] as const),
    ))
    .addOption(
      textOption("--certificate <path>", "register this client certificate"),
    )
    .addOption(expiresOption())
    .addOption(tokenOutOption())
    .addOption(ifNotExistsOption("the user exists"))
    .action(async (subject, options, command) => {
      const { role = [], certificate, expires, tokenOut } = options;
      const { credential = certificate === undefined ? "token" : "none" } =
        options;
      if (expires !== undefined && credential !== "token") {
        command.error("--expires applies only to a token");
      }
      if (tokenOut !== undefined && credential !== "token") {
        command.error("--token-out applies only to a token");
      }
      const created = credential === "token"
        ? await newToken(command, subject, expires)
        : undefined;
      const rules = [
        ...toGrants(subject, options.grant),
        ...role.map((role) => ({ kind: "membership", subject, role } as const)),
      ];
      const entries: AccessInput[] = [
        ...rules,
        ...created ? [created.entry] : [],
        ...certificate === undefined
          ? []
          : [readCertificateEntry(certificate, { subject })],
        ...credential === "password" ? await readPasswordEntries(subject) : [],
      ];
      try {
        await runChange(command, [
          { operation: "create", entry: { kind: "user", subject } },
          ...toChanges("put", entries),
        ], { token: created?.token, path: tokenOut });
      } catch (error) {
        if (!options.ifNotExists || !isProglogError(error, "already_exists")) {
          throw error;
        }
        if (options.json) printJson({ done: false, results: [] });
        printNotice(
          `user ${subject} already exists, and keeps its grants and credentials`,
        );
        await warnOfMissingRules(command, subject, rules);
        if (created) {
          const remedy =
            `\`proglog users token create ${subject}\` creates one`;
          printNotice(
            tokenOut === undefined
              ? `no token was printed, so a redirection has emptied its file; use --token-out instead. ${remedy}`
              : `no token was written to ${tokenOut}; ${remedy}`,
          );
        }
      }
    });
}

/** Names the requested grants and roles that an existing user lacks. */
async function warnOfMissingRules(
  command: ClientCommand,
  subject: string,
  rules: readonly Rule[],
): Promise<void> {
  if (rules.length === 0) return;
  const stored = await listEntries(command, { subject });
  const present = new Set(stored.map((entry) => formatEntry(entry)));
  for (const text of rules.map((rule) => formatEntry(rule))) {
    if (!present.has(text)) printNotice(`not added: ${text}`);
  }
}

function listCommand(): AnyCommand {
  return addClientOptions(defineCommand("list", {
    summary:
      "list the users, with their roles and valid credentials; then the other users that a grant names, or that the agents' files admit to the cluster or its default topic",
    examples: ["proglog users list"],
  }))
    .addOption(
      commandLineOnly(new Option("--deleted", "include deleted users")),
    )
    .action(async ({ deleted }, command) => {
      const entries = await listEntries(command, {
        kinds: [
          "user",
          "membership",
          "token",
          "password",
          "certificate",
          "grant",
        ],
      });
      const nowMs = await readClusterTimeMs(readClientOptions(command));
      const bySubject = Map.groupBy(entries, findSubject);
      const others = await listOtherSubjects(command, bySubject);
      const items = entries.filter((entry) => entry.kind === "user")
        .filter(({ state }) => deleted || state !== "deleted").map((user) => {
          const own = bySubject.get(user.subject) ?? [];
          return {
            ...user,
            roles: own.flatMap((entry) =>
              entry.kind === "membership" ? entry.role : []
            ),
            credentials: [
              ...new Set(
                own.filter((it) => isValidCredential(it, nowMs)).map((
                  { kind },
                ) => kind),
              ),
            ],
          };
        });
      if (command.opts().json) {
        return printJson(toPlainJson({ users: items, others }));
      }
      printListing(command, {
        name: "users",
        items,
        columns: {
          USER: ({ subject }) => subject,
          STATE: ({ state }) => state,
          CREDENTIALS: ({ credentials }) => credentials.join(", "),
          ROLES: ({ roles }) => roles.join(", "),
          CREATOR: ({ createdBy }) => createdBy,
        },
      });
      if (others.length === 0) return;
      printLine("");
      printListing(command, {
        name: "others",
        items: others,
        columns: {
          "OTHER USER": ({ subject }) => subject,
          SOURCE: ({ source }) => source,
        },
      });
    });
}

/** Returns the subject that an entry names; empty for a grant to a role or to everyone. */
function findSubject(entry: AccessInfo): string {
  if (entry.kind !== "grant") return "subject" in entry ? entry.subject : "";
  return entry.principal.kind === "user" ? entry.principal.name : "";
}

/**
 * Returns the subjects that are not users, such as those with only a certificate. No
 * call lists the subjects of the agents' files, so it asks who has access to the
 * cluster and to the default log.
 */
async function listOtherSubjects(
  command: ClientCommand,
  bySubject: ReadonlyMap<string, readonly AccessInfo[]>,
): Promise<{ subject: string; source: string }[]> {
  const options = { ...readClientOptions(command), isQuiet: true };
  const listings = await withClient(options, ({ access }) =>
    Promise.all([
      access.listHolders({ kind: "cluster" }),
      access.listHolders({ kind: "log", name: DEFAULT_LOG }),
    ]));
  const holders = listings.flatMap(({ holders }) => holders);
  const sources = new Map(
    holders.map(({ subject }) => [subject, "policy.csv"]),
  );
  for (const [subject, entries] of bySubject) {
    const kinds = new Set(entries.map(({ kind }) => kind));
    if (kinds.has("user")) sources.delete(subject);
    else sources.set(subject, [...kinds].join(", "));
  }
  return Array.from(sources, ([subject, source]) => ({ subject, source }))
    .filter(({ subject }) => subject !== "" && subject !== "*")
    .sort((a, b) => a.subject < b.subject ? -1 : 1);
}

function isValidCredential(entry: AccessInfo, nowMs: number): boolean {
  if (entry.kind === "token" && entry.untilMs <= nowMs) return false;
  return "isRevoked" in entry ? !entry.isRevoked : entry.kind === "password";
}

function showCommand(): AnyCommand {
  return addClientOptions(defineCommand("show", {
    summary: "show the credentials, roles, grants and quotas of a user",
    examples: ["proglog users show shop"],
  })).argument("<name>", NAME_HELP).action(async (subject, _, command) => {
    const items = await listEntries(command, { subject });
    if (items.length === 0) {
      throw new ProglogError(
        "not_found",
        `Cannot show ${
          quoteName(subject)
        }: the cluster's state has no entry for this user`,
      );
    }
    const nowMs = await readClusterTimeMs(readClientOptions(command));
    printListing(command, {
      name: "entries",
      items,
      columns: {
        ENTRY: (entry) => formatEntry(entry, nowMs),
        CREATOR: (entry) => "createdBy" in entry ? entry.createdBy : "",
      },
    });
  });
}

function disableCommand(): AnyCommand {
  return defineRemoval("disable", {
    summary:
      "reject every credential of a user on all nodes; this overrides their files",
    examples: ["proglog users disable shop"],
  }).argument(
    "<name>",
    "name of a user, as in its certificate or token",
  ).action(async (subject, { force }, command) => {
    if (!force && !await isKnownName(command, subject)) {
      throw new ProglogError(
        "not_found",
        `Cannot disable ${
          quoteName(subject)
        }: neither the cluster's state nor policy.csv has this name. If a certificate or a token file has it, add --force`,
      );
    }
    await runRemoval(
      command,
      toChanges("put", [{ kind: "user", subject, state: "disabled" }]),
      ({ results }) =>
        results[0]?.outcome === "created"
          ? [
            `the cluster's state stored no user ${
              quoteName(subject)
            }: unless it is a subject of policy.csv, check that it is the name in the certificate or token`,
          ]
          : [],
    );
  });
}

/** Reports whether the cluster's state or policy.csv has a name. */
async function isKnownName(
  command: ClientCommand,
  subject: string,
): Promise<boolean> {
  if ((await listEntries(command, { subject })).length > 0) return true;
  // No call lists the subjects of policy.csv, but a token for one of them needs consent.
  const { entry } = await newToken(command, subject, undefined);
  const creation = toChanges("create", [{ kind: "user", subject }, entry]);
  try {
    await withClient(
      readClientOptions(command),
      ({ access }) => access.change(creation, { mode: "dry_run" }),
    );
    return false;
  } catch (error) {
    const needsConsent = isProglogError(error) &&
      error.details.kind === "access_consent";
    if (needsConsent) return true;
    throw error;
  }
}

function enableCommand(): AnyCommand {
  return defineChange("enable", {
    summary: "accept the credentials of a disabled user again",
    examples: ["proglog users enable shop"],
  }).argument("<name>", NAME_HELP).action((subject, _, command) =>
    runChange(
      command,
      toChanges("update", [{ kind: "user", subject, state: "enabled" }]),
    )
  );
}

function deleteCommand(): AnyCommand {
  return defineRemoval("delete", {
    summary:
      "delete a user with its credentials and rules, and reject its name",
    examples: ["proglog users delete shop"],
  }).argument("<name>", NAME_HELP).addOption(ifExistsOption("user")).action(
    async (subject, { ifExists, json }, command) => {
      try {
        await runRemoval(
          command,
          toChanges("remove", [{ kind: "user", subject }]),
        );
      } catch (error) {
        if (!ifExists || !isProglogError(error, "not_found")) throw error;
        if (json) printJson({ done: false, results: [] });
        printNotice(`user ${subject} does not exist`);
      }
    },
  );
}
