/** `proglog produce --job-id` and `--job-id-field`: add each job once, by its ID. */
import { ProglogError } from "../../../core/errors.ts";
import type { NewJob, ProglogClient } from "../../../net/client/mod.ts";
import { Command, type OptionsOf } from "../../options/commander.ts";
import { commandLineOnly } from "../../options/options.ts";
import { formatCount } from "../../shared/queue_table.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import {
  type NumberedRecord,
  readRecordChunks,
  type RecordSource,
} from "./produce_once.ts";
import { isEncodingError } from "./record_encoder.ts";
import { readIdField } from "./record_json.ts";

/** Maximum number of jobs in one request. */
const JOBS_PER_REQUEST = 500;

/** Declares the options that give records a job ID. They conflict with the named ones. */
export function jobIdOptions(conflicts: string[]) {
  const command = new Command()
    .option("--job-id <id>", "add one job, unless its ID exists in the topic")
    .option(
      "--job-id-field <name>",
      "like --job-id for many jobs: each value is a JSON object with the ID in this field; after an error, repeat the whole input",
    )
    .option(
      "--replace",
      "with a job ID: add the job even if its ID exists, and cancel the previous job; a running one finishes its attempt and is not retried",
    );
  for (const option of command.options) {
    commandLineOnly(option.conflicts(conflicts));
  }
  command.options[0]!.conflicts("jobIdField");
  return command;
}

interface JobOptions extends OptionsOf<typeof jobIdOptions> {
  readonly topic: string;
  readonly delay?: number | undefined;
  readonly due?: number | undefined;
  readonly json?: boolean | undefined;
}

/** Adds the records as jobs, and prints how many were new. */
export async function produceJobs(
  client: ProglogClient,
  source: RecordSource,
  options: JobOptions,
): Promise<void> {
  const { topic, jobId } = options;
  const chunks = jobId === undefined
    ? readRecordChunks(source)
    : [await readOnlyRecord(source)];
  let added = 0;
  let existing = 0;
  for await (const records of chunks) {
    const jobs = await toJobs(records, source, options).catch((error) => {
      if (!isEncodingError(error)) throw error;
      printNotice(
        `added ${
          formatCount(added, "job")
        }; correct the input and repeat all of it, which adds no job twice`,
      );
      throw error;
    });
    while (jobs.length > 0) {
      const newJobs = jobs.splice(0, JOBS_PER_REQUEST);
      const appends = [{ topic, newJobs }];
      const result = await client.transact({ appends });
      const addedCount = result.added!.filter(Boolean).length;
      added += addedCount;
      existing += newJobs.length - addedCount;
    }
  }
  if (options.json) return printJson({ added, existing });
  const note = existing > 0 ? `; ${existing} already existed` : "";
  printLine(`added ${formatCount(added, "job")}${note}`);
}

/** Converts records to jobs. It reads each ID before the value is encoded. */
async function toJobs(
  records: Iterable<NumberedRecord>,
  { encoder }: RecordSource,
  options: JobOptions,
): Promise<NewJob[]> {
  const { jobId, jobIdField = "", delay: delayMs, due: dueMs, replace } =
    options;
  const jobs: NewJob[] = [];
  for (const { record, number, subject } of records) {
    const id = jobId ?? readIdField(record.value, jobIdField, number);
    if (id === undefined) continue;
    const encoded = await encoder?.encode(record, subject) ?? record;
    jobs.push({ ...encoded, id, delayMs, dueMs, replace });
  }
  return jobs;
}

/** Returns the input as one chunk. Throws unless it has exactly one record. */
async function readOnlyRecord(source: RecordSource) {
  const records = [];
  for await (const chunk of readRecordChunks(source)) {
    records.push(...chunk);
    if (records.length > 1) break;
  }
  if (records.length === 1) return records;
  const reason = records.length === 0
    ? "no record"
    : "several records; use --job-id-field for many jobs, or --file for a value with several lines";
  throw new ProglogError(
    "invalid_argument",
    `Cannot add a job with --job-id: the input has ${reason}`,
  );
}
