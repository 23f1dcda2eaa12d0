/** `proglog access`: manages the grants, roles and quotas that the cluster stores. */
import type { AnyCommand } from "../../options/commander.ts";
import { defineCommand } from "../../options/options.ts";
import { applyCommand, exportCommand } from "./apply.ts";
import { explainCommand } from "./explain.ts";
import {
  denyCommand,
  grantCommand,
  grantsOnlyCommand,
  listCommand,
  revokeCommand,
} from "./grants.ts";
import { importCommand } from "./import.ts";
import { quotasCommand } from "./quotas.ts";
import { recoverCommand } from "./recover.ts";
import { rolesCommand } from "./roles.ts";

/** Creates the `proglog access` command. */
export function accessCommand(): AnyCommand {
  return defineCommand("access", {
    summary: "manage and explain permissions: grants, roles and quotas",
    examples: [
      "proglog access grant shop produce:orders",
      "proglog access explain shop produce:orders",
      "proglog access export > access.txt",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(grantCommand())
    .addCommand(denyCommand())
    .addCommand(revokeCommand())
    .addCommand(explainCommand())
    .addCommand(grantsOnlyCommand())
    .addCommand(rolesCommand())
    .addCommand(quotasCommand())
    .addCommand(importCommand())
    .addCommand(exportCommand())
    .addCommand(applyCommand()).addCommand(recoverCommand());
}
