/** Rendering helpers that all components share. */
import { type ComponentChild, h } from "preact";
import { useEffect, useState } from "preact/hooks";
import htm from "htm";
import { escapeInvisible } from "../../../core/names.ts";
import { formatCount } from "./format.ts";
import type { PollState } from "./polling.ts";

type Template = (
  strings: TemplateStringsArray,
  ...values: unknown[]
) => ComponentChild;

/**
 * A template tag that creates Preact elements from HTML-like syntax, without a
 * JSX build step. It escapes control characters in all text and tooltips.
 */
export const html: Template = (htm as unknown as {
  bind(create: typeof createElement): Template;
}).bind(createElement);

/** Matches the characters that reorder text, and controls other than white space. */
const CONTROL_PATTERN = /\p{Bidi_Control}|(?!\s)\p{Cc}/gu;

function createElement(
  type: string,
  props: Record<string, unknown> | null,
  ...children: ComponentChild[]
): ComponentChild {
  const title = props?.["title"];
  const escaped = typeof title === "string"
    ? { ...props, title: escapeControls(title) }
    : props;
  return h<object>(type, escaped, ...children.map(escapeControls));
}

function escapeControls(child: ComponentChild): ComponentChild {
  if (Array.isArray(child)) return child.map(escapeControls);
  return typeof child === "string"
    ? child.replace(CONTROL_PATTERN, escapeInvisible)
    : child;
}

/** Renders text, with the parts between backticks as code. */
export function renderInlineCode(text: string): ComponentChild[] {
  return text.split("`").map((part, index) =>
    index % 2 === 1 ? html`<code>${part}</code>` : part
  );
}

/** Returns the value of the form field that fired an event. */
export function getInputValue(event: Event): string {
  return (event.target as HTMLInputElement).value;
}

/** Renders a record count. Narrow screens hide the word "records". */
export function renderRecordCount(value: number): ComponentChild {
  const noun = value === 1 ? "record" : "records";
  return html`${formatCount(value)}<span class="wide"> ${noun}</span>`;
}

/** Reports whether the console is read-only. */
export function isReadOnly(): boolean {
  return "readOnly" in document.documentElement.dataset;
}

/** Renders the message of a failed call as a notice, or nothing if it is empty. */
export function renderFailure(message: string): ComponentChild {
  return message !== "" &&
    html`<p class="notice bad" role="alert">${message}</p>`;
}

/** The wait after which a placeholder names its likely cause. */
const SLOW_LOAD_MS = 4_000;

/** Renders the placeholder for data that has not arrived yet. */
export function Loading(): ComponentChild {
  const [isSlow, setSlow] = useState(false);
  useEffect(() => {
    const timer = setTimeout(() => setSlow(true), SLOW_LOAD_MS);
    return () => clearTimeout(timer);
  }, []);
  return html`<p class="quiet" role="status">${
    isSlow
      ? "Still waiting for the cluster, which may have no leader…"
      : "Loading…"
  }</p>`;
}

/** Renders the failure of a poll, or a placeholder until its first response. */
export function renderPollStatus(state: PollState<unknown>): ComponentChild {
  return state.data === undefined && state.failure === ""
    ? html`<${Loading} />`
    : renderPollFailure(state);
}

/** Renders the failure of a poll, and says if the page still shows an earlier response. */
export function renderPollFailure(
  { data, failure }: PollState<unknown>,
): ComponentChild {
  return data !== undefined && failure !== ""
    ? renderFailure(`The values below are out of date. ${failure}`)
    : renderFailure(failure);
}

/**
 * Renders the title of a page. If `name` is not empty, it follows a link to the
 * view, as in "Topics / orders".
 */
export function renderTitle(view: string, name: string): ComponentChild {
  if (name === "") return html`<h2>${view}</h2>`;
  const link = html`<a href="#${view.toLowerCase()}">${view}</a>`;
  return html`<h2>${link} <span aria-hidden="true">/</span> ${name}</h2>`;
}

/** Renders a list of names and their values. */
export function renderProperties(
  properties: readonly (readonly [name: string, value: ComponentChild])[],
): ComponentChild {
  const items = properties.map(([name, value]) => html`
    <dt>${name}</dt>
    <dd>${value}</dd>
  `);
  return html`<dl class="properties">${items}</dl>`;
}

/** Renders the notice for a user who may not read the status of nodes. */
export function renderClusterDenial(): ComponentChild {
  return html`
    <div class="notice info">
      <p>Nodes, charts and history need <code>describe:cluster</code>.</p>
    </div>
  `;
}

/** Renders the notice for values that name a schema, in a console without a registry. */
export function renderRegistryHint(): ComponentChild {
  const text =
    "Some values seem to be encoded with a schema. To decode them, start the console with `--schema-registry URL`.";
  return html`<p class="notice info">${renderInlineCode(text)}</p>`;
}

/** Renders a notice if the page shows a status of the nodes that it has failed to refresh. */
export function renderClusterFailure(
  { snapshot, failure }: {
    readonly snapshot: unknown;
    readonly failure: string;
  },
): ComponentChild {
  return snapshot !== undefined &&
    renderPollFailure({ data: snapshot, failure });
}

/** Returns the attributes that keep Escape from closing a dialog while its action runs. */
export function keepOpenWhile(isBusy: boolean): object {
  return isBusy
    ? { closedby: "none", onCancel: (event: Event) => event.preventDefault() }
    : {};
}
