/** `proglog access import`: copies an agent's policy, tokens and limits into the cluster. */
import { join } from "node:path";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { readTokens, type TokenEntry } from "../../../net/auth/tokens.ts";
import { pathExists, readText } from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { ACCESS_CHANGES_MAX } from "../../../net/access_types.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { parseLimitRule } from "../../options/limit_options.ts";
import { listOption, readClientOptions } from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { printNotice } from "../../terminal/output.ts";
import { type BatchPlan, type PlannedChange, runPlan } from "./apply.ts";
import { type RuleChange, toBatches } from "./apply_plan.ts";
import { defineRemoval } from "./change.ts";
import { type InfoOf, readSnapshot } from "./entries.ts";
import {
  findRole,
  findSubject,
  formatRule,
  type Rule,
  RULE_KINDS,
  ruleKey,
} from "./rules_file.ts";
import { readClusterTimeMs } from "../../shared/cluster_time.ts";

const TOKEN_ID_CHARS = 12;

/** Creates the `access import` command. Its options have the names of the agent's. */
export function importCommand(): AnyCommand {
  const configPath = (name: string): string =>
    join(configDirectory(getEnv), name);
  return defineRemoval("import", {
    summary: "add an agent's policy, tokens and limits to the cluster's state",
    examples: [
      "proglog access import --config-file /etc/proglog/config.yaml --dry-run",
      "proglog access import --tokens-file /etc/proglog/tokens --limit '*:requests=1000'",
    ],
  })
    .option(
      "--acl-model-file <path>",
      "Casbin model",
      configPath(SECURITY_FILES.aclModel),
    )
    .option(
      "--acl-policy-file <path>",
      "Casbin policy",
      configPath(SECURITY_FILES.aclPolicy),
    )
    .option("--tokens-file <path>", "file with the hashes of bearer tokens")
    .addOption(
      listOption(
        "--limit <user:resource=n>",
        "per-user limit, such as *:requests=1000",
        parseLimitRule,
      ),
    )
    .action(async (options, command) => {
      const { tokensFile, limit = [] } = options;
      const rules = [
        ...await readPolicy(options),
        ...limit.map((rule): Rule => ({ kind: "quota", ...rule })),
      ];
      const tokens = tokensFile === undefined ? [] : readTokens(tokensFile);
      if (tokensFile === undefined && pathExists(configPath("tokens"))) {
        printNotice(
          `to import tokens too, add --tokens-file ${configPath("tokens")}`,
        );
      }
      const clientOptions = readClientOptions(command);
      const nowMs = await readClusterTimeMs(clientOptions);
      await withClient(clientOptions, async (client) => {
        const { entries, revision } = await readSnapshot(client, [
          ...RULE_KINDS,
          "token",
        ]);
        await runPlan(command, client, {
          ...planImport(entries, { rules, tokens, nowMs }),
          revision,
        });
      });
      printNotice(
        "the agents' files and options apply until you remove their rules",
      );
    });
}

async function readPolicy(
  { aclModelFile, aclPolicyFile }: {
    readonly aclModelFile: string;
    readonly aclPolicyFile: string;
  },
): Promise<Rule[]> {
  const { convertPolicy } = await import("../../../net/auth/policy_import.ts");
  const read = (path: string): string =>
    readText(path, { noun: "ACL file", kind: "acl" });
  const { entries, problems } = await convertPolicy({
    model: read(aclModelFile),
    policy: read(aclPolicyFile),
  });
  if (problems.length === 0) return entries as Rule[];
  problems.forEach(printNotice);
  throw new ProglogError(
    "invalid_argument",
    `Cannot import ${aclPolicyFile}: some lines have no equivalent grant; import a copy without them with --acl-policy-file`,
  );
}

/** Plans the addition of the missing entries. It changes no existing one. */
function planImport(
  current: readonly InfoOf<Rule["kind"] | "token">[],
  { rules, tokens, nowMs }: {
    readonly rules: readonly Rule[];
    readonly tokens: readonly TokenEntry[];
    readonly nowMs: number;
  },
): Omit<BatchPlan, "revision"> {
  const stored = new Map(
    current.filter((entry) => entry.kind !== "token").map((
      rule,
    ) => [ruleKey(rule), rule]),
  );
  // As in the agent, the last of several limits applies.
  const wanted = new Map(rules.map((rule) => [ruleKey(rule), rule]));
  const notes = new Set<string>();
  const isSkipped = (subject = ""): boolean => {
    const user = stored.get(
      ruleKey({ kind: "user", subject, state: "enabled" }),
    );
    if (
      user?.kind !== "user" || (user.state !== "deleted" && !user.isRecreated)
    ) return false;
    notes.add(
      `skipping ${quoteName(subject)}: a user with this name was deleted`,
    );
    return true;
  };
  const changes: RuleChange[] = [];
  for (const [key, entry] of wanted) {
    const old = stored.get(key);
    if (isSkipped(findSubject(entry))) continue;
    if (old === undefined) changes.push({ operation: "create", entry });
    else if (formatRule(old) !== formatRule(entry)) {
      notes.add(`the cluster keeps its ${formatRule(old)}`);
    }
  }
  rejectMergedRoles(
    changes,
    [...stored].filter(([key]) => !wanted.has(key)).map(([, rule]) => rule),
  );
  const batches: PlannedChange[][] = toBatches(changes, ACCESS_CHANGES_MAX);
  const ids = new Set(
    current.flatMap((entry) => entry.kind === "token" ? entry.id : []),
  );
  for (
    const token of new Map(tokens.map((token) => [token.hash, token])).values()
  ) {
    const id = token.hash.slice(0, TOKEN_ID_CHARS);
    if (
      ids.has(id) || token.untilMs <= nowMs || isSkipped(token.subject)
    ) continue;
    if ((batches.at(-1)?.length ?? Infinity) >= ACCESS_CHANGES_MAX) {
      batches.push([]);
    }
    batches.at(-1)?.push({
      operation: "create",
      entry: { kind: "token", ...token, id, isRevoked: false, createdBy: "" },
    });
  }
  return { batches, notes: [...notes] };
}

/** Throws if a role of the policy would merge with a different role of the cluster. */
function rejectMergedRoles(
  changes: readonly RuleChange[],
  otherRules: readonly Rule[],
): void {
  const taken = new Set(otherRules.map(findRole));
  const name = changes.map(({ entry }) => findRole(entry)).find((name) =>
    name !== undefined && taken.has(name)
  );
  if (name === undefined) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot import the role ${
      quoteName(name)
    }: the cluster has a role of this name with other members or grants; rename it in the policy`,
  );
}
