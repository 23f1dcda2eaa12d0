/**
 * The list of logs and topics. Every log that is not a partition is also a topic, so
 * they share one page. The agent does the search, because there can be 100,000 logs.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import type { LogOrder } from "./log_rates.ts";
import { LogTable, useLogs } from "./log_table.ts";
import type { RetentionDefaults } from "./summary.ts";
import { getInputValue, html, isReadOnly, renderPollStatus } from "./view.ts";
import { errorMessage, formatCount } from "./format.ts";
import { call } from "./api.ts";
import {
  EMPTY_RETENTION,
  parseRetention,
  RetentionFields,
} from "./retention.ts";
import { CreateTopicDialog } from "./topic_dialogs.ts";

const INITIAL_ROWS = 100;
/** Maximum number of rows. A larger table is slow to render. */
const ROWS_MAX = 300;

/** The phrase that completes "The first 100 ..." for each sort order. */
const ORDER_LABELS: Readonly<Record<LogOrder, string>> = {
  name: "by name",
  rate: "with the latest records",
  size: "by size",
  appended: "with the latest records",
};

interface Props {
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the list of logs and topics. */
export function LogsView({ defaults }: Props) {
  const [input, setInput] = useState("");
  const [limit, setLimit] = useState(INITIAL_ROWS);
  const [order, setOrder] = useState<LogOrder>("name");
  const [newKind, setNewKind] = useState<"log" | "topic">();
  const CreateDialog = newKind === "log" ? CreateLogDialog : CreateTopicDialog;
  const search = input.trim();
  const { data: snapshot, failure } = useLogs({ search, limit, order });
  return html`
    <div class="head listing">
      <h2>Logs and topics</h2>
      <input type="search" placeholder="Name…" value=${input}
        aria-label="Search names" data-find
        onInput=${(event: Event) => setInput(getInputValue(event))} />
      ${!isReadOnly() && html`
        <button onClick=${() => setNewKind("log")}>New log</button>
        <button onClick=${() => setNewKind("topic")}>New topic</button>
      `}
    </div>
    ${renderPollStatus({ data: snapshot, failure })}
    ${snapshot?.isPrefixSearch &&
      html`<p class="notice info">Agents before 0.7.0 match only the start of a name.</p>`}
    ${snapshot?.logs.length === 0
      ? html`
        <div class="card empty">
          <p>${search === ""
            ? "There are no logs or topics that you may see."
            : `No name matches “${search}”.`}</p>
        </div>
      `
      : snapshot !== undefined && html`
        <${LogTable} snapshot=${snapshot} order=${order}
          onOrderChange=${setOrder}
          rowsMax=${limit} defaults=${defaults} />
      `}
    ${snapshot?.hasMore &&
      html`<p class="after">The first ${formatCount(limit)} ${
        ORDER_LABELS[order]
      }. ${
        limit < ROWS_MAX
          ? html`<button onClick=${() => setLimit(ROWS_MAX)}>Show ${
            formatCount(ROWS_MAX)
          }</button>`
          : "Search by name to see others."
      }</p>`}
    ${newKind && html`
      <${CreateDialog} name=${search} onClose=${() => setNewKind(undefined)} />
    `}
  `;
}

interface CreateLogDialogProps {
  /** The initial name, taken from the search field. */
  readonly name: string;
  readonly onClose: () => void;
}

/** Renders a form that creates a log and then opens its page. */
function CreateLogDialog({ name: initialName, onClose }: CreateLogDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [name, setName] = useState(initialName);
  const [limits, setLimits] = useState(EMPTY_RETENTION);
  const [failure, setFailure] = useState("");
  useEffect(() => dialog.current?.showModal(), []);
  const retention = parseRetention(limits);
  const handleSubmit = async (event: Event) => {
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
      <form onSubmit=${handleSubmit}>
        <h2 id="create-title">New log</h2>
        <label class="field">Name
          <input autofocus spellcheck="false" value=${name}
            onInput=${(event: Event) =>
              setName(getInputValue(event))} /></label>
        <p class="quiet">Use letters, digits and ._-, with / as a separator, as in
          orders/eu. The oldest records are deleted when the log exceeds a limit, such as 10GB or 7d:</p>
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
