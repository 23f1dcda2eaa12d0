/** `proglog access explain`: explains the access of a subject, or to a resource. */
import {
  encodeSubject,
  formatPermission,
  parseResource,
  type Permission,
} from "../../../core/cluster/access/notation.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  type ClientCommand,
  defineCommand,
  readClientOptions,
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
import { formatTable } from "../../text/table.ts";
import { collectPermissions } from "./grants.ts";

/** Creates the `access explain` command. */
export function explainCommand(): AnyCommand {
  return addClientOptions(defineCommand("explain", {
    summary:
      "show by which rule a user may do something, and exit with 3 if it may not; or list everyone who has access to a resource",
    examples: [
      "proglog access explain shop consume:orders consume:group:billing",
      "proglog access explain orders",
      "proglog access explain group:billing",
    ],
  }))
    .argument(
      "<user>",
      "name of a user, as in its certificate or token; without permissions, a resource",
    )
    .argument(
      "[permission...]",
      "ACTION:RESOURCE, such as consume:orders",
      collectPermissions,
    )
    .action((name, permissions, _, command) =>
      permissions?.length
        ? explainSubject(command, name, permissions)
        : explainResource(command, name)
    );
}

async function explainSubject(
  command: ClientCommand,
  subject: string,
  permissions: readonly Permission[],
): Promise<void> {
  const decisions = await withClient(
    readClientOptions(command),
    ({ access }) =>
      Array.fromAsync(permissions, async (permission) => ({
        permission: formatPermission(permission),
        ...await access.explain({ subject, ...permission }),
      })),
  );
  if (command.opts().json) printJson(toPlainJson({ decisions }));
  else {
    for (const { permission, isAllowed, reason } of decisions) {
      printEscaped(
        `${permission} is ${isAllowed ? "allowed" : "denied"}: ${reason}`,
      );
    }
  }
  if (decisions.some(({ isAllowed }) => !isAllowed)) {
    throw new ExitError(EXIT.needsAttention);
  }
}

async function explainResource(
  command: ClientCommand,
  text: string,
): Promise<void> {
  const parsed = parseResource(text);
  if (!parsed.ok) return command.error(parsed.message);
  const resource = parsed.value;
  const result = await withClient(
    readClientOptions(command),
    ({ access }) => access.listHolders(resource),
  );
  const rows = result.holders.map(({ subject, isAllowed, actions, reason }) => [
    encodeSubject(subject),
    isAllowed ? "allow" : "deny",
    actions.join(","),
    reason,
  ]);
  if (command.opts().json) printJson(toPlainJson(result));
  else {
    // The heading shows the mistake if the name was meant as a subject.
    printEscaped(
      `access to ${resource.kind === "log" ? "topic " : ""}${text}:`,
    );
    formatTable([["USER", "EFFECT", "ACTIONS", "REASON"], ...rows]).forEach(
      printEscaped,
    );
  }
  if (!result.isTruncated) return;
  printNotice(
    "the list is incomplete; explain the access of single users instead",
  );
  throw new ExitError(EXIT.needsAttention);
}
