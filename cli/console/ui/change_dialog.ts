/**
 * A confirmation dialog for destructive changes. It shows the result of a dry
 * run, repeats the dry run whenever the input changes, and enables the confirm
 * button only if the change is possible. The confirmation carries the scope of
 * that dry run. If the cluster finds that the change exceeds it, the dialog shows a
 * new preview.
 */
import type { ComponentChild, ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import {
  capitalize,
  describeCursor,
  describePartition,
  QUEUE_HOLDER,
  QUEUE_NAME_DEFAULT,
} from "../../../core/text/vocabulary.ts";
import { call, callChange, CallError } from "./api.ts";
import type { AffectedCursor, Plan, VoterSet } from "./messages.ts";
import { type Locate, usePartitions } from "./partitions.ts";
import { html, keepOpenWhile } from "./view.ts";
import {
  errorMessage,
  formatBytes,
  formatCount,
  formatTolerance,
  pluralize,
} from "./format.ts";

/** The debounce delay between the last input and the dry run. */
const DEBOUNCE_MS = 200;
/** The delay after which a rejected preview is repeated, because its obstacle may be gone. */
const REFRESH_MS = 2_000;

/** A change that the user is asked to confirm. */
export interface Change {
  readonly title: string;
  /** A short explanation of the change. */
  readonly description: string;
  /** The label of the confirm button. */
  readonly confirmLabel: string;
  readonly method: string;
  /** The request, or undefined while the input is incomplete or invalid. */
  readonly request: object | undefined;
  /**
   * The address of the node that must handle the call. By default, any node may
   * handle it.
   */
  readonly node?: string;
}

/** The response of a change or of its dry run. */
interface Result {
  readonly plan?: Plan;
  /** The scope of a call that returns no plan. */
  readonly scope?: Plan["scope"];
}

interface Props extends Change {
  /** Whether the change can lose nothing, so that its button is not red. */
  readonly isHarmless?: boolean;
  /**
   * Renders the preview of a possible change in place of its plan. It is required
   * for a call that returns no plan.
   */
  readonly renderResult?: (result: Result) => ComponentChild;
  /** Throws if a successful response says that the change is not made. */
  readonly checkResult?: (result: Result) => void;
  /** Receives the error of a preview that has failed. */
  readonly onPreviewError?: (error: unknown) => void;
  readonly onClose: () => void;
  readonly onDone?: (result: Result) => void;
  /** The form fields of the dialog. */
  readonly children?: ComponentChildren;
}

/**
 * The state of the dry run. Its result is a plan, which lists the effects of
 * the change.
 */
type Preview =
  | { readonly kind: "loading" }
  | { readonly kind: "done"; readonly result: Result }
  | { readonly kind: "failed"; readonly message: string };

/** Previews a change and applies it when the user confirms. */
export function ChangeDialog(props: Props) {
  const {
    title,
    description,
    confirmLabel,
    request,
    onClose,
    children,
  } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [isApplying, setApplying] = useState(false);
  const [isForced, setForced] = useState(false);
  /** The error of a confirmation that exceeded the former preview of this request. */
  const [outdated, setOutdated] = useState<CallError>();
  const includesNewRecords = outdated?.info.metadata?.["reason"] === "growth";
  const { preview, setPreview, previewAgain } = usePreview(props, { isForced });
  useEffect(() => dialog.current?.showModal(), []);
  useEffect(() => setOutdated(undefined), [JSON.stringify(request)]);
  const previewed = preview.kind === "done" ? preview.result : {};
  const { plan, scope = plan?.scope } = previewed;
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    setApplying(true);
    try {
      const result = await send(props, {
        ...isForced && { force: true },
        ...scope && { confirmed: { ...scope, includesNewRecords } },
      });
      dialog.current?.close();
      props.onDone?.(result);
    } catch (error) {
      if (isPlanChanged(error)) {
        setOutdated(error);
        previewAgain();
      } else setPreview({ kind: "failed", message: errorMessage(error) });
    }
    setApplying(false);
  };
  const isRejected = preview.kind !== "done" || Boolean(plan?.refusal);
  const canConfirm = request !== undefined &&
    (!isRejected || isForced && plan?.canBeForced);
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="change-title"
      ...${keepOpenWhile(isApplying)}>
      <form onSubmit=${handleSubmit}>
        <h2 id="change-title">${title}</h2>
        <p class="quiet">${description}</p>
        ${children}
        ${outdated && html`
          <p class="warn" role="alert">${outdated.message}. Nothing was changed.
            ${includesNewRecords &&
              " The change now also covers whatever is written until you confirm it."}</p>
        `}
        <div class="plan" role="status">${renderPreview(preview, props)}</div>
        ${isRejected && plan?.canBeForced && html`
          <label class="choice"><input type="checkbox" checked=${isForced}
            onChange=${() => setForced(!isForced)} /> Force this change</label>
        `}
        <p class="actions">
          <button type="button" disabled=${isApplying}
            onClick=${() => dialog.current?.close()}>
            Cancel</button>
          ${preview.kind === "failed" && html`
            <button type="button" onClick=${previewAgain}>
              Preview again</button>
          `}
          <button class=${props.isHarmless ? "main" : "danger"}
            disabled=${!canConfirm || isApplying}>
            ${confirmLabel}</button>
        </p>
      </form>
    </dialog>
  `;
}

/** Runs the dry run of a request, and repeats it while its plan is rejected and not forced. */
function usePreview(
  props: Props,
  { isForced }: { readonly isForced: boolean },
) {
  const [preview, setPreview] = useState<Preview>({ kind: "loading" });
  const [previewCount, setPreviewCount] = useState(0);
  const schedule = (delayMs: number): () => void => {
    let isStale = false;
    const timer = setTimeout(async () => {
      const preview = await toPreview(send(props, { dryRun: true }), props);
      if (!isStale) setPreview(preview);
    }, delayMs);
    return () => {
      isStale = true;
      clearTimeout(timer);
    };
  };
  useEffect(() => {
    // Discard the plan of the previous request, so that the user cannot confirm
    // this request based on it.
    setPreview({ kind: "loading" });
    return props.request && schedule(DEBOUNCE_MS);
  }, [JSON.stringify(props.request), previewCount]);
  useEffect(() => {
    const isRejected = preview.kind === "done" && preview.result.plan?.refusal;
    return isRejected && !isForced ? schedule(REFRESH_MS) : undefined;
  }, [preview, isForced]);
  const previewAgain = (): void => {
    setPreview({ kind: "loading" });
    setPreviewCount(previewCount + 1);
  };
  return { preview, setPreview, previewAgain };
}

/** Sends the request of a change with additional fields. */
async function send(
  { method, request, node, checkResult }: Props,
  fields: { dryRun?: true; force?: true; confirmed?: object },
): Promise<Result> {
  const result = await (fields.dryRun ? call : callChange)<Result>(
    method,
    { ...request, ...fields },
    node === undefined ? {} : { node },
  );
  checkResult?.(result);
  return result;
}

function isPlanChanged(error: unknown): error is CallError {
  return error instanceof CallError &&
    error.info.metadata?.["kind"] === "plan_changed";
}

async function toPreview(
  dryRun: Promise<Result>,
  { onPreviewError }: Props,
): Promise<Preview> {
  try {
    return { kind: "done", result: await dryRun };
  } catch (error) {
    onPreviewError?.(error);
    return { kind: "failed", message: errorMessage(error) };
  }
}

function renderPreview(preview: Preview, { request, renderResult }: Props) {
  if (request === undefined) {
    return html`<p class="quiet">Edit the form to see a preview.</p>`;
  }
  switch (preview.kind) {
    case "loading":
      return html`<p class="quiet">Computing the preview…</p>`;
    case "failed":
      return html`<p class="bad">${preview.message}</p>`;
    case "done": {
      const { plan } = preview.result;
      if (renderResult === undefined) return html`<${PlanView} plan=${plan} />`;
      return plan?.refusal
        ? renderRejection(plan)
        : renderResult(preview.result);
    }
  }
}

function renderRejection({ change, refusal: reason, wayOut: remedy }: Plan) {
  return html`
    <p class="bad">Cannot ${change}: ${reason}</p>
    ${remedy !== "" && html`<p>${capitalize(remedy)}</p>`}
  `;
}

const CURSORS_SHOWN_MAX = 10;

/** Shows the effect of a change on voters, records and cursors. */
function PlanView({ plan }: { readonly plan: Plan }) {
  const {
    records,
    cursors,
    cursorCount,
    remarks,
    refusal: rejectionReason,
  } = plan;
  const locate = usePartitions(cursors.map(({ log }) => log));
  const deletedCount = Number(records);
  const isHarmless = deletedCount === 0 && cursors.length === 0 &&
    plan.before === undefined && rejectionReason === "";
  const hiddenCursorCount = cursorCount -
    Math.min(cursors.length, CURSORS_SHOWN_MAX);
  return html`
    ${rejectionReason !== "" && renderRejection(plan)}
    ${isHarmless && remarks.length === 0 && html`<p>Nothing is lost.</p>`}
    ${deletedCount > 0 &&
      html`<p><strong>${pluralize(deletedCount, "record")}</strong>, about ${
        formatBytes(Number(plan.bytes))
      }, will be deleted.</p>`}
    ${plan.before !== undefined && plan.after !== undefined && html`
      <dl class="properties">
        <dt>Voters before</dt>
        <dd>${describeVoters(plan.before)}</dd>
        <dt>Voters after</dt>
        <dd>${describeVoters(plan.after)}</dd>
      </dl>
    `}
    ${cursors.length > 0 &&
      html`<ul>${
        cursors.slice(0, CURSORS_SHOWN_MAX).map((cursor) =>
          html`<li>${renderCursor(cursor, locate)}</li>`
        )
      }${
        hiddenCursorCount > 0 &&
        html`<li>and ${pluralize(hiddenCursorCount, "more position")}</li>`
      }</ul>`}
    ${remarks.filter((remark) => !repeatsReason(remark, rejectionReason)).map((
      remark,
    ) => html`<p class=${isHarmless ? "" : "warn"}>${capitalize(remark)}</p>`)}
  `;
}

/**
 * Reports whether a remark repeats the rejection reason, as "node-1 is alive"
 * repeats "it is alive".
 */
function repeatsReason(remark: string, rejectionReason: string): boolean {
  return rejectionReason !== "" &&
    remark.endsWith(rejectionReason.replace(/^it /, ""));
}

function describeVoters(voterSet: VoterSet): string {
  const { voters, reachable, quorum, faultToleranceLeft: toleratedFailures } =
    voterSet;
  const tolerance = toleratedFailures < 0
    ? "writes stop"
    : formatTolerance(toleratedFailures);
  return `${
    voters.join(", ")
  }: ${reachable} of ${voters.length} reachable, ${quorum} needed, ${tolerance}`;
}

function renderCursor(cursor: AffectedCursor, locate: Locate) {
  const { name, log, fromOffset, toOffset, holder } = cursor;
  const effect = describeEffect(cursor);
  const consumerNote = holder === ""
    ? ""
    : holder === QUEUE_HOLDER
    ? "; its workers, if any, are disconnected"
    : `; the current consumer ${holder} is stopped`;
  const reader = name === QUEUE_NAME_DEFAULT
    ? "the queue"
    : describeCursor(name);
  const partition = describePartition(locate(log || "default"));
  return html`<strong>${capitalize(reader)}</strong> in ${partition}: offset ${
    formatCount(Number(fromOffset))
  } → ${formatCount(Number(toOffset))}, ${effect}${consumerNote}`;
}

/** Describes what a move does to a reader. A queue can both skip and repeat jobs. */
export function describeEffect(
  cursor: Pick<AffectedCursor, "skipped" | "repeatedRecords">,
): string {
  const skipped = Number(cursor.skipped);
  const repeated = Number(cursor.repeatedRecords);
  return [
    skipped > 0 && `skips ${pluralize(skipped, "record")}`,
    repeated > 0 && `reads ${pluralize(repeated, "record")} again`,
  ].filter(Boolean).join(" and ") || "misses nothing";
}
