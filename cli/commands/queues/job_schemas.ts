/** Decodes the records of listed jobs, and encodes the corrected value of a job. */
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { NewRecord } from "../../../core/log/record/record.ts";
import { DEFAULT_LOG } from "../../../core/names.ts";
import type { JobInfo, ProglogClient } from "../../../net/client/mod.ts";
import type { RegistryCommand } from "../../options/registry_options.ts";
import { HEADER_NAMES } from "../../schemas/framing.ts";
import type { Schemas } from "../../schemas/types.ts";
import {
  type DecodedFields,
  RecordDecoder,
  toDisplayBytes,
  TRUNCATED,
} from "../records/record_decoder.ts";
import { findTopicOfLog, RecordEncoder } from "../records/record_encoder.ts";
import { RegistryHint, withSchemas } from "../records/registry.ts";
import type { SchemaChoice } from "../records/schema_options.ts";
import type { LogSelection } from "./left_jobs.ts";

/** The size of the largest value that a listing fetches in order to decode it. */
const LISTED_BYTES_MAX = 64 * 1024;

/** The queue from which a listing has only the start of each record. */
interface ListedQueue {
  readonly client: ProglogClient;
  readonly queue: string;
}

/** The origin of jobs. Without `listed`, their records must be whole. */
interface JobSource {
  readonly log: string;
  readonly listed?: ListedQueue;
}

/** A function that prepares jobs for printing. */
export type JobDecoder = (
  jobs: readonly JobInfo[],
  source: JobSource,
) => Promise<DecodedJob[]>;

/** A job whose record has its key and value as JSON text, if they decode. */
export type DecodedJob = JobInfo & DecodedFields;

/** Calls `use` with the decoder of a command. Without a registry, it changes no job. */
export function withJobDecoder(
  command: RegistryCommand,
  { json }: { readonly json: boolean },
  use: (decode: JobDecoder) => Promise<void>,
): Promise<void> {
  return withSchemas(command, (schemas) => {
    const decoder = schemas && new RecordDecoder(schemas, DEFAULT_LOG);
    const hint = new RegistryHint(command);
    const decodeJob = async (
      job: JobInfo,
      { log, listed }: JobSource,
    ): Promise<DecodedJob> => {
      const { record, offset } = job;
      if (record !== undefined) hint.check(record);
      if (record === undefined || decoder === undefined) return job;
      const decoded = listed === undefined
        ? await decoder.decode(record, log)
        : await decoder.decodePreview(record, log);
      if (listed !== undefined && Object.values(decoded).includes(TRUNCATED)) {
        const whole = await fetchWholeJob({ ...listed, log }, job);
        if (whole?.record) return await decodeJob(whole, { log });
      }
      if (!json) decoder.reportFailures(decoded, { offset });
      const key = toDisplayBytes(record.key, decoded.decodedKey);
      const value = toDisplayBytes(record.value, decoded.decodedValue);
      return { ...job, ...decoded, record: { ...record, key, value } };
    };
    return use((jobs, source) =>
      Array.fromAsync(jobs, (job) => decodeJob(job, source))
    );
  });
}

/** Returns a listed job with its whole record, unless that is large or no longer exists. */
async function fetchWholeJob(
  { client, log, queue }: ListedQueue & JobSource,
  job: JobInfo,
): Promise<JobInfo | undefined> {
  if (job.valueBytes > LISTED_BYTES_MAX) return undefined;
  const offset = job.letter ?? job.offset;
  const isLetter = job.letter !== undefined;
  try {
    const whole = await client.queues.job({ log, queue, offset, isLetter });
    return { ...job, record: whole.record, valueBytes: whole.valueBytes };
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}

/**
 * Encodes the corrected value of one job: with the selected schema, or else with that of
 * the job's record, or else with the subject of its topic.
 */
export async function encodeCorrection(
  client: ProglogClient,
  selection: LogSelection,
  { value, schemas, valueSchema }: {
    readonly value: string;
    readonly schemas: Schemas;
    readonly valueSchema: SchemaChoice | undefined;
  },
): Promise<Uint8Array> {
  const { log, queue } = selection;
  const { record } = await client.queues.job(
    "ids" in selection ? { log, queue, id: selection.ids[0]! } : {
      log,
      queue,
      offset: selection.offsets[0]!,
      isLetter: selection.isLetter ?? false,
    },
  );
  const { decodedValue } = record
    ? await new RecordDecoder(schemas, log).decode(record)
    : {};
  // Data that breaks its schema is a common reason for a correction.
  const ownSchema = decodedValue?.kind === "plain"
    ? undefined
    : decodedValue?.schema;
  const topic = await findTopicOfLog(client, log);
  const encoder = await RecordEncoder.open(client, topic, {
    schemas,
    keySchema: "none",
    valueSchema: valueSchema ?? ownSchema,
  });
  const isSchemaLost = decodedValue?.kind === "undecodable" &&
    valueSchema === undefined && !encoder.encodesValues;
  if (isSchemaLost) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot tell the schema of the job: ${decodedValue.reason}. Select one with --value-schema, or pass --value-schema none to store the value as it is`,
    );
  }
  const plain = {
    value: new TextEncoder().encode(value),
    headers: record?.headers ?? [],
  };
  const encoded = await encoder.encode(plain, "the job");
  if (equalBytes(readSchemaHeader(plain), readSchemaHeader(encoded))) {
    return encoded.value;
  }
  throw new ProglogError(
    "invalid_argument",
    `Cannot correct the job with this schema: a retry cannot change the header ${HEADER_NAMES.value}. Add the corrected job with \`proglog produce\``,
  );
}

function readSchemaHeader({ headers = [] }: NewRecord): Uint8Array {
  const header = headers.findLast(({ name }) => name === HEADER_NAMES.value);
  return header?.value ?? new Uint8Array();
}
