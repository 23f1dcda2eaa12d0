/** The commands that list, add, remove and explain grants and denials. */
import {
  formatPermission,
  formatPrincipal,
  parsePermissions,
  parsePrincipal,
  type Permission,
} from "../../../core/cluster/access/notation.ts";
import type {
  Grant,
  NamePattern,
  Principal,
} from "../../../core/cluster/access/types.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import { PERMISSION_HELP } from "../../options/grant_option.ts";
import {
  addClientOptions,
  type ClientCommand,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  unwrapParsed,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";
import { listEntries, printListing } from "./entries.ts";

const PRINCIPAL_HELP = "a user or other subject, role:NAME, or * for everyone";
/** The number of a role's members whose remaining access a revocation checks. */
const CHECKED_MEMBERS_MAX = 100;
/** The subject that stands for everyone in that check. */
const ANY_SUBJECT = "any subject";

function readPrincipal(text: string): Principal {
  return unwrapParsed(parsePrincipal(text));
}

function collectPermissions(
  text: string,
  earlier: Permission[] = [],
): Permission[] {
  return [...earlier, ...unwrapParsed(parsePermissions(text))];
}

function buildGrants(
  effect: Grant["effect"],
  principal: Principal,
  permissions: readonly Permission[],
): Grant[] {
  return permissions.map((permission) => ({
    kind: "grant",
    effect,
    principal,
    ...permission,
  }));
}

/** Creates the `access list` command. */
export function listCommand(): AnyCommand {
  return addClientOptions(defineCommand("list", {
    summary: "list the grants and denials that the cluster stores",
    examples: ["proglog access list", "proglog access list role:analysts"],
  })).argument("[principal]", PRINCIPAL_HELP, readPrincipal).action(
    async (selected, _, command) => {
      const grants = await listEntries(command, {
        kinds: ["grant"],
        ...(selected?.kind === "user" && { subject: selected.name }),
        ...(selected?.kind === "role" && { role: selected.name }),
      });
      printListing(command, {
        name: "grants",
        items: grants.filter(({ principal }) =>
          !selected || principal.kind === selected.kind
        ),
        columns: {
          EFFECT: ({ effect }) => effect,
          PRINCIPAL: ({ principal }) => formatPrincipal(principal),
          PERMISSION: formatPermission,
        },
      });
    },
  );
}

/** Creates the `access grant` command. */
export function grantCommand(): AnyCommand {
  return defineChange("grant", {
    summary: "allow actions to a user, a role or everyone",
    examples: [
      "proglog access grant shop produce,consume:orders 'consume:group:shop-*'",
      "proglog access grant role:operators admin:cluster",
    ],
  })
    .argument("<principal>", PRINCIPAL_HELP, readPrincipal)
    .argument("<permission...>", PERMISSION_HELP, collectPermissions)
    .action(async (principal, permissions, _, command) => {
      await warnOfUnknownSubject(command, principal);
      await runChange(
        command,
        toChanges("put", buildGrants("allow", principal, permissions)),
      );
    });
}

/** Creates the `access deny` command. */
export function denyCommand(): AnyCommand {
  return defineRemoval("deny", {
    summary: "deny actions; a denial overrides every grant and file",
    examples: ["proglog access deny role:analysts consume:salaries"],
  })
    .argument("<principal>", PRINCIPAL_HELP, readPrincipal)
    .argument("<permission...>", PERMISSION_HELP, collectPermissions)
    .action(async (principal, permissions, _, command) => {
      await warnOfUnknownSubject(command, principal);
      await runRemoval(
        command,
        toChanges("put", buildGrants("deny", principal, permissions)),
      );
    });
}

/** Warns about a name that may be mistyped. It is no error, because a certificate needs no user. */
async function warnOfUnknownSubject(
  command: ClientCommand,
  { kind, name }: Principal,
): Promise<void> {
  if (kind !== "user") return;
  const users = await listEntries(command, { kinds: ["user"], subject: name })
    .catch((error) => {
      // The change itself reports the permission that it needs.
      if (!isProglogError(error, "permission_denied")) throw error;
    });
  if (users?.length !== 0) return;
  printNotice(
    `${name} is not a user: the rule applies to certificates and tokens with this subject. For a role, write role:${name}`,
  );
}

/** Creates the `access revoke` command. */
export function revokeCommand(): AnyCommand {
  return defineRemoval("revoke", {
    summary:
      "remove grants or denials; it warns if another rule still allows the action",
    examples: [
      "proglog access revoke shop produce:orders",
      "proglog access revoke role:analysts consume:salaries --denial",
    ],
  })
    .argument("<principal>", PRINCIPAL_HELP, readPrincipal)
    .argument("<permission...>", PERMISSION_HELP, collectPermissions)
    .addOption(
      commandLineOnly(
        new Option("--denial", "remove denials instead of grants"),
      ),
    )
    .action((principal, permissions, { denial, dryRun }, command) =>
      runRemoval(
        command,
        toChanges(
          "remove",
          buildGrants(denial ? "deny" : "allow", principal, permissions),
        ),
        () =>
          denial || dryRun
            ? []
            : findRemainingAccess(command, principal, permissions),
      )
    );
}

/** Returns a warning for each revoked permission that another rule still allows. */
function findRemainingAccess(
  command: ClientCommand,
  principal: Principal,
  permissions: readonly Permission[],
): Promise<string[]> {
  return withClient(readClientOptions(command), async (client) => {
    const notes: string[] = [];
    try {
      const subjects = await listSubjects(client, principal);
      if (subjects.splice(CHECKED_MEMBERS_MAX).length > 0) {
        notes.push(
          `only ${CHECKED_MEMBERS_MAX} members were checked for other rules`,
        );
      }
      for (const sample of permissions.flatMap(toSamples)) {
        for (const subject of subjects) {
          const { isAllowed, reason } = await client.access.explain({
            subject,
            ...sample,
          });
          if (isAllowed) {
            notes.push(
              `${subject} still has ${formatPermission(sample)}: ${reason}`,
            );
          }
        }
      }
    } catch (error) {
      // The revocation has succeeded, and may have removed the caller's own access.
      if (!isProglogError(error)) throw error;
      notes.push(`cannot check for other rules: ${error.message}`);
    }
    return notes;
  });
}

async function listSubjects(
  { access }: ProglogClient,
  { kind, name }: Principal,
): Promise<string[]> {
  if (kind !== "role") return [kind === "user" ? name : ANY_SUBJECT];
  const members = await Array.fromAsync(
    access.list({ kinds: ["membership"], role: name }),
  );
  return members.flatMap((entry) => "subject" in entry ? entry.subject : []);
}

/** Returns single actions on a single resource that represent a permission. */
function toSamples({ action, resource }: Permission): Permission[] {
  const toLiteral = ({ name, isPrefix }: NamePattern): NamePattern => ({
    name: isPrefix ? `${name}x` : name,
    isPrefix: false,
  });
  const { kind, log } = resource;
  const sample = kind === "cluster"
    ? resource
    : { kind, ...toLiteral(resource), ...(log && { log: toLiteral(log) }) };
  const actions = action === "all"
    ? ["produce", "consume", "create", "admin"] as const
    : [action];
  return actions.map((action) => ({ action, resource: sample }));
}

/** Creates the `access explain` command. */
export function explainCommand(): AnyCommand {
  return addClientOptions(defineCommand("explain", {
    summary:
      "show whether a subject may do something, and by which rule; exits with 3 if not",
    examples: [
      "proglog access explain shop consume:orders consume:group:billing",
    ],
  }))
    .argument(
      "<subject>",
      "name of a user, or the subject of a certificate or token",
    )
    .argument(
      "<permission...>",
      "ACTION:RESOURCE without *, such as consume:orders",
      collectPermissions,
    )
    .action(async (subject, permissions, { json }, command) => {
      const decisions = await withClient(
        readClientOptions(command),
        ({ access }) =>
          Array.fromAsync(permissions, async (permission) => ({
            permission: formatPermission(permission),
            ...await access.explain({ subject, ...permission }),
          })),
      );
      if (json) printJson(toPlainJson({ decisions }));
      for (const { permission, isAllowed, reason } of json ? [] : decisions) {
        printEscaped(
          `${permission} is ${isAllowed ? "allowed" : "denied"}: ${reason}`,
        );
      }
      if (decisions.some(({ isAllowed }) => !isAllowed)) {
        throw new ExitError(EXIT.needsAttention);
      }
    });
}
