/** `proglog transact`: applies one native transaction from a JSON file or stdin. */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { ProglogError } from "../../../core/errors.ts";
import { ATOMIC_WRITE_BYTES_MAX } from "../../../core/limits.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import type {
  ProglogClient,
  Transaction,
  TransactionResult,
} from "../../../net/client/mod.ts";
import { readBytes } from "../../../net/os/files.ts";
import { isTerminal, standardInput } from "../../../net/os/terminal.ts";
import { addOptions, type AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withTopicWarning } from "../../shared/topic_option.ts";
import { withClient } from "../../shared/connection.ts";
import {
  printEscaped,
  printJson,
  printNotice,
  toPlainJson,
} from "../../terminal/output.ts";
import {
  idempotencyOptions,
  type IdempotencyValues,
  transactOnce,
} from "../../options/idempotency_options.ts";
import { addRegistryOptions } from "../../options/registry_options.ts";
import { withSchemas } from "../records/registry.ts";
import { parseTransaction, SIZE_REMEDY } from "./transaction_json.ts";
import { encodeTransaction } from "./transaction_schemas.ts";
import { formatPosition } from "../../text/positions.ts";

/** Maximum size of the input. It allows for escapes and indentation. */
const INPUT_BYTES_MAX = 8 * ATOMIC_WRITE_BYTES_MAX;

/** Creates the `proglog transact` command. */
export function transactCommand(): AnyCommand {
  const command = defineCommand("transact", {
    summary:
      "append to several topics atomically: it can also advance cursors and complete jobs, and prints the first offset of each append",
    examples: [
      "proglog transact transfer.json",
      `echo '{"appends": [{"topic": "a", "records": ["x"]}]}' | proglog transact`,
      `echo '{"appends": [{"topic": "mail", "newJobs": [{"id": "a1", "data": {"to": "anna"}}]}]}' | proglog transact`,
      `echo '{"appends": [{"topic": "users", "expectKeys": [{"key": "anna", "absent": true}], "records": [{"key": "anna", "value": "x"}]}]}' | proglog transact`,
    ],
  }).argument(
    "[file]",
    'JSON object with the lists "appends" (log or topic, records, newJobs, expectNextOffset, expectKeys), "commits" (log, cursor, from, nextOffset) and "jobs" (log, queue, worker, offset); default: stdin',
  );
  return addRegistryOptions(
    addOptions(addClientOptions(command), idempotencyOptions()),
  )
    .option(
      "--json-base64",
      "decode the values and keys of records from base64, as the JSON API does",
      false,
    )
    .action(async (file, { jsonBase64 }, cmd) => {
      const options = readClientOptions(cmd);
      const input = await readInput(file);
      const { transaction, result } = await withSchemas(cmd, (schemas) => {
        const parsed = parseTransaction(input, {
          isBase64: jsonBase64,
          hasEncoder: schemas !== undefined,
          warn: printNotice,
        });
        return withClient(options, async (client) => {
          const transaction = schemas === undefined
            ? parsed
            : await encodeTransaction(parsed, { client, schemas });
          return {
            transaction,
            result: await transact(client, transaction, cmd.opts()),
          };
        });
      });
      if (options.json) return printJson(toPlainJson(result));
      transaction.appends?.forEach(({ log, topic, newJobs }, n) => {
        if (newJobs !== undefined) return;
        const partition = topic ? result.partitions[n] : undefined;
        const position = formatPosition({
          partition,
          offset: result.offsets[n]!,
        });
        printEscaped(`${log || topic || DEFAULT_LOG} ${position}`);
      });
      // After a duplicate, the generated IDs are not those of the stored jobs.
      if (result.duplicate) return;
      for (const line of formatJobs(transaction, result)) printEscaped(line);
    });
}

/** Returns a line for each job. It names the topic if another topic has a job with the same ID. */
function formatJobs(
  { appends = [] }: Transaction,
  { jobIds = [], added = [] }: TransactionResult,
): string[] {
  const jobs = appends
    .flatMap(({ log, topic, newJobs = [] }) =>
      newJobs.map(() => log || topic || DEFAULT_LOG)
    )
    .map((target, n) => ({ target, id: jobIds[n], isAdded: added[n] }));
  return [...Map.groupBy(jobs, ({ id }) => id)].flatMap(([id, namesakes]) => {
    const byTarget = Map.groupBy(namesakes, ({ target }) => target);
    return Array.from(byTarget, ([target, repeats]) => {
      const outcome = repeats.some((job) => job.isAdded) ? "added" : "exists";
      return `job ${id} ${outcome}${byTarget.size > 1 ? ` in ${target}` : ""}`;
    });
  });
}

/** Applies a transaction, and warns of each log that is only partition 0 of a topic. */
async function transact(
  client: ProglogClient,
  transaction: Transaction,
  options: IdempotencyValues,
): Promise<TransactionResult> {
  const result = await transactOnce(client, transaction, options);
  // Only an append without a condition could name the topic instead.
  const appends = (transaction.appends ?? []).filter(({ expectNextOffset }) =>
    expectNextOffset === undefined
  );
  await Promise.all(
    appends.map(({ log }) =>
      withTopicWarning(
        client,
        { log, command: `"topic": "${log}"` },
        () => Promise.resolve(),
      )
    ),
  );
  return result;
}

async function readInput(file = "-"): Promise<Uint8Array> {
  if (file.trimStart().startsWith("{")) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot read the transaction from an argument: pass a file, or write the JSON to stdin",
    );
  }
  if (file !== "-") {
    return readBytes(
      file,
      { noun: "transaction", kind: "input", sizeRemedy: SIZE_REMEDY },
      INPUT_BYTES_MAX,
    );
  }
  if (isTerminal("stdin")) {
    printNotice("enter the transaction as JSON; press Ctrl-D to finish");
  }
  const chunks: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of standardInput()) {
    chunks.push(chunk.slice());
    sizeBytes += chunk.length;
    if (sizeBytes > INPUT_BYTES_MAX) {
      throw new ProglogError(
        "too_large",
        `Cannot read the transaction: it is larger than ${INPUT_BYTES_MAX} bytes; ${SIZE_REMEDY}`,
      );
    }
  }
  return concatBytes(chunks);
}
