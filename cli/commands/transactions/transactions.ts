/** `proglog cluster transactions`: lists and aborts the open transactions of Kafka producers. */
import { escapeInvisible } from "../../../core/names.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { type Age, formatBoundedAge } from "../../../core/timing/age.ts";
import type { OpenTransactionInfo } from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { checkAges } from "../../shared/cluster_time.ts";
import { withClient } from "../../shared/connection.ts";
import {
  toViewPermission,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import {
  addPlanOptions,
  confirmPlan,
  printPlan,
  readMode,
} from "../../shared/plan.ts";
import { printJson, printLine, toPlainJson } from "../../terminal/output.ts";
import { formatNames } from "../../text/names.ts";
import { formatTable } from "../../text/table.ts";
import { formatInterval } from "../../text/units.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";
import { boundAge } from "../../shared/skewed_ages.ts";

/** Creates the `proglog cluster transactions` command. */
export function transactionsCommand(): AnyCommand {
  return defineCommand("transactions", {
    summary: "list and abort open Kafka transactions",
    examples: [
      "proglog cluster transactions",
      "proglog cluster transactions abort billing-1 --dry-run",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(abortCommand());
}

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary:
      "list open transactions, oldest first: WITHHELD counts the records that readers cannot see yet",
    examples: ["proglog cluster transactions list --json"],
  });
  return addClientOptions(command).action(async (_, cmd) => {
    const options = readClientOptions(cmd);
    const open = await withClient(
      options,
      ({ transactions }) => Array.fromAsync(transactions.list()),
    );
    await warnIfFiltered(options, [toViewPermission("transaction")]);
    // The leader reports an age of 0 for a start in its future.
    const ages = open.map(({ ageMs }) => ({ ageMs, ageMinMs: ageMs }));
    const skewMs = await checkAges(options, ages);
    if (options.json) {
      const transactions = open.map((it) => toJson(boundOpenAge(it, skewMs)));
      return printJson({ transactions });
    }
    formatTransactions(open, skewMs).forEach(printLine);
  });
}

function abortCommand(): AnyCommand {
  const command = defineCommand("abort", {
    summary:
      "abort an open transaction: its records are discarded, and its commit fails",
    examples: ["proglog cluster transactions abort billing-1 --dry-run"],
  }).argument("<transaction>", "transactional.id of the producer");
  return addPlanOptions(addClientOptions(command)).action(
    async (id, _, cmd) => {
      // The producer may begin another transaction while the prompt waits.
      let openedIndex = 0;
      await confirmPlan(cmd, async ({ transactions }) => {
        const { plan, transaction } = await transactions.abort({
          id,
          mode: "dry_run",
        });
        openedIndex = transaction.openedIndex;
        return { ...plan, isDestructive: true };
      });
      const options = readClientOptions(cmd);
      const { plan, transaction } = await withClient(
        options,
        ({ transactions }) =>
          transactions.abort({ id, openedIndex, mode: readMode(cmd) }),
      );
      printPlan(plan, {
        json: options.json,
        extraFields: { transaction: toJson(transaction) },
      });
    },
  );
}

function formatTransactions(
  open: readonly OpenTransactionInfo[],
  skewMs: number,
): string[] {
  if (open.length === 0) return ["no open transactions"];
  const rows = open.map((transaction) => [
    transaction.id,
    transaction.owner ?? "-",
    formatBoundedAge(boundOpenAge(transaction, skewMs), formatDuration) ??
      "unknown",
    formatInterval(transaction.timeoutMs),
    `${transaction.records}`,
    `${transaction.withheldRecords}`,
    formatTopics(transaction) || "-",
    formatNames(transaction.groups, transaction.groupCount) || "-",
  ]);
  return formatTable([
    [
      "ID",
      "OWNER",
      "AGE",
      "TIMEOUT",
      "RECORDS",
      "WITHHELD",
      "TOPICS",
      "GROUPS",
    ],
    ...rows.map((cells) => cells.map(escapeInvisible)),
  ], {
    width: outputWidth(),
    optional: ["GROUPS", "RECORDS", "TIMEOUT", "TOPICS"],
  });
}

/** Returns a transaction with a lower bound on its age if the leader's clock is wrong. */
function boundOpenAge(
  transaction: OpenTransactionInfo,
  skewMs: number,
): OpenTransactionInfo & Age {
  if (skewMs === 0) return transaction;
  return boundAge({ ...transaction, ageMinMs: transaction.ageMs }, skewMs);
}

/** Formats the topics to which a transaction has written. */
function formatTopics({ logs, logCount }: OpenTransactionInfo): string {
  const topics = [...new Set(logs.map((log) => parsePartition(log).topic))];
  const isPartial = logs.length < logCount;
  if (topics.length === 0) return formatNames([], logCount);
  return formatNames(topics, topics.length) + (isPartial ? ", ..." : "");
}

function toJson(transaction: OpenTransactionInfo): unknown {
  return toPlainJson({ ...transaction, owner: transaction.owner ?? null });
}
