/**
 * The Logs page. It searches by name prefix, because there can be 100,000 logs.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Order } from "./log_rates.ts";
import { LogTable, useLogs } from "./log_table.ts";
import type { Defaults } from "./summary.ts";
import { html, inputValue, isReadOnly } from "./view.ts";
import { errorMessage, formatCount } from "./format.ts";
import { call } from "./api.ts";
import { NO_LIMITS, parseRetention, RetentionFields } from "./retention.ts";

const PAGE = 100;
/** Maximum number of rows. A larger table is slow to render. */
const SHOWN_MAX = 300;

const ORDERS: Readonly<Record<Order, string>> = {
  name: "by name",
  rate: "with the latest records",
  size: "by size",
  appended: "with the latest records",
};

/** Renders the Logs page. */
export function LogsView(
  { defaults }: { readonly defaults: Defaults | undefined },
) {
  const [prefix, setPrefix] = useState("");
  const [limit, setLimit] = useState(PAGE);
  const [order, setOrder] = useState<Order>("name");
  const [isCreating, setCreating] = useState(false);
  const { data: snapshot, failure } = useLogs({ prefix, limit, order });
  return html`
    <div class="head">
      <h2>Logs</h2>
      <input type="search" placeholder="Name prefix…" value=${prefix}
        aria-label="Name prefix" data-find
        onInput=${(event: Event) => setPrefix(inputValue(event))} />
      ${!isReadOnly() && html`
        <button class="main" onClick=${() => setCreating(true)}>New log</button>
      `}
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${snapshot?.logs.length === 0
      ? html`
        <div class="card empty">
          <p>No log begins with “${prefix}”.</p>
        </div>
      `
      : snapshot !== undefined && html`
        <${LogTable} snapshot=${snapshot} order=${order} onOrder=${setOrder}
          rowsMax=${limit} defaults=${defaults} />
      `}
    ${snapshot?.hasMore &&
      html`<p class="after">The first ${formatCount(limit)} ${ORDERS[order]}. ${
        limit < SHOWN_MAX
          ? html`<button onClick=${() => setLimit(SHOWN_MAX)}>Show ${
            formatCount(SHOWN_MAX)
          }</button>`
          : "Enter a name prefix to see others."
      }</p>`}
    ${isCreating && html`
      <${CreateLogDialog} name=${prefix} onClose=${() => setCreating(false)} />
    `}
  `;
}

interface Props {
  /** The initial name, taken from the search field. */
  readonly name: string;
  readonly onClose: () => void;
}

/** Renders a form that creates a log and then opens its page. */
function CreateLogDialog({ name: proposed, onClose }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [name, setName] = useState(proposed);
  const [limits, setLimits] = useState(NO_LIMITS);
  const [failure, setFailure] = useState("");
  useEffect(() => dialog.current?.showModal(), []);
  const retention = parseRetention(limits);
  const create = async (event: Event) => {
    event.preventDefault();
    try {
      const settings = retention?.settings;
      await call("proglog.v1.Logs/Create", { name, settings });
      dialog.current?.close();
      location.hash = `#logs/${name}`;
    } catch (error) {
      setFailure(errorMessage(error));
    }
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="create-title">
      <form onSubmit=${create}>
        <h2 id="create-title">New log</h2>
        <label class="field">Name
          <input autofocus spellcheck="false" value=${name}
            onInput=${(event: Event) => setName(inputValue(event))} /></label>
        <p class="quiet">Use letters, digits and ._-, with / as a separator, as in
          orders/eu. The oldest records are deleted beyond a limit, such as 10GB or 7d:</p>
        <${RetentionFields} text=${limits} onChange=${setLimits} />
        ${failure !== "" && html`<p class="bad" role="alert">${failure}</p>`}
        <p class="actions">
          <button type="button" onClick=${() => dialog.current?.close()}>
            Cancel</button>
          <button class="main" disabled=${name === "" ||
            retention === undefined}>Create</button>
        </p>
      </form>
    </dialog>
  `;
}
