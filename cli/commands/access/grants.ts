/** The commands that list, add and remove grants and denials, and make them the only source of access. */
import {
  formatPermission,
  formatPrincipal,
  parsePermissions,
  parsePrincipal,
  type Permission,
} from "../../../core/cluster/access/notation.ts";
import {
  ANONYMOUS,
  type Grant,
  GRANTS_ONLY,
  type Principal,
} from "../../../core/cluster/access/types.ts";
import { isProglogError } from "../../../core/errors.ts";
import { QUEUE_NAME_DEFAULT } from "../../../core/text/vocabulary.ts";
import { type AnyCommand, Argument, Option } from "../../options/commander.ts";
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
import { type InfoOf, listEntries, printListing } from "./entries.ts";
import { formatRule } from "./rules_file.ts";

const PRINCIPAL_HELP =
  "a user, role:NAME, *anonymous for plaintext Kafka clients, or * for everyone else";

function readPrincipal(text: string): Principal {
  return unwrapParsed(parsePrincipal(text));
}

/** Parses an argument with permissions, and appends them to the earlier ones. */
export function collectPermissions(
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

/** Resolves to the grants and denials of one principal, or of all. */
async function listGrants(
  command: ClientCommand,
  selected: Principal | undefined,
): Promise<InfoOf<"grant">[]> {
  const grants = await listEntries(command, {
    kinds: ["grant"],
    ...(selected?.kind === "user" && { subject: selected.name }),
    ...(selected?.kind === "role" && { role: selected.name }),
  });
  return grants.filter(({ principal }) =>
    !selected || principal.kind === selected.kind
  );
}

/** Creates the `access list` command. */
export function listCommand(): AnyCommand {
  return addClientOptions(defineCommand("list", {
    summary: "list the grants and denials that the cluster stores",
    examples: ["proglog access list", "proglog access list role:analysts"],
  })).argument("[principal]", PRINCIPAL_HELP, readPrincipal).action(
    async (selected, _, command) => {
      printListing(command, {
        name: "grants",
        items: await listGrants(command, selected),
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
      await warnOfTopicAsQueue(command, permissions);
      await runChange(
        command,
        toChanges("put", buildGrants("allow", principal, permissions)),
      );
      await warnOfDenials(command, principal, permissions);
    });
}

/** Warns if a denial overrides a permission that was granted to a user. */
async function warnOfDenials(
  command: ClientCommand,
  { kind, name: subject }: Principal,
  permissions: readonly Permission[],
): Promise<void> {
  if (kind !== "user") return;
  const options = { ...readClientOptions(command), isQuiet: true };
  await withClient(options, async ({ access }) => {
    for (const permission of permissions) {
      // The cluster explains only single resources.
      const { isPrefix, log } = permission.resource;
      if (isPrefix || log?.isPrefix) continue;
      const { grant, reason } = await access.explain({
        subject,
        ...permission,
      });
      if (grant?.effect !== "deny") continue;
      printNotice(
        `${
          formatPermission(permission)
        } is still denied to ${subject}: ${reason}`,
      );
    }
  }).catch((error) => {
    // The change has succeeded, and its caller may lack the permission to ask.
    if (!isProglogError(error)) throw error;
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
      await warnOfTopicAsQueue(command, permissions);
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
  if (kind !== "user" || name === ANONYMOUS) return;
  const users = await listEntries(command, { kinds: ["user"], subject: name })
    .catch((error) => {
      // The change itself reports the permission that it needs.
      if (!isProglogError(error, "permission_denied")) throw error;
    });
  if (users?.length !== 0) return;
  const advice = /^anonymous$/i.test(name)
    ? `For plaintext Kafka clients, write '${ANONYMOUS}'`
    : `For a role, write role:${name}`;
  printNotice(
    `${name} is not a user: the rule applies to certificates and tokens with this name. ${advice}`,
  );
}

/**
 * Warns if a permission names a queue with the name of a topic. Listings show the topic's
 * default queue under that name, but the permission does not select it.
 */
async function warnOfTopicAsQueue(
  command: ClientCommand,
  permissions: readonly Permission[],
): Promise<void> {
  const names = permissions.flatMap((
    { resource: { kind, name, isPrefix, log } },
  ) => kind === "queue" && !isPrefix && !log?.name ? [name] : []);
  const options = { ...readClientOptions(command), isQuiet: true };
  for (const name of new Set(names)) {
    if (name === QUEUE_NAME_DEFAULT) continue;
    const topic = await withClient(
      options,
      ({ topics }) => topics.describe(name),
    )
      .catch((error) => {
        // The topic is missing or hidden, or the change itself reports the outage.
        if (!isProglogError(error)) throw error;
      });
    if (topic === undefined) continue;
    printNotice(
      `queue:${name} selects a queue with that name in any topic. For the default queue of topic ${name}, write queue:${name}:${QUEUE_NAME_DEFAULT}`,
    );
  }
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
    .action(async (principal, permissions, { denial }, command) => {
      if (!denial) await warnOfKeptDenials(command, principal, permissions);
      await runRemoval(
        command,
        toChanges(
          "remove",
          buildGrants(denial ? "deny" : "allow", principal, permissions),
        ),
      );
    });
}

/** Warns of each denial that matches a revoked grant, because the user may mean to undo it. */
async function warnOfKeptDenials(
  command: ClientCommand,
  principal: Principal,
  permissions: readonly Permission[],
): Promise<void> {
  const stored = await listGrants(command, principal).catch((error) => {
    // The change itself reports the permission that it needs.
    if (!isProglogError(error, "permission_denied")) throw error;
    return [];
  });
  const rules = new Set(stored.map(formatRule));
  for (
    const rule of buildGrants("deny", principal, permissions).map(formatRule)
  ) {
    if (!rules.has(rule)) continue;
    printNotice(`"${rule}" stays; to remove it, pass --denial`);
  }
}

/** Creates the `access grants-only` command. */
export function grantsOnlyCommand(): AnyCommand {
  return defineRemoval("grants-only", {
    summary:
      "require a grant for every group, transactional ID, cursor and queue, as Kafka does; --dry-run names who would lose access",
    examples: [
      "proglog access grants-only on --dry-run",
      "proglog access grants-only on",
    ],
  })
    .addArgument(
      new Argument(
        "[state]",
        "the new state; without it, the command prints the current one",
      ).choices(["on", "off"] as const),
    )
    .action(async (state, { json }, command) => {
      if (state !== undefined) {
        return await runRemoval(
          command,
          toChanges(state === "on" ? "put" : "remove", [GRANTS_ONLY]),
        );
      }
      const { isGrantsOnly } = await withClient(
        readClientOptions(command),
        ({ access }) => access.listPage({ limit: 1 }),
      );
      if (json) printJson(toPlainJson({ isGrantsOnly }));
      else printEscaped(isGrantsOnly ? "on" : "off");
    });
}
