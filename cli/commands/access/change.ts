/** The options, confirmation and output of the commands that change access. */
import { ProglogError } from "../../../core/errors.ts";
import type {
  AccessChange,
  AccessChangeResult,
  AccessInput,
  AccessOutcome,
  SettingInfo,
} from "../../../net/access_types.ts";
import { writeAtomically } from "../../../net/os/files.ts";
import {
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addDryRunOption,
  addPlanOptions,
  confirmChange,
  readMode,
} from "../../shared/plan.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  printLine,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import { formatCredential, formatEntry } from "./entries.ts";

type Help = Parameters<typeof defineCommand>[1];

/** A command of `defineChange`. */
export type ChangeCommand = CommandWith<OptionsOf<typeof defineChange>>;
/** A command of `defineRemoval`. */
export type RemovalCommand = CommandWith<OptionsOf<typeof defineRemoval>>;

/** Creates a command that changes access without a prompt. */
export function defineChange(name: string, help: Help) {
  return addDryRunOption(defineForcible(name, help));
}

/** Creates a command that takes access away, and needs consent. */
export function defineRemoval(name: string, help: Help) {
  return addPlanOptions(defineForcible(name, help));
}

function defineForcible(name: string, help: Help) {
  return addClientOptions(defineCommand(name, help)).addOption(commandLineOnly(
    new Option(
      "--force",
      "allow a change that locks you out, disables an unknown name, or gives a user the access of its name in policy.csv or of a deleted user",
    ),
  ));
}

/** Returns a change with the same operation for each entry. */
export function toChanges(
  operation: AccessChange["operation"],
  entries: readonly AccessInput<SettingInfo>[],
): AccessChange<SettingInfo>[] {
  return entries.map((entry) => ({ operation, entry }));
}

/** A new token, and the file that receives it instead of stdout. */
interface NewToken {
  readonly token?: string | undefined;
  readonly path?: string | undefined;
}

/** Applies or previews changes, prints the result, and delivers the new token, if any. */
export async function runChange(
  command: ChangeCommand,
  changes: readonly AccessChange<SettingInfo>[],
  { token, path }: NewToken = {},
): Promise<void> {
  const result = await send(command, changes);
  printResult(command, result, path === undefined ? { token } : {});
  if (token === undefined || path === undefined || command.opts().dryRun) {
    return;
  }
  try {
    writeAtomically({ path, text: `${token}\n`, mode: 0o600 });
  } catch (error) {
    printNotice(
      "the new token is lost: `proglog users token create` creates another",
    );
    throw error;
  }
  printNotice(`wrote the token to ${path}; use it with --token-file`);
}

/**
 * Confirms and applies changes that take access away. `findNotes` returns warnings
 * about the result. Exits with 3 if a member has not confirmed the change.
 */
export async function runRemoval(
  command: RemovalCommand,
  changes: readonly AccessChange<SettingInfo>[],
  findNotes?: (result: AccessChangeResult<SettingInfo>) => string[],
): Promise<void> {
  await confirmChange(command, async ({ access }) => {
    const { results, notes } = await access.change(changes, {
      mode: "dry_run",
      force: command.opts().force,
    });
    if (results.every(({ outcome }) => outcome === "unchanged")) return [];
    return [
      ...results.map((result, index) =>
        isMissing(result, changes[index])
          ? `not found: ${formatEntry(result.entry)}`
          : formatOutcome(result, "preview")
      ),
      ...notes,
      "Make this change?",
    ];
  });
  const result = await send(command, changes);
  // A mistyped name must not look like a successful revocation.
  const missing = result.results.filter((outcome, index) =>
    !result.duplicate && isMissing(outcome, changes[index])
  );
  printResult(command, result, { notes: findNotes?.(result), missing });
  if (missing[0] !== undefined) {
    const entries = missing.map(({ entry }) => `"${formatEntry(entry)}"`);
    throw new ProglogError(
      "not_found",
      `Cannot remove the ${
        missing[0].entry.kind
      }: the cluster's state does not contain ${entries.join(", ")}`,
    );
  }
  if (result.unconfirmed.length > 0) throw new ExitError(EXIT.needsAttention);
}

/** Reports whether a change was meant to remove an entry that does not exist. */
function isMissing(
  { outcome, entry }: AccessOutcome<SettingInfo>,
  change: AccessChange<SettingInfo> | undefined,
): boolean {
  return outcome === "unchanged" && change?.operation === "remove" &&
    ["grant", "role", "membership", "quota"].includes(entry.kind);
}

function send(
  command: ChangeCommand,
  changes: readonly AccessChange<SettingInfo>[],
): Promise<AccessChangeResult<SettingInfo>> {
  const options = { mode: readMode(command), force: command.opts().force };
  return withClient(
    readClientOptions(command),
    ({ access }) => access.change(changes, options),
  );
}

/** Prints the result of a change, with the new token and notes, if any. */
export function printResult(
  command: CommandWith<Omit<OptionsOf<typeof defineChange>, "force">>,
  result: AccessChangeResult<SettingInfo>,
  { token, notes: ownNotes = [], missing = [] }: {
    readonly token?: string | undefined;
    readonly notes?: readonly string[] | undefined;
    /** The outcomes of entries that do not exist. Only the JSON lists them. */
    readonly missing?: readonly AccessOutcome<SettingInfo>[];
  },
): void {
  const { json, dryRun } = command.opts();
  const notes = [...result.notes, ...ownNotes];
  const hasToken = token !== undefined && !dryRun;
  const lines = result.results.filter((one) => !missing.includes(one)).map((
    one,
  ) =>
    result.duplicate
      ? `applied: ${formatEntry(one.entry)}`
      : formatOutcome(one, dryRun ? "preview" : "done")
  );
  if (json) {
    printJson(
      toPlainJson({
        done: !dryRun,
        ...result,
        notes,
        ...(hasToken && { token }),
      }),
    );
  } else if (hasToken) {
    // Only the token goes to stdout, so that it can be redirected to a file.
    lines.forEach(printNotice);
    printNotice(
      "the token is shown only once; use it with --token-file or PROGLOG_AUTH_TOKEN",
    );
    printLine(token);
  } else lines.forEach(printEscaped);
  notes.forEach(printNotice);
  warnOfRemainingAccess(result);
}

/** Names the credentials that a locked-out user may know, and the unconfirmed members. */
export function warnOfRemainingAccess(
  { issued, unconfirmed }: Pick<AccessChangeResult, "issued" | "unconfirmed">,
): void {
  for (const entry of issued) {
    const creator = "createdBy" in entry ? entry.createdBy : "the user";
    printNotice(
      `${creator} created and may still know the ${formatEntry(entry)}`,
    );
  }
  if (unconfirmed.length === 0) return;
  printNotice(
    `the change is committed, but not confirmed by ${
      unconfirmed.join(", ")
    }. A node that is cut off uses its old rules for --access-max-age; stop it if it has missed the cluster's first change of access`,
  );
}

const VERBS = {
  created: { preview: "would add", done: "added" },
  updated: { preview: "would change", done: "changed" },
  removed: { preview: "would remove", done: "removed" },
  unchanged: { preview: "unchanged", done: "unchanged" },
} as const;

function formatOutcome(
  { outcome, entry }: AccessOutcome<SettingInfo>,
  tense: "preview" | "done",
): string {
  if (outcome === "removed" && tense === "preview" && "isRevoked" in entry) {
    return `would revoke: ${formatCredential(entry)}`;
  }
  const isEnabled = entry.kind === "user" && entry.state === "enabled";
  if (outcome === "updated" && isEnabled) {
    return `${VERBS[outcome][tense]}: ${formatEntry(entry)} enabled`;
  }
  const text =
    outcome === "removed" && (entry.kind === "user" || entry.kind === "role")
      ? entry.kind === "user"
        ? `user ${entry.subject}, with its credentials, grants, memberships and quotas`
        : `role ${entry.name}, with its grants and memberships`
      : formatEntry(entry);
  return `${VERBS[outcome][tense]}: ${text}`;
}
