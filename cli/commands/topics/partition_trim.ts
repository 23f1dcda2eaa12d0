/**
 * Deletes the oldest records of one log, for `proglog topics trim`. The leader advances
 * the start offset for all nodes, and each server then reports the space that it freed.
 */
import { RESULTS_REMAIN_REMARK } from "../../../core/cluster/retention/plan.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import type {
  LogInfo,
  Plan,
  ProglogClient,
  TrimOptions,
  TrimResult,
} from "../../../net/client/mod.ts";
import {
  type ClientOptions,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import type { Execution } from "../../shared/execution.ts";
import {
  confirmPlans,
  omitRemark,
  type PlanCommand,
  printPlan,
} from "../../shared/plan.ts";
import { printWithheldNotice } from "../../shared/withheld.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";

/** The result from one server, with the field names of the JSON output. */
interface ServerTrimResult {
  readonly id: string;
  readonly rpc_addr: string;
  readonly lowest_offset: number;
  readonly removed_bytes: number;
}

/**
 * Confirms the trim of one log, applies it, and prints the result from each server.
 * `planErasure` previews the erasure of results that the caller runs afterwards, so that
 * one prompt covers both. Resolves to the execution for that erasure.
 */
export async function trimLog(
  command: PlanCommand,
  log: string,
  before: TrimOptions["before"],
  planErasure?: (client: ProglogClient, previews: Execution) => Promise<Plan>,
): Promise<Execution> {
  const options = readClientOptions(command);
  // The end is read once, so that records appended after the prompt are kept.
  const request = {
    log,
    before: before === "latest"
      ? await withClient(options, (client) => findLatest(client, log))
      : before,
  };
  const amend = (plan: Plan): Plan =>
    planErasure ? omitRemark(plan, RESULTS_REMAIN_REMARK) : plan;
  const trim = async (client: ProglogClient, { step }: Execution) => {
    const result = await step<TrimResult>(
      `partition ${log}`,
      (mode) => client.trim({ ...request, mode }),
    );
    return { ...result, plan: amend(result.plan) };
  };
  const execution = await confirmPlans(command, async (client, previews) => {
    const { plan } = await trim(client, previews);
    if (planErasure === undefined) return [plan];
    return [plan, {
      ...await planErasure(client, previews),
      isDestructive: true,
    }];
  });
  await withClient(options, async (client) => {
    if (execution.mode === "do") {
      await trimAllServers(
        client,
        options,
        (server) => trim(server, execution),
      );
    } else printPlan((await trim(client, execution)).plan, options);
  });
  return execution;
}

/** Returns the offset after the last readable record of a log. */
async function findLatest(
  { logs }: ProglogClient,
  log: string,
): Promise<number> {
  const info = await logs.describe(log);
  warnOfWithheld(log, [info]);
  return info.stableOffset ?? info.nextOffset;
}

/** Prints a notice if open transactions keep records of `logs` from a trim. */
export function warnOfWithheld(
  name: string,
  logs: readonly Pick<LogInfo, "nextOffset" | "stableOffset">[],
): void {
  const count = logs.reduce(
    (sum, { nextOffset, stableOffset = nextOffset }) =>
      sum + nextOffset - stableOffset,
    0,
  );
  if (count > 0) printWithheldNotice(name, count);
}

/**
 * Errors that every server would return, so there is no point in trying the
 * others.
 */
const PERMANENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  "conflict",
  "invalid_argument",
  "not_found",
  "offset_out_of_range",
  "permission_denied",
]);

/**
 * Sends the trim to every server and prints the results. Continues past
 * unreachable servers, and throws `unavailable` at the end if there were any.
 */
async function trimAllServers(
  client: ProglogClient,
  options: ClientOptions,
  trim: (server: ProglogClient) => Promise<TrimResult>,
): Promise<void> {
  const trimmed: ServerTrimResult[] = [];
  let plan: Plan | undefined;
  const failedIds: string[] = [];
  const servers = await client.servers();
  for (const { id, rpcAddr } of servers) {
    const addrs = servers.length === 1 ? options.addrs : [rpcAddr];
    try {
      const response = await withClient({ ...options, addrs }, trim);
      // Keep the first plan: later servers find the records already deleted.
      if (response.plan.done) plan ??= response.plan;
      if (servers.length > 1 && response.address !== rpcAddr) {
        failedIds.push(id);
        printNotice(
          `${id}: did not confirm the trim, which the cluster has committed`,
        );
        continue;
      }
      trimmed.push({
        id,
        rpc_addr: rpcAddr,
        lowest_offset: response.lowestOffset,
        removed_bytes: response.removedBytes,
      });
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (PERMANENT_ERRORS.has(error.code)) throw error;
      failedIds.push(id);
      printNotice(`${id}: ${error.message}`);
    }
  }
  const extraFields = { servers: trimmed, failed: failedIds };
  if (plan !== undefined) printPlan(plan, { ...options, extraFields });
  else if (options.json) printJson(extraFields);
  if (!options.json) {
    for (const server of trimmed) printLine(formatResult(server));
  }
  if (failedIds.length === 0) return;
  throw unconfirmedTrimError(failedIds, { isCommitted: plan !== undefined });
}

/**
 * Returns the error for the servers that have not confirmed a trim. A committed trim
 * has deleted the records regardless, and these servers apply it when they catch up.
 */
export function unconfirmedTrimError(
  failedIds: readonly string[],
  { isCommitted }: { readonly isCommitted: boolean },
): ProglogError {
  const state = isCommitted ? "committed, but not confirmed" : "not confirmed";
  const subject = failedIds.length === 1 ? "it is" : "they are";
  return new ProglogError(
    "unavailable",
    `The trim is ${state} on ${
      failedIds.join(", ")
    }: run the command again when ${subject} reachable`,
    { details: { unreachable_node: failedIds[0]! } },
  );
}

function formatResult(server: ServerTrimResult): string {
  return `${server.id} starts at ${server.lowest_offset}, freed ${server.removed_bytes} bytes`;
}
