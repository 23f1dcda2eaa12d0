/** `proglog access export` and `proglog access apply`. */
import { GRANTS_ONLY } from "../../../core/cluster/access/types.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { readText } from "../../../net/os/files.ts";
import {
  ACCESS_CHANGES_MAX,
  type AccessChangeResult,
  type AccessInfo,
  type TokenInfo,
} from "../../../net/access_types.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { confirm } from "../../shared/plan.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  printNotice,
  toPlainJson,
  writeOut,
} from "../../terminal/output.ts";
import { parseWholeNumber } from "../../text/units.ts";
import { diffRules, type RuleChange, toBatches } from "./apply_plan.ts";
import {
  defineRemoval,
  type RemovalCommand,
  warnOfRemainingAccess,
} from "./change.ts";
import { formatEntry, readSnapshot } from "./entries.ts";
import {
  formatRules,
  parseRules,
  type Rule,
  RULE_KINDS,
} from "./rules_file.ts";

/** A change of a rule, or an imported token. */
export type PlannedChange = RuleChange | {
  readonly operation: "create";
  readonly entry: TokenInfo & { readonly hash: string };
};

/** Batches of changes, and the revision from which they were computed. */
export interface BatchPlan {
  readonly batches: readonly (readonly PlannedChange[])[];
  readonly revision: number;
  readonly notes: readonly string[];
}

type Applied = Pick<
  AccessChangeResult,
  "revision" | "unconfirmed" | "issued" | "notes"
>;

const SIGNS = { create: "+", put: "~", remove: "-" } as const;

/** Creates the `access export` command. */
export function exportCommand(): AnyCommand {
  return addClientOptions(defineCommand("export", {
    summary: "print the users, roles, grants and quotas, without credentials",
    examples: ["proglog access export > access.txt"],
  })).action(async ({ json }, command) => {
    const snapshot = await withClient(readClientOptions(command), readRules);
    if (json) printJson(toPlainJson(snapshot));
    else writeOut(formatRules(snapshot.entries));
  });
}

/** Returns the rules of one revision, including the settings that are on. */
async function readRules(
  client: ProglogClient,
): Promise<{ entries: Rule[]; revision: number }> {
  const { entries, revision, isGrantsOnly } = await readSnapshot(
    client,
    RULE_KINDS,
  );
  return {
    entries: isGrantsOnly ? [GRANTS_ONLY, ...entries] : entries,
    revision,
  };
}

/** Creates the `access apply` command. */
export function applyCommand(): AnyCommand {
  return defineRemoval("apply", {
    summary:
      "make the roles, grants and quotas match an exported file; it also creates and disables users",
    examples: [
      "proglog access apply access.txt --dry-run",
      "proglog access apply access.txt --expect-revision 42",
    ],
  })
    .argument("<file>", "a file from `proglog access export`")
    .addOption(commandLineOnly(valueOption(
      "--expect-revision <n>",
      "fail if access has changed since the dry run that printed this revision",
      (text) =>
        parseWholeNumber(text, { min: 0, max: Number.MAX_SAFE_INTEGER }),
    )))
    .action(async (path, { expectRevision, force }, command) => {
      const wanted = parseRules({
        path,
        text: readText(path, { noun: "access file", kind: "input_file" }),
      });
      await withClient(readClientOptions(command), async (client) => {
        const { entries: current, revision } = await readRules(client);
        if (revision !== (expectRevision ?? revision)) {
          throw new ProglogError(
            "conflict",
            `Cannot apply ${path}: access has revision ${revision}, not ${expectRevision}`,
          );
        }
        const { changes, notes } = diffRules({ current, wanted });
        if (wanted.length === 0 && changes.length > 0 && !force) {
          throw new ProglogError(
            "invalid_argument",
            `Cannot apply ${path}: it has no rules; add --force to remove every rule of the cluster`,
          );
        }
        await runPlan(command, client, {
          batches: toBatches(changes, ACCESS_CHANGES_MAX),
          revision,
          notes,
        });
      });
    });
}

/** Prints a plan, and applies it after confirmation unless --dry-run is set. */
export async function runPlan(
  command: RemovalCommand,
  client: ProglogClient,
  plan: BatchPlan,
): Promise<void> {
  const { json, dryRun, force } = command.opts();
  const { batches, revision, notes } = plan;
  const changes = batches.flat().map(({ operation, entry }) => ({
    operation,
    rule: formatEntry(entry),
  }));
  const count = `${changes.length} ${
    changes.length === 1 ? "change" : "changes"
  }`;
  const lines = changes.map(({ operation, rule }) =>
    `${SIGNS[operation]} ${rule}`
  );
  if (!json) lines.forEach(printEscaped);
  notes.forEach(printNotice);
  if (batches.length > 1) {
    printNotice(
      `the changes need ${batches.length} requests, and only the first is checked in advance`,
    );
  }
  const preview = batches[0] && await client.access.change(batches[0], {
    mode: "dry_run",
    force,
    expectRevision: revision,
  });
  const printed = new Set([...notes, ...preview?.notes ?? []]);
  preview?.notes.forEach(printNotice);
  if (batches.flat().some(mayTakeAccessAway)) {
    await confirm(command, () => [...json ? lines : [], `Apply ${count}?`]);
  }
  const result = await sendBatches(client, {
    batches: dryRun ? [] : batches,
    revision,
    force,
  });
  const later = new Set(result.notes).difference(printed);
  later.forEach((note) => printNotice(note));
  if (json) {
    printJson(
      toPlainJson({
        done: !dryRun,
        changes,
        ...result,
        notes: [...printed, ...later],
      }),
    );
  } else {
    printEscaped(
      `${dryRun ? "would apply" : "applied"} ${count} to revision ${revision}`,
    );
  }
  warnOfRemainingAccess(result);
  if (result.unconfirmed.length > 0) throw new ExitError(EXIT.needsAttention);
}

/** Reports whether a change removes or replaces a rule, or adds a denial or a restricting setting. */
function mayTakeAccessAway({ operation, entry }: PlannedChange): boolean {
  return operation !== "create" || entry.kind === "setting" ||
    entry.kind === "grant" && entry.effect === "deny";
}

/** Applies batches in order. It stops if another client has changed access. */
export async function sendBatches(
  { access }: Pick<ProglogClient, "access">,
  { batches, revision, force }: Omit<BatchPlan, "notes"> & {
    readonly force?: boolean | undefined;
  },
): Promise<Applied> {
  const issued: AccessInfo[] = [];
  const notes: string[] = [];
  let unconfirmed: readonly string[] = [];
  let appliedCount = 0;
  try {
    for (const batch of batches) {
      const result = await access.change(batch, {
        force,
        expectRevision: revision,
      });
      // The response to a retry may include later changes by other clients.
      revision = Math.min(result.revision, revision + 1);
      unconfirmed = result.unconfirmed;
      issued.push(...result.issued);
      notes.push(...result.notes);
      appliedCount += batch.length;
    }
  } catch (cause) {
    if (!isProglogError(cause) || appliedCount === 0) throw cause;
    throw new ProglogError(
      cause.code,
      `Stopped after ${appliedCount} of ${batches.flat().length} changes; another run applies the rest. ${cause.message}`,
      { cause, details: cause.details },
    );
  }
  return { revision, unconfirmed, issued, notes };
}
