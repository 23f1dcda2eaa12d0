/** `proglog access roles`: manages roles and their members. */
import type { AccessInput } from "../../../net/access_types.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { grantOption, toGrants } from "../../options/grant_option.ts";
import { addClientOptions, defineCommand } from "../../options/options.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";
import { listEntries, printListing } from "./entries.ts";

const ROLE_HELP = "name of the role";
const USERS_HELP = "names of users";

/** Creates the `access roles` command. */
export function rolesCommand(): AnyCommand {
  return defineCommand("roles", {
    summary: "manage roles and their members",
    examples: [
      "proglog access roles create analysts --grant consume:orders",
      "proglog access roles assign analysts alice bob",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(createCommand())
    .addCommand(deleteCommand())
    .addCommand(assignCommand())
    .addCommand(unassignCommand());
}

function listCommand(): AnyCommand {
  return addClientOptions(defineCommand("list", {
    summary: "list the roles and their members",
    examples: ["proglog access roles list"],
  })).action(async (_, command) => {
    const entries = await listEntries(command, {
      kinds: ["role", "membership"],
    });
    const byRole = Map.groupBy(
      entries.filter((entry) => entry.kind === "membership"),
      ({ role }) => role,
    );
    printListing(command, {
      name: "roles",
      items: entries.filter((entry) => entry.kind === "role").map((
        { name },
      ) => ({
        name,
        members: byRole.get(name)?.map(({ subject }) => subject) ?? [],
      })),
      columns: {
        ROLE: ({ name }) => name,
        MEMBERS: ({ members }) => members.join(", "),
      },
    });
  });
}

function createCommand(): AnyCommand {
  return defineChange("create", {
    summary: "create a role with its grants",
    examples: ["proglog access roles create analysts --grant consume:orders"],
  }).argument("<role>", ROLE_HELP).addOption(grantOption()).action(
    (name, { grant }, command) => {
      const principal = { kind: "role", name } as const;
      return runChange(command, [
        { operation: "create", entry: principal },
        ...toChanges(
          "put",
          toGrants(name, grant).map((entry) => ({ ...entry, principal })),
        ),
      ]);
    },
  );
}

function deleteCommand(): AnyCommand {
  return defineRemoval("delete", {
    summary: "delete a role with its grants, denials and memberships",
    examples: ["proglog access roles delete analysts"],
  }).argument("<role>", ROLE_HELP).action((name, _, command) =>
    runRemoval(command, toChanges("remove", [{ kind: "role", name }]))
  );
}

function assignCommand(): AnyCommand {
  return defineChange("assign", {
    summary: "add users to a role",
    examples: ["proglog access roles assign analysts alice bob"],
  }).argument("<role>", ROLE_HELP).argument("<users...>", USERS_HELP)
    .action((role, users, _, command) =>
      runChange(command, toChanges("put", toMemberships(role, users)))
    );
}

function unassignCommand(): AnyCommand {
  return defineRemoval("unassign", {
    summary: "remove users from a role",
    examples: ["proglog access roles unassign analysts bob"],
  }).argument("<role>", ROLE_HELP).argument("<users...>", USERS_HELP)
    .action((role, users, _, command) =>
      runRemoval(command, toChanges("remove", toMemberships(role, users)))
    );
}

function toMemberships(
  role: string,
  subjects: readonly string[],
): AccessInput[] {
  return subjects.map((subject) => ({ kind: "membership", role, subject }));
}
