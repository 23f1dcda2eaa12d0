/** Asks for confirmation before jobs are retried or discarded. */
import { useEffect, useRef, useState } from "preact/hooks";
import { formatQueueTitle } from "../../../core/text/vocabulary.ts";
import {
  changeJobs,
  formatJobState,
  getJob,
  type JobAction,
  type JobSelection,
  listOtherQueues,
  type QueueName,
  selectAllJobs,
  toJobSelection,
} from "./job_api.ts";
import type { Job, Queue } from "./messages.ts";
import { usePartitions } from "./partitions.ts";
import { formatPartitionSuffix, type Tab } from "./queue_list.ts";
import { decodeBase64 } from "./rows.ts";
import { getInputValue, html } from "./view.ts";
import { errorMessage, pluralize } from "./format.ts";

/** An action on one job, or on all jobs of a tab. */
export interface JobRequest {
  readonly action: JobAction;
  readonly target: Job | Tab;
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
  // A job that was found by its ID may be in another partition.
  const queue = isWholeTab || target.log === ""
    ? props.queue
    : { ...props.queue, log: target.log };
  const locate = usePartitions([queue.log]);
  const state = isWholeTab ? target : formatJobState(target);
  const [selection, setSelection] = useState<JobSelection | undefined>(
    isWholeTab ? undefined : toJobSelection(target),
  );
  const [drop, setDrop] = useState(false);
  /** The corrected value of a dead job, or undefined if the job keeps its value. */
  const [value, setValue] = useState<string>();
  const [otherQueues, setOtherQueues] = useState<readonly string[]>([]);
  const [failure, setFailure] = useState("");
  const [isBusy, setBusy] = useState(false);
  useEffect(() => {
    dialog.current?.showModal();
    if (!isWholeTab) return;
    selectAllJobs(queue, target)
      .then(setSelection, (error) => setFailure(errorMessage(error)));
  }, []);
  const showFailure = (error: unknown) => setFailure(errorMessage(error));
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
    partitionCount: props.queue.partitionCount ?? 1,
  });
  const label = action === "retry" ? "Retry" : "Discard";
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    if (selection === undefined) return;
    setBusy(true);
    try {
      const counts = await changeJobs(queue, {
        action,
        selection,
        drop,
        value,
      });
      result.current = summarizeResult({ action, target, place }, counts);
      dialog.current?.close();
    } catch (error) {
      setFailure(errorMessage(error));
    }
    setBusy(false);
  };
  return html`
    <dialog ref=${dialog} aria-labelledby="job-title"
      onClose=${() => onClose(result.current)}>
      <form onSubmit=${handleSubmit}>
        <h2 id="job-title">${label} ${subject}${place}</h2>
        <p>${describeEffect({ action, state, drop })}</p>
        ${otherQueues.length > 0 &&
          html`
            <p
              class="warn">Other queues of the topic will also run a retried job: ${otherQueues
                .map((name) => formatQueueTitle(locate(queue.log).topic, name))
                .join(", ")}.</p>
          `}
        ${retriesDead && !isWholeTab && html`
          <${ValueEditor} value=${value} onChange=${setValue}
            onEdit=${() =>
              readValue(queue, target).then(setValue, showFailure)} />
        `}
        ${action === "discard" && state !== "dead" && html`
          <label class="choice"><input type="checkbox" checked=${drop}
            onChange=${() =>
              setDrop(!drop)} /> Do not keep it as a dead job</label>
        `}
        ${failure !== "" && html`<p class="bad" role="alert">${failure}</p>`}
        <p class="actions">
          <button type="button" onClick=${() => dialog.current?.close()}>
            Cancel</button>
          <button class=${action === "retry" ? "main" : "danger"}
            disabled=${isBusy || selection === undefined}>${label}</button>
        </p>
      </form>
    </dialog>
  `;
}

/** Renders a button that starts the correction of a value, and then the text field. */
function ValueEditor({ value, onEdit, onChange }: {
  readonly value: string | undefined;
  readonly onEdit: () => void;
  readonly onChange: (value: string) => void;
}) {
  if (value === undefined) {
    return html`<p><button type="button" onClick=${onEdit}>Correct the value</button></p>`;
  }
  return html`
    <label class="field">Value
      <textarea rows="7" spellcheck="false" value=${value}
        onInput=${(event: Event) => onChange(getInputValue(event))} /></label>
  `;
}

/** Fetches the whole value of a job as text. Throws if it is not UTF-8. */
async function readValue(queue: QueueName, job: Job): Promise<string> {
  const { record } = await getJob(queue, job);
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  try {
    return decoder.decode(decodeBase64(record?.value ?? ""));
  } catch (cause) {
    throw new Error("Cannot edit the value: it is not UTF-8 text", { cause });
  }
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
