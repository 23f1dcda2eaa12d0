/**
 * Decides whether `backup restore --topic` can restore the job IDs, results and schedules
 * of its topics, and describes what it omits. restore_ledger.ts restores them.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { ENTRY_KINDS } from "../../../net/service/ledger/types.ts";
import type { Backup } from "./ended_jobs.ts";
import { type LedgerSummary, summarizeLedgers } from "./read_ledger.ts";
import { listSchedules } from "./restore_ledger.ts";
import type { LogSelection, SelectionContext } from "./restore_logs.ts";

/** The ledgers that a restore brings back, and the notices about them. */
export interface LedgerPlan {
  /** The ledgers, by the ID of their owner in the backup. */
  readonly ledgers: ReadonlyMap<LogId, LedgerSummary>;
  readonly notices: readonly string[];
}

/**
 * Examines the ledgers of the selections. If the caller may not restore them, the plan omits
 * them, or with `requiresLedgers` it rejects with `invalid_argument`.
 */
export async function planLedgers(
  context: Backup & SelectionContext & { readonly client: ProglogClient },
  selections: readonly LogSelection[],
  { requiresLedgers }: { readonly requiresLedgers: boolean },
): Promise<LedgerPlan> {
  const ids = selections.map(({ log }) => log.id);
  const ledgers = await summarizeLedgers(context, ids);
  const obstacle = context.status === undefined
    ? "that needs the permission admin"
    : undefined;
  const notices: string[] = [];
  for (const { log, name } of selections) {
    const summary = ledgers.get(log.id);
    if (summary === undefined) continue;
    if (requiresLedgers && obstacle !== undefined && hasJobData(summary)) {
      throw new ProglogError(
        "invalid_argument",
        `Cannot restore the job IDs, results and schedules of topic "${name}": ${obstacle}. Nothing was changed; --skip-unsupported restores the rest`,
      );
    }
    const refused = await listRefusedSchedules(context, summary, log.name);
    const kept = omitSchedules(summary, refused.map(({ id }) => id));
    ledgers.set(log.id, kept);
    for (const line of describeLedger(kept, obstacle)) {
      notices.push(`${name}: ${line}`);
    }
    if (obstacle !== undefined) continue;
    for (const { id, author } of refused) {
      notices.push(
        `${name}: schedule ${
          JSON.stringify(id)
        } is omitted: its author ${author} may no longer write to topic ${log.name}. To run it, declare it again`,
      );
    }
  }
  return { ledgers: obstacle === undefined ? ledgers : new Map(), notices };
}

/**
 * Returns the schedules of a topic that the backup's cluster now refuses to run. The
 * restore would start them again, because its caller becomes their author.
 */
async function listRefusedSchedules(
  { client, contents }: Backup & { readonly client: ProglogClient },
  summary: LedgerSummary,
  topic: string,
): Promise<{ readonly id: string; readonly author: string }[]> {
  if (client.clusterId !== contents.head.clusterId) return [];
  const refused = [];
  for (const { id, author } of listSchedules(summary)) {
    if (!author || await mayProduce(client, author, topic)) continue;
    refused.push({ id, author });
  }
  return refused;
}

function omitSchedules(
  summary: LedgerSummary,
  ids: readonly string[],
): LedgerSummary {
  const schedules = new Map(summary.schedules);
  for (const id of ids) schedules.delete(ENTRY_KINDS.schedule + id);
  return { ...summary, schedules };
}

/** Reports whether a user may write to a topic. It assumes so if the cluster does not say. */
async function mayProduce(
  { access }: ProglogClient,
  subject: string,
  name: string,
): Promise<boolean> {
  try {
    const resource = { kind: "log", name } as const;
    const query = { subject, action: "produce", resource } as const;
    return (await access.explain(query)).isAllowed;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return true;
  }
}

/** Reports whether a ledger has job IDs, results or schedules. */
function hasJobData(summary: LedgerSummary): boolean {
  const { jobId, outcome, schedule } = ENTRY_KINDS;
  return [jobId, outcome, schedule].some((kind) => summary.kinds.has(kind));
}

/** Yields lines about the parts of a ledger that a restore omits or starts. */
function* describeLedger(
  summary: LedgerSummary,
  obstacle: string | undefined,
): Generator<string> {
  if (summary.kinds.has(ENTRY_KINDS.idempotencyKey)) {
    yield "--topic restores no idempotency keys, so a repeated request is applied again";
  }
  if (!hasJobData(summary)) return;
  if (obstacle !== undefined) {
    yield `job IDs, results and schedules are omitted: ${obstacle}. Open jobs still run, but cannot be found or canceled by ID; declare the schedules again`;
    return;
  }
  const ids = listSchedules(summary).map(({ id, author }) =>
    JSON.stringify(id) + (author && ` (declared by ${author})`)
  );
  if (ids.length === 0) return;
  yield `after the restore, these schedules add jobs, with you as their author: ${
    ids.join(", ")
  }. They do not make up the runs that they have missed`;
}
