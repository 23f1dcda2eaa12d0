/**
 * The Logs page. It searches by name prefix, because there can be 100,000 logs.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import type { Order } from "./log_rates.ts";
import { LogTable, useLogs } from "./log_table.ts";
import type { Defaults } from "./facts.ts";
import { html, isReadOnly, valueOf } from "./view.ts";
import { count, messageOf } from "./words.ts";
import { ask } from "./api.ts";
import { NO_LIMITS, RetentionFields, retentionOf } from "./retention.ts";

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
  const { answer: seen, failure } = useLogs({ prefix, limit, order });
  return html`
    <div class="head">
      <h2>Logs</h2>
      <input type="search" placeholder="Name prefix…" value=${prefix}
        aria-label="Name prefix" data-find
        onInput=${(event: Event) => setPrefix(valueOf(event))} />
      ${!isReadOnly() && html`
        <button class="main" onClick=${() => setCreating(true)}>New log</button>
      `}
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${seen?.logs.length === 0
      ? html`
        <div class="card empty">
          <p>No log begins with “${prefix}”.</p>
        </div>
      `
      : seen !== undefined && html`
        <${LogTable} seen=${seen} order=${order} onOrder=${setOrder}
          rowsMax=${limit} defaults=${defaults} />
      `}
    ${seen?.hasMore &&
      html`<p class="after">The first ${count(limit)} ${ORDERS[order]}. ${
        limit < SHOWN_MAX
          ? html`<button onClick=${() => setLimit(SHOWN_MAX)}>Show ${
            count(SHOWN_MAX)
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
  const retention = retentionOf(limits);
  const create = async (event: Event) => {
    event.preventDefault();
    try {
      const settings = retention?.settings;
      await ask("proglog.v1.Logs/Create", { name, settings });
      dialog.current?.close();
      location.hash = `#logs/${name}`;
    } catch (error) {
      setFailure(messageOf(error));
    }
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="create-title">
      <form onSubmit=${create}>
        <h2 id="create-title">New log</h2>
        <label class="field">Name
          <input autofocus spellcheck="false" value=${name}
            onInput=${(event: Event) => setName(valueOf(event))} /></label>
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
