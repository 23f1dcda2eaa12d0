/**
 * Before anything is taken away: the cluster's own plan of what would come of it,
 * asked anew with each choice, and only then the button that does it.
 */
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ask } from "./api.ts";
import type { AffectedCursor, Plan, VoterSet } from "./messages.ts";
import { html } from "./view.ts";
import { bytes, count, counted, messageOf, toleranceInWords } from "./words.ts";

/** A number is typed in one go. */
const PAUSE_MS = 200;

export interface Change {
  readonly title: string;
  /** What it is, for who has not done it before. */
  readonly about: string;
  /** On the button. */
  readonly act: string;
  readonly method: string;
  /** Undefined while a choice is open. */
  readonly request: object | undefined;
  /** Address of the node that is asked; else any. */
  readonly node?: string;
}

interface Props extends Change {
  readonly onClose: () => void;
  readonly onDone?: () => void;
  /** What there is to choose. */
  readonly children?: ComponentChildren;
}

type Answer =
  | { readonly kind: "asking" }
  | { readonly kind: "plan"; readonly plan: Plan }
  | { readonly kind: "failed"; readonly message: string };

export function ChangeDialog(props: Props) {
  const { title, about, act, method, request, onClose, children } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [answer, setAnswer] = useState<Answer>({ kind: "asking" });
  const [isDoing, setDoing] = useState(false);
  const [isForced, setForced] = useState(false);
  const options = props.node === undefined ? {} : { node: props.node };
  const wanted = JSON.stringify(request);
  useEffect(() => dialog.current?.showModal(), []);
  useEffect(() => {
    // What was said of another choice is no ground to do this one.
    setAnswer({ kind: "asking" });
    if (request === undefined) return;
    let isOld = false;
    const timer = setTimeout(async () => {
      const answer = await planOf(
        method,
        { ...request, dryRun: true },
        options,
      );
      if (!isOld) setAnswer(answer);
    }, PAUSE_MS);
    return () => {
      isOld = true;
      clearTimeout(timer);
    };
  }, [wanted]);
  const confirm = async (event: Event) => {
    event.preventDefault();
    setDoing(true);
    try {
      await ask(
        method,
        { ...request, ...isForced && { force: true } },
        options,
      );
      dialog.current?.close();
      props.onDone?.();
    } catch (error) {
      setAnswer({ kind: "failed", message: messageOf(error) });
    }
    setDoing(false);
  };
  const plan = answer.kind === "plan" ? answer.plan : undefined;
  const isRefused = plan?.refusal !== "";
  const isPossible = request !== undefined &&
    (!isRefused || isForced && plan?.canBeForced);
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="change-title">
      <form onSubmit=${confirm}>
        <h2 id="change-title">${title}</h2>
        <p class="quiet">${about}</p>
        ${children}
        <div class="plan" role="status">${inWords(answer)}</div>
        ${isRefused && plan?.canBeForced && html`
          <label class="choice"><input type="checkbox" checked=${isForced}
            onChange=${() => setForced(!isForced)} /> Do it all the same</label>
        `}
        <p class="actions">
          <button type="button" onClick=${() => dialog.current?.close()}>
            Cancel</button>
          <button class="danger" disabled=${!isPossible || isDoing}>
            ${act}</button>
        </p>
      </form>
    </dialog>
  `;
}

async function planOf(
  method: string,
  request: object,
  options: { readonly node?: string },
): Promise<Answer> {
  try {
    const { plan } = await ask<{ plan?: Plan }>(method, request, options);
    return plan === undefined
      ? { kind: "failed", message: "This node is too old to say what follows" }
      : { kind: "plan", plan };
  } catch (error) {
    return { kind: "failed", message: messageOf(error) };
  }
}

function inWords(answer: Answer) {
  switch (answer.kind) {
    case "asking":
      return html`<p class="quiet">Asking the cluster what follows…</p>`;
    case "failed":
      return html`<p class="bad">${answer.message}</p>`;
    case "plan":
      return html`<${PlanView} plan=${answer.plan} />`;
  }
}

const CURSORS_SHOWN_MAX = 10;

/** What a change would do to voters, records and readers. */
function PlanView({ plan }: { readonly plan: Plan }) {
  const { records, cursors, cursorCount, remarks, refusal, wayOut } = plan;
  const gone = Number(records);
  const isHarmless = gone === 0 && cursors.length === 0 &&
    plan.before === undefined && refusal === "";
  const hidden = cursorCount - Math.min(cursors.length, CURSORS_SHOWN_MAX);
  return html`
    ${refusal !== "" &&
      html`<p class="bad">Cannot ${plan.change}: ${refusal}</p>
      ${wayOut !== "" && html`<p>${capital(wayOut)}</p>`}`}
    ${isHarmless && remarks.length === 0 && html`<p>Nothing is lost.</p>`}
    ${gone > 0 &&
      html`<p><strong>${counted(gone, "record")}</strong>, about ${
        bytes(Number(plan.bytes))
      }, can be read no more.</p>`}
    ${plan.before !== undefined && plan.after !== undefined && html`
      <dl class="facts">
        <dt>Votes now</dt>
        <dd>${votersInWords(plan.before)}</dd>
        <dt>Then</dt>
        <dd>${votersInWords(plan.after)}</dd>
      </dl>
    `}
    ${cursors.length > 0 &&
      html`<ul>${
        cursors.slice(0, CURSORS_SHOWN_MAX).map((cursor) =>
          html`<li>${cursorInWords(cursor)}</li>`
        )
      }${
        hidden > 0 && html`<li>and ${counted(hidden, "more reader")}</li>`
      }</ul>`}
    ${remarks.filter((remark) => !isSaid(remark, refusal)).map((remark) =>
      html`<p class=${isHarmless ? "" : "warn"}>${capital(remark)}</p>`
    )}
  `;
}

/** "node-1 is alive" and "it is alive". */
function isSaid(remark: string, refusal: string): boolean {
  return refusal !== "" && remark.endsWith(refusal.replace(/^it /, ""));
}

function votersInWords(set: VoterSet): string {
  const { voters, reachable, quorum, faultToleranceLeft: left } = set;
  const rest = left < 0 ? "writes stop" : toleranceInWords(left);
  return `${
    voters.join(", ")
  }: ${reachable} of ${voters.length} reachable, ${quorum} needed, ${rest}`;
}

function cursorInWords(cursor: AffectedCursor) {
  const { name, log, fromOffset, toOffset, holder } = cursor;
  const [skipped, repeated] = [cursor.skipped, cursor.repeatedRecords]
    .map(Number) as [number, number];
  const effect = skipped > 0
    ? `never reads ${counted(skipped, "record")}`
    : repeated > 0
    ? `reads ${counted(repeated, "record")} again`
    : "misses nothing";
  const fenced = holder === "" ? "" : `; ${holder} reads now and is stopped`;
  return html`<strong>${name}</strong> of ${log || "default"}: offset ${
    count(Number(fromOffset))
  } → ${count(Number(toOffset))}, ${effect}${fenced}`;
}

function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
