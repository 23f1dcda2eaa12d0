/**
 * The record browser of a log or a topic: the start position, the filters and the
 * results.
 */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { getNowMs } from "./clock.ts";
import { ExportDialog } from "./export_dialog.ts";
import {
  type Query,
  type ReadProgress,
  type StartPosition,
  useRecords,
} from "./record_reader.ts";
import { RecordList } from "./record_list.ts";
import type { RecordSource } from "./record_source.ts";
import { ResendDialog } from "./resend_dialog.ts";
import {
  createFilter,
  type Filter,
  FILTER_VARIABLES,
  type Row,
  type ValueFormat,
} from "./rows.ts";
import { getInputValue, html, isReadOnly } from "./view.ts";
import { formatCount, formatTimeForInput, pluralize } from "./format.ts";

/** The delay between the last edit of the form and running the query. */
const DEBOUNCE_MS = 350;

interface Form {
  readonly from: StartPosition["kind"];
  readonly offset: string;
  readonly time: string;
  /** The text to search for in keys, values and headers. */
  readonly search: string;
  /** The source of the JavaScript filter. */
  readonly code: string;
}

/** Renders the search form and the matching records of a log or a topic. */
export function Records(source: RecordSource) {
  const [form, setForm] = useState<Form>(() => ({
    from: "newest",
    offset: "0",
    time: formatTimeForInput(getNowMs() - HOUR_MS),
    search: "",
    code: "",
  }));
  const [format, setFormat] = useState<ValueFormat>("auto");
  const [query, setQuery] = useState<Query>(() => toQuery(form).query);
  const filterError = useMemo(() => toQuery(form).filterError, [form.code]);
  // The input is empty while its date is incomplete or does not exist.
  const isTimeInvalid = form.from === "time" && form.time === "";
  const submittedForm = useRef(form);
  useEffect(() => {
    const next = toQuery(form);
    if (
      form === submittedForm.current || next.filterError !== "" || isTimeInvalid
    ) {
      return;
    }
    const timer = setTimeout(() => {
      submittedForm.current = form;
      setQuery(next.query);
    }, DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [form]);
  const createChangeHandler = (field: keyof Form) => (event: Event) =>
    setForm({ ...form, [field]: getInputValue(event) });
  return html`
    <div class="bar tools" role="search" aria-label="Records">
      <label>From <select value=${form.from} onChange=${createChangeHandler(
        "from",
      )}>
        <option value="newest">the newest, live</option>
        <option value="beginning">the beginning</option>
        <option value="offset">an offset</option>
        <option value="time">a time</option>
      </select></label>
      ${form.from === "offset" && html`
        <input type="number" min="0"
          aria-label="Offset" value=${form
            .offset} onInput=${createChangeHandler(
              "offset",
            )} />
      `}
      ${form.from === "time" && html`
        <input type="datetime-local" step="1"
          aria-label="Time" value=${form.time} onInput=${createChangeHandler(
            "time",
          )} />
      `}
      <input class="grow" type="search" aria-label="Search text" data-find
        placeholder="Search text…" value=${form.search}
        onInput=${createChangeHandler("search")} />
      <input class="grow code" aria-label="JavaScript filter"
        placeholder="json.level === 'error'" spellcheck="false"
        title=${`Variables: ${FILTER_VARIABLES}`}
        aria-invalid=${filterError !== ""} value=${form.code}
        onInput=${createChangeHandler("code")} />
      <label>As <select value=${format} onChange=${(event: Event) =>
        setFormat(getInputValue(event) as ValueFormat)}>
        <option value="auto">JSON or text</option>
        <option value="json">JSON</option>
        <option value="text">text</option>
        <option value="hex">bytes</option>
      </select></label>
    </div>
    ${filterError !== "" &&
      html`<p class="bad" role="alert">Invalid JavaScript
      filter: ${filterError}. Available variables: ${FILTER_VARIABLES}.</p>`}
    ${isTimeInvalid &&
      html`<p class="bad" role="alert">Enter a valid date and time.</p>`}
    <${Results} source=${source} query=${query} format=${format} />
  `;
}

interface ResultsProps {
  readonly source: RecordSource;
  readonly query: Query;
  readonly format: ValueFormat;
}

/**
 * Renders the results. Opening a record pauses live updates, so that the list
 * does not move.
 */
function Results({ source, query, format }: ResultsProps) {
  const progress = useRecords(source, query);
  const [pausedProgress, setPausedProgress] = useState<ReadProgress>();
  useEffect(() => setPausedProgress(undefined), [query]);
  const { rows, state } = pausedProgress ?? progress;
  const [isExporting, setExporting] = useState(false);
  const [rowToResend, setRowToResend] = useState<Row>();
  const latestProgress = useRef(progress);
  latestProgress.current = progress;
  const pause = () =>
    setPausedProgress((pausedProgress) => {
      const current = latestProgress.current;
      return pausedProgress ??
        (current.state.kind === "live" ? current : undefined);
    });
  return html`
    <div class="state">
      <p class="quiet" role="status">${pausedProgress === undefined
        ? describeProgress(progress, query.filter)
        : "Paused"}</p>
      ${pausedProgress !== undefined &&
        html`<button onClick=${() => setPausedProgress(undefined)}>
        Resume${
          formatNewerCount(progress.scannedCount - pausedProgress.scannedCount)
        }</button>`}
      <button disabled=${rows.length === 0} onClick=${() =>
        setExporting(true)}>Export…</button>
    </div>
    ${progress.filterFailure !== undefined &&
      html`<p class="bad" role="alert">${progress.filterFailure}</p>`}
    ${rows.length === 0 && state.kind !== "reading"
      ? html`<div class="card empty">${
        renderEmptyState(progress, source)
      }</div>`
      : html`
        <${RecordList} rows=${rows} format=${format} onToggle=${pause}
          onResend=${isReadOnly() ? undefined : setRowToResend} />
      `}
    ${state.kind === "full" &&
      html`<p class="after"><button onClick=${state.loadMore}>
      Show more</button></p>`}
    ${isExporting && html`
      <${ExportDialog} source=${source} query=${query} rows=${rows}
        onClose=${() => setExporting(false)} />
    `}
    ${rowToResend &&
      html`<${ResendDialog} source=${source} row=${rowToResend} onClose=${() =>
        setRowToResend(undefined)} />`}
  `;
}

function formatNewerCount(count: number): string {
  return count === 0 ? "" : `: ${formatCount(count)} newer`;
}

function describeProgress(
  { rows, scannedCount, state }: ReadProgress,
  filter: unknown,
): string {
  const counts = filter === undefined
    ? pluralize(scannedCount, "record")
    : `${formatCount(rows.length)} of ${
      pluralize(scannedCount, "record")
    } match`;
  switch (state.kind) {
    case "reading":
      return scannedCount === 0 ? "Reading…" : `Reading: ${counts}`;
    case "live":
      return `Live, newest first; ${counts}`;
    case "reconnecting":
      return "Connection lost. Reconnecting…";
    case "full":
      return `The first ${pluralize(rows.length, "record")}, oldest first`;
    case "end":
      return `${counts}, oldest first, up to the end`;
    case "withheld":
      return `${counts}, oldest first, up to an open transaction`;
    case "failed":
      return state.message;
  }
}

function renderEmptyState(
  { scannedCount, filterFailure, state }: ReadProgress,
  { name, title = name }: RecordSource,
) {
  if (state.kind === "failed") {
    return html`<p class="bad">${state.message}</p>`;
  }
  if (filterFailure !== undefined) {
    return html`<p>The filter failed, so matching records may be missing.</p>`;
  }
  // Only a partition has a title that differs from its name.
  const topic = title === name ? name : "NAME";
  return scannedCount > 0
    ? html`
      <p>No record matches.</p>
      <p class="quiet">Searched ${pluralize(
        scannedCount,
        "record",
      )}. Start
        earlier, or use a broader filter.</p>
    `
    : html`
      <p>There is nothing here yet.</p>
      <p class="quiet">Append something with${" "}
            “New record”, or with <code>echo hello | proglog produce --topic ${topic}</code>
            </p>
    `;
}

function toQuery(form: Form): { query: Query; filterError: string } {
  const { search, code } = form;
  const start = toStartPosition(form);
  if (search === "" && code.trim() === "") {
    return { query: { start, filter: undefined }, filterError: "" };
  }
  try {
    const filter: Filter = createFilter({ search, code });
    return { query: { start, filter }, filterError: "" };
  } catch (error) {
    const filterError = error instanceof Error ? error.message : String(error);
    return { query: { start, filter: undefined }, filterError };
  }
}

function toStartPosition({ from, offset, time }: Form): StartPosition {
  switch (from) {
    case "offset":
      return { kind: "offset", offset: Number(offset) || 0 };
    case "time":
      return { kind: "time", timeMs: new Date(time).getTime() || 0 };
    default:
      return { kind: from };
  }
}
