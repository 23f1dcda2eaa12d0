/**
 * The Logs page and the Topics page. Every log that is not a partition is also a
 * topic, so they share one listing. It searches by name prefix, because there can
 * be 100,000 logs.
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
import { usePolling } from "./polling.ts";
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

/** The interval at which the Topics page checks whether the agents support it. */
const SUPPORT_POLL_INTERVAL_MS = 30_000;

interface Props {
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the Logs page. */
export function LogsView({ defaults }: Props) {
  return html`<${Listing} kind="log" defaults=${defaults} />`;
}

/** Renders the Topics page. An agent before 0.6.0 would list partitions as topics. */
export function TopicsView({ defaults }: Props) {
  const { data, failure } = usePolling(
    () => call("proglog.v1.Topics/List", { limit: 1 }),
    SUPPORT_POLL_INTERVAL_MS,
  );
  return data === undefined
    ? html`
      <div class="head">
        <h2>Topics</h2>
      </div>${renderPollStatus({ data, failure })}
    `
    : html`<${Listing} kind="topic" defaults=${defaults} />`;
}

function Listing(
  { kind, defaults }: Props & { readonly kind: "log" | "topic" },
) {
  const [prefix, setPrefix] = useState("");
  const [limit, setLimit] = useState(INITIAL_ROWS);
  const [order, setOrder] = useState<LogOrder>("name");
  const [isCreating, setCreating] = useState(false);
  const CreateDialog = kind === "log" ? CreateLogDialog : CreateTopicDialog;
  const { data: snapshot, failure } = useLogs({ prefix, limit, order });
  return html`
    <div class="head">
      <h2>${kind === "log" ? "Logs" : "Topics"}</h2>
      <input type="search" placeholder="Name prefix…" value=${prefix}
        aria-label="Name prefix" data-find
        onInput=${(event: Event) => setPrefix(getInputValue(event))} />
      ${!isReadOnly() && html`
        <button class="main" onClick=${() =>
          setCreating(true)}>New ${kind}</button>
      `}
    </div>
    ${renderPollStatus({ data: snapshot, failure })}
    ${snapshot?.logs.length === 0
      ? html`
        <div class="card empty">
          <p>${prefix === ""
            ? `There are no ${kind}s that you may see.`
            : `No ${kind} begins with “${prefix}”.`}</p>
        </div>
      `
      : snapshot !== undefined && html`
        <${LogTable} kind=${kind} snapshot=${snapshot} order=${order}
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
          : "Enter a name prefix to see others."
      }</p>`}
    ${isCreating && html`
      <${CreateDialog} name=${prefix} onClose=${() => setCreating(false)} />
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
