/** Asks for confirmation before jobs are retried or discarded. */
import { useEffect, useRef, useState } from "preact/hooks";
import { formatQueueTitle } from "../../../core/text/vocabulary.ts";
import {
  changeJobs,
  formatJobState,
  getLogId,
  type JobAction,
  type JobSelection,
  listOtherQueues,
  type PinnedQueue,
  type QueueName,
  selectAllJobs,
  toJobSelection,
} from "./job_api.ts";
import {
  breaksJson,
  correctJob,
  type Draft,
  loadDraft,
} from "./job_correction.ts";
import type { Job, Queue } from "./messages.ts";
import { usePartitions } from "./partitions.ts";
import { formatPartitionSuffix, type Tab } from "./queue_list.ts";
import { getInputValue, html, keepOpenWhile } from "./view.ts";
import { errorMessage, pluralize } from "./format.ts";

const OPEN_CORRECTION_EFFECT =
  "The job is stopped as a dead job, and then runs with this value and no failed attempts. Later jobs with its key may run first.";

const BROKEN_JSON_QUESTION =
  "The job's value was JSON, but the new value is not valid JSON. Run the job with it anyway?";

/** An action on one job, or on all jobs of a tab. */
export interface JobRequest {
  readonly action: JobAction;
  readonly target: Job | Tab;
  /** Whether a retry starts with the editor of the job's value. */
  readonly isCorrection?: boolean;
}

/** The message that the page shows after an action. */
export interface ActionResult {
  readonly kind: "good" | "bad";
  readonly text: string;
}

interface Props extends JobRequest {
  readonly queue: QueueName & Pick<Queue, "partitionCount">;
  readonly onClose: (result: ActionResult | undefined) => void;
}

/**
 * Describes the effect of a job action, and applies it when the user confirms.
 */
export function JobDialog(props: Props) {
  const { action, target, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const result = useRef<ActionResult | undefined>(undefined);
  const isWholeTab = typeof target === "string";
  const [failure, setFailure] = useState("");
  const showFailure = (error: unknown) => setFailure(errorMessage(error));
  const { queue, logId, selection } = useTarget(props, showFailure);
  const locate = usePartitions([queue.log]);
  const { topic } = locate(queue.log);
  const state = isWholeTab ? target : formatJobState(target);
  const [drop, setDrop] = useState(false);
  /** The corrected value, or undefined if the job keeps its value. */
  const [draft, setDraft] = useState<Draft>();
  const [otherQueues, setOtherQueues] = useState<readonly string[]>([]);
  const [isBusy, setBusy] = useState(false);
  useEffect(() => {
    dialog.current?.showModal();
    if (props.isCorrection) startCorrection();
  }, []);
  const startCorrection = () =>
    loadDraft(queue, target as Job).then(setDraft, showFailure);
  const retriesDead = action === "retry" && state === "dead";
  useEffect(() => {
    if (!retriesDead || selection === undefined) return;
    listOtherQueues(queue, selection).then(setOtherQueues, showFailure);
  }, [selection]);
  const subject = !isWholeTab
    ? `job ${target.offset}`
    : selection === undefined
    ? `all ${state} jobs`
    : pluralize(selection.offsets.length, `${state} job`);
  const place = formatPartitionSuffix({
    ...locate(queue.log),
    partitionCount: queue.partitionCount ?? 1,
  });
  const label = action === "retry" ? "Retry" : "Discard";
  // A correction that has failed to load must not turn into a retry of the former data.
  const canSubmit = !isBusy && selection !== undefined && logId !== undefined &&
    (draft !== undefined || !props.isCorrection);
  const effect = draft !== undefined && state !== "dead"
    ? OPEN_CORRECTION_EFFECT
    : describeEffect({ action, state, drop });
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    if (!canSubmit) return;
    if (draft && breaksJson(draft) && !confirm(BROKEN_JSON_QUESTION)) return;
    setBusy(true);
    try {
      const pinned = { ...queue, logId };
      const counts = draft === undefined
        ? await changeJobs(pinned, { action, selection, drop })
        : await applyDraft(pinned, target as Job, draft);
      const summary = summarizeResult({ action, target, place }, counts);
      if (counts.changed === 0 && summary.kind === "bad") {
        setFailure(summary.text);
      } else {
        result.current = summary;
        dialog.current?.close();
      }
    } catch (error) {
      setFailure(errorMessage(error));
    }
    setBusy(false);
  };
  return html`
    <dialog ref=${dialog} aria-labelledby="job-title"
      ...${keepOpenWhile(isBusy)}
      onClose=${() => onClose(result.current)}>
      <form onSubmit=${handleSubmit}>
        <h2 id="job-title">${props.isCorrection
          ? "Correct"
          : label} ${subject}${place}</h2>
        <p class="quiet">In the queue ${formatQueueTitle(topic, queue.name)}</p>
        <p>${effect}</p>
        ${renderOtherQueues(topic, otherQueues)}
        ${retriesDead && !isWholeTab && !props.isCorrection && !draft && html`
          <p><button type="button" onClick=${startCorrection}>
            Correct the value</button></p>
        `}
        ${draft && renderEditor(draft, setDraft)}
        ${action === "discard" && state !== "dead" && html`
          <label class="choice"><input type="checkbox" checked=${drop}
            onChange=${() =>
              setDrop(!drop)} /> Do not keep it as a dead job</label>
        `}
        ${failure !== "" && html`<p class="bad" role="alert">${failure}</p>`}
        <p class="actions">
          <button type="button" disabled=${isBusy}
            onClick=${() => dialog.current?.close()}>
            Cancel</button>
          <button class=${action === "retry" ? "main" : "danger"}
            disabled=${!canSubmit}>${label}</button>
        </p>
      </form>
    </dialog>
  `;
}

/** Returns the queue and the jobs that a dialog was opened for. They do not follow the page. */
function useTarget(props: Props, onFailure: (error: unknown) => void) {
  const { target } = props;
  const isWholeTab = typeof target === "string";
  // A job that was found by its ID may be in another partition.
  const [queue] = useState(
    isWholeTab || target.log === ""
      ? props.queue
      : { ...props.queue, log: target.log },
  );
  const [selection, setSelection] = useState<JobSelection | undefined>(
    isWholeTab ? undefined : toJobSelection(target),
  );
  /** The ID of the log to which the selected offsets refer. */
  const [logId, setLogId] = useState<number>();
  useEffect(() => {
    getLogId(queue).then(setLogId, onFailure);
    if (isWholeTab) selectAllJobs(queue, target).then(setSelection, onFailure);
  }, []);
  return { queue, logId, selection };
}

/** Renders a warning if other queues of the topic would also run a retried job. */
function renderOtherQueues(topic: string, names: readonly string[]) {
  const titles = names.map((name) => formatQueueTitle(topic, name)).join(", ");
  const text =
    `Other queues of the topic will also run a retried job: ${titles}.`;
  return names.length > 0 && html`<p class="warn">${text}</p>`;
}

function renderEditor(draft: Draft, onChange: (draft: Draft) => void) {
  const handleInput = (event: Event) =>
    onChange({ ...draft, text: getInputValue(event) });
  return html`
    <label class="field">Value
      <textarea rows="10" spellcheck="false" value=${draft.text}
        onInput=${handleInput} /></label>
    ${draft.schemaLabel !== "" &&
      html`<p class="quiet">The JSON is encoded with ${draft.schemaLabel}.</p>`}
  `;
}

/** Encodes the edited value, and retries the job with it. */
async function applyDraft(queue: PinnedQueue, job: Job, draft: Draft) {
  await correctJob(queue, { job, value: await draft.encode(draft.text) });
  return { changed: 1, skipped: [] };
}

function describeEffect({ action, state, drop }: {
  readonly action: JobAction;
  readonly state: string;
  readonly drop: boolean;
}): string {
  if (state === "dead") {
    return action === "retry"
      ? "A retried dead job is due at once, and starts with no failed attempts."
      : "A discarded dead job is removed from this list and can no longer be retried. Its record is not deleted.";
  }
  const abortNote = state === "running" ? "The worker aborts the job. " : "";
  if (action === "retry") {
    return `${abortNote}A retried job is due at once, and keeps its remaining attempts.`;
  }
  return drop
    ? `${abortNote}A dropped job is canceled and cannot be retried.`
    : `${abortNote}A discarded job is dead, and you can still retry it.`;
}

function summarizeResult(
  { action, target, place }: JobRequest & {
    /** The suffix that names the partition, if the topic has several. */
    readonly place: string;
  },
  { changed, skipped }: { changed: number; skipped: readonly string[] },
): ActionResult {
  const pastTense = action === "retry" ? "Retried" : "Discarded";
  if (typeof target !== "string") {
    return changed > 0
      ? { kind: "good", text: `${pastTense} job ${target.offset}${place}.` }
      : {
        kind: "bad",
        text: `Cannot ${action} job ${target.offset}${place}: ${skipped[0]}.`,
      };
  }
  const skippedNote = skipped.length === 0
    ? ""
    : ` Skipped ${pluralize(skipped.length, "job")} (first reason: ${
      skipped[0]
    }).`;
  return {
    kind: skipped.length === 0 ? "good" : "bad",
    text: `${pastTense} ${pluralize(changed, "job")}${place}.${skippedNote}`,
  };
}
