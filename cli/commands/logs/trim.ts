/**
 * `proglog trim`: deletes the oldest records of a log. The leader advances the
 * start offset for all nodes, and each server then reports how much disk space
 * it freed.
 */
import type { AnyCommand } from "../../options/commander.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import type {
  Plan,
  ProglogClient,
  TrimOptions,
} from "../../../net/client/mod.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "../../options/options.ts";
import { printJson, printLine, printRemark } from "../../terminal/output.ts";
import {
  addPlanOptions,
  askFirst,
  modeOf,
  printPlan,
} from "../../shared/plan.ts";
import { parseMoment, stillToCome } from "../../text/times.ts";
import { type Parsed, parseWholeNumber } from "../../text/units.ts";

/** The result from one server, with the field names of the JSON output. */
interface TrimmedServer {
  readonly id: string;
  readonly rpc_addr: string;
  readonly lowest_offset: number;
  readonly removed_bytes: number;
}

/** Creates the `proglog trim` command. */
export function trimCommand(): AnyCommand {
  const command = verb("trim", {
    summary: "delete the oldest records of a log",
    examples: [
      "proglog trim --before 7d --dry-run",
      "proglog trim --before 1000000 --log default --json",
    ],
  });
  return addPlanOptions(addClientOptions(command))
    .addOption(
      valueOption(
        "--before <position>",
        "new start of the log: an offset, or a local time such as 7d (ago), 08:30, 2026-01-31, or ISO 8601",
        (text) => parseBefore(text, Date.now()),
      ).makeOptionMandatory(),
    )
    .option("--log <name>", "log to trim", "default")
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      const { before, log } = own.opts();
      const request = { before, log };
      const mode = modeOf(own);
      await askFirst(own, async (client) => {
        const { plan } = await client.trim({ ...request, mode: "dry_run" });
        return plan;
      });
      await withClient(options, async (client) => {
        if (mode === "do") return await trimAll(client, options, request);
        printPlan((await client.trim({ ...request, mode })).plan, options);
      });
    });
}

/**
 * Errors that every server would return, so there is no point in trying the
 * others.
 */
const FINAL: ReadonlySet<ErrorCode> = new Set([
  "invalid_argument",
  "not_found",
  "offset_out_of_range",
  "permission_denied",
]);

/**
 * Sends the trim to every server and prints the results. Continues past
 * unreachable servers, and throws `unavailable` at the end if there were any.
 */
async function trimAll(
  client: ProglogClient,
  options: ClientOptions,
  request: Pick<TrimOptions, "log" | "before">,
): Promise<void> {
  const trimmed: TrimmedServer[] = [];
  let plan: Plan | undefined;
  const failed: string[] = [];
  const servers = await client.servers();
  for (const { id, rpcAddr } of servers) {
    const addrs = servers.length === 1 ? options.addrs : [rpcAddr];
    try {
      const answer = await withClient(
        { ...options, addrs },
        (server) => server.trim(request),
      );
      trimmed.push({
        id,
        rpc_addr: rpcAddr,
        lowest_offset: answer.lowestOffset,
        removed_bytes: answer.removedBytes,
      });
      // Keep the first plan: later servers find the records already deleted.
      if (answer.plan.done) plan ??= answer.plan;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      if (FINAL.has(error.code)) throw error;
      failed.push(id);
      printRemark(`${id}: ${error.message}`);
    }
  }
  const more = { servers: trimmed, failed };
  if (plan !== undefined) printPlan(plan, { ...options, more });
  else if (options.json) printJson(more);
  if (!options.json) { for (const one of trimmed) printLine(inWords(one)); }
  if (failed.length === 0) return;
  throw new ProglogError(
    "unavailable",
    `Not trimmed on ${
      failed.join(", ")
    }: run the command again when they are reachable`,
  );
}

/**
 * Parses --before as an offset or a time. A future time is rejected, because it
 * would delete every record.
 */
export function parseBefore(
  text: string,
  nowMs: number,
): Parsed<TrimOptions["before"]> {
  if (/^\d+$/.test(text)) {
    return parseWholeNumber(text, { min: 0, max: 2 ** 53 - 1 });
  }
  const time = parseMoment(
    text.replace(/^@/, ""),
    nowMs,
    `Invalid offset or time "${text}": use a form such as 1000000, 7d (ago), 08:30, 2026-01-31 or 2026-01-31T08:30:00Z`,
  );
  if (!time.ok) return time;
  return time.value <= nowMs
    ? { ok: true, value: new Date(time.value) }
    : stillToCome(time.value);
}

function inWords(one: TrimmedServer): string {
  return `${one.id} starts at ${one.lowest_offset}, freed ${one.removed_bytes} bytes`;
}
