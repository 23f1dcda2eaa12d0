/**
 * Runs a failed job again with corrected data.
 *
 * The cluster accepts new data only for a dead job, so a job that still has attempts is
 * first discarded, which makes it dead. The job is open or dead after each step, so it is
 * never lost. Each step names the state that it expects, so a repeated one is skipped.
 */
import { call, callChange } from "./api.ts";
import { errorMessage } from "./format.ts";
import {
  DISCARD_METHOD,
  type PinnedQueue,
  type QueueName,
  RETRY_METHOD,
  toJobSelection,
} from "./job_api.ts";
import { decodeJob, getWholeJob } from "./job_rows.ts";
import type { Job, JobChanges } from "./messages.ts";
import { encodeText } from "./rows.ts";
import { encodeJson, hasRegistry } from "./schema_api.ts";

const DEAD = "JOB_STATE_DEAD";
const LINE_END = /\r\n?|\n/g;
const COMMAND_ADVICE = "To replace it, run proglog queues retry --value";

/** The value of a job, prepared for editing. */
export interface Draft {
  readonly text: string;
  /** The description of its schema, or an empty string if it is plain text. */
  readonly schemaLabel: string;
  /** Whether the job's value is JSON without a schema. */
  readonly wasJson?: boolean;
  /** Returns the bytes of an edited text in base64. Throws if it does not fit the schema. */
  encode(text: string): Promise<string>;
}

/** Fetches the whole value of a job. Throws if it is neither encoded with a schema nor text. */
export async function loadDraft(queue: QueueName, job: Job): Promise<Draft> {
  const wholeJob = await getWholeJob(queue, job);
  const row = await decodeJob(queue, wholeJob);
  const fail = (reason: string) =>
    new Error(`Cannot edit the value: ${reason}`);
  if (row === undefined) throw fail("it is no longer stored");
  const result = row.decoded.value;
  if (result?.kind === "undecodable" && result.schema === undefined) {
    throw fail(
      `${result.reason}. ${COMMAND_ADVICE}`,
    );
  }
  if (result?.kind !== "plain" && result?.schema !== undefined) {
    const { schema } = result;
    // Data that breaks its schema is a common reason for a correction.
    const isReadable = result.kind === "decoded" || result.text !== undefined;
    // A retry keeps the headers, and a numeric ID would then be stored twice.
    if (typeof schema.id === "number" && row.hasSchemaHeader("value")) {
      throw fail("a header has the numeric ID of its schema");
    }
    const topic = job.log || queue.log;
    return {
      text: isReadable ? row.fullText("auto") : "",
      schemaLabel: result.kind === "decoded"
        ? row.describeSchema("value")
        : `schema ${schema.id}. Until now, ${result.reason}`,
      async encode(json) {
        // A registry that has lost its data may have another schema with this ID by now.
        const current = (await decodeJob(queue, wholeJob))?.decoded.value;
        if (JSON.stringify(current) !== JSON.stringify(result)) {
          throw fail(`schema ${schema.id} has changed in the registry`);
        }
        return await encodeJson({ topic, role: "value", json, schema });
      },
    };
  }
  if (!hasRegistry() && row.isFramed("value")) {
    throw fail("it has a schema. Start the console with --schema-registry");
  }
  if (!row.isUtf8) throw fail(`it is not UTF-8 text. ${COMMAND_ADVICE}`);
  return createTextDraft(row.exactText);
}

/**
 * Returns the draft of a plain text. A text area turns every line end into LF, so the
 * draft restores the original kind. Throws if the text has several kinds.
 */
export function createTextDraft(original: string): Draft {
  const lineEnds = new Set(original.match(LINE_END));
  if (lineEnds.size > 1) {
    throw new Error(
      `Cannot edit the value: it mixes kinds of line ends, which a browser would change. ${COMMAND_ADVICE}`,
    );
  }
  const [lineEnd = "\n"] = lineEnds;
  return {
    text: original.replace(LINE_END, "\n"),
    schemaLabel: "",
    wasJson: isJson(original),
    encode: (text) =>
      Promise.resolve(encodeText(text.replace(LINE_END, lineEnd))),
  };
}

/** Reports whether a draft replaces JSON with a text that is not JSON. */
export function breaksJson({ wasJson = false, text }: Draft): boolean {
  return wasJson && !isJson(text);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/**
 * Retries a dead or failed job with `value`, which is in base64. Throws if the job is not
 * retried; the error says if the job has become dead.
 */
export async function correctJob(
  { log, logId, name: queue }: PinnedQueue,
  { job, value }: { readonly job: Job; readonly value: string },
): Promise<void> {
  const selection = { log, logId, queue, ...toJobSelection(job) };
  const retry = { ...selection, state: DEAD, value };
  // A value that the leader rejects must not leave the job discarded.
  await call(RETRY_METHOD, { ...retry, dryRun: true });
  if (job.state === DEAD) return await retryDeadJob(retry);
  // The reason of the discard replaces that of the last failure.
  const discard = {
    ...selection,
    reason: job.reason || "stopped for a correction",
  };
  let mayBeDead = true;
  try {
    // If an earlier attempt has discarded the job, this step is skipped.
    const { changed } = await call<JobChanges>(DISCARD_METHOD, discard);
    mayBeDead = changed.length > 0;
    await retryDeadJob(retry);
  } catch (cause) {
    if (!mayBeDead) throw cause;
    throw new Error(
      `${errorMessage(cause)}. ` +
        "The job may now be dead, with its former data. Retry again to finish the correction.",
      { cause },
    );
  }
}

async function retryDeadJob(request: object): Promise<void> {
  const { changed, skipped } = await callChange<JobChanges>(
    RETRY_METHOD,
    request,
  );
  if (changed.length > 0) return;
  throw new Error(
    `Cannot correct the job: it has changed since you opened it (${
      skipped[0]?.reason
    })`,
  );
}
