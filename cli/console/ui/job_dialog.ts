/** Asks for confirmation before jobs are retried or discarded. */
import { useEffect, useRef, useState } from "preact/hooks";
import {
  changeJobs,
  formatJobState,
  type JobAction,
  type JobSelection,
  type QueueName,
  selectAllJobs,
  toJobSelection,
} from "./job_api.ts";
import type { Job } from "./messages.ts";
import type { Tab } from "./queue_list.ts";
import { html } from "./view.ts";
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
  readonly queue: QueueName;
  /** The names of the other queues that consume the same log. */
  readonly otherQueues: readonly string[];
  readonly onClose: (result: ActionResult | undefined) => void;
}

/**
 * Describes the effect of a job action, and applies it when the user confirms.
 */
export function JobDialog(props: Props) {
  const { action, target, otherQueues, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const result = useRef<ActionResult | undefined>(undefined);
  const isWholeTab = typeof target === "string";
  // A job that was found by its ID may be in another partition.
  const queue = isWholeTab || target.log === ""
    ? props.queue
    : { ...props.queue, log: target.log };
  const state = isWholeTab ? target : formatJobState(target);
  const [selection, setSelection] = useState<JobSelection | undefined>(
    isWholeTab ? undefined : toJobSelection(target),
  );
  const [drop, setDrop] = useState(false);
  const [failure, setFailure] = useState("");
  const [isBusy, setBusy] = useState(false);
  useEffect(() => {
    dialog.current?.showModal();
    if (!isWholeTab) return;
    selectAllJobs(queue, target)
      .then(setSelection, (error) => setFailure(errorMessage(error)));
  }, []);
  const subject = !isWholeTab
    ? `job ${target.offset}`
    : selection === undefined
    ? `all ${state} jobs`
    : pluralize(selection.offsets.length, `${state} job`);
  const label = action === "retry" ? "Retry" : "Discard";
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    if (selection === undefined) return;
    setBusy(true);
    try {
      const counts = await changeJobs(queue, { action, selection, drop });
      result.current = summarizeResult(props, counts);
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
        <h2 id="job-title">${label} ${subject}</h2>
        <p>${describeEffect({ action, state, drop, log: queue.log })}</p>
        ${action === "retry" && state === "dead" && otherQueues.length > 0 &&
          html`
            <p
              class="warn">The log's other queues will also run the appended job: ${otherQueues
                .join(", ")}.</p>
          `}
        ${action === "discard" && state !== "dead" && html`
          <label class="choice"><input type="checkbox" checked=${drop}
            onChange=${() =>
              setDrop(!drop)} /> Do not keep a dead letter</label>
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

function describeEffect({ action, state, drop, log }: {
  readonly action: JobAction;
  readonly state: string;
  readonly drop: boolean;
  readonly log: string;
}): string {
  if (state === "dead") {
    return action === "retry"
      ? `A dead job is appended to ${log} at a new offset, and starts with no failed attempts.`
      : "A discarded dead letter is removed from this list and can no longer be retried. It stays readable in the dead-letter log.";
  }
  const abortNote = state === "running" ? "The worker aborts the job. " : "";
  if (action === "retry") {
    return `${abortNote}A retried job is due at once, and keeps its remaining attempts.`;
  }
  return drop
    ? `${abortNote}A dropped job counts as done and cannot be retried.`
    : `${abortNote}A discarded job becomes a dead letter, which you can still retry.`;
}

function summarizeResult(
  { action, target }: JobRequest,
  { changed, skipped }: { changed: number; skipped: readonly string[] },
): ActionResult {
  const pastTense = action === "retry" ? "Retried" : "Discarded";
  if (typeof target !== "string") {
    return changed > 0
      ? { kind: "good", text: `${pastTense} job ${target.offset}.` }
      : {
        kind: "bad",
        text: `Cannot ${action} job ${target.offset}: ${skipped[0]}.`,
      };
  }
  const skippedNote = skipped.length === 0
    ? ""
    : ` Skipped ${pluralize(skipped.length, "job")} (first reason: ${
      skipped[0]
    }).`;
  return {
    kind: skipped.length === 0 ? "good" : "bad",
    text: `${pastTense} ${pluralize(changed, "job")}.${skippedNote}`,
  };
}
