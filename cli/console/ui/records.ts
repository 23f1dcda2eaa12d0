/**
 * The record browser of a log or a topic: the start position, the filters and the
 * results.
 */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { getNowMs } from "./clock.ts";
import { ExportDialog } from "./export_dialog.ts";
import { errorMessage, formatCount, pluralize } from "./format.ts";
import { Readable } from "./guard.ts";
import { splitFragment } from "./links.ts";
import { NEEDS } from "./needs.ts";
import {
  formatRecordForm,
  parseRecordForm,
  type RecordForm,
  toStartPosition,
} from "./record_form.ts";
import { type Query, type ReadProgress, useRecords } from "./record_reader.ts";
import { RecordList } from "./record_list.ts";
import type { RecordSource } from "./record_source.ts";
import { ResendDialog } from "./resend_dialog.ts";
import { createFilter, type Filter, FILTER_VARIABLES } from "./row_filter.ts";
import type { Row, ValueFormat } from "./rows.ts";
import { hasRegistry } from "./schema_api.ts";
import { getInputValue, html, renderRegistryHint } from "./view.ts";

/** The delay between the last edit of the form and running the query. */
const DEBOUNCE_MS = 350;

/** Renders the search form and the matching records of a log or a topic. */
export function Records(source: RecordSource) {
  const needs = NEEDS.read({ log: source.name, topic: source.topic });
  return html`
    <${Readable} needs=${needs} noun="the records">
      <${RecordBrowser} ...${source} />
      </${Readable}>
  `;
}

function RecordBrowser(source: RecordSource) {
  const { form, setForm, submitted, submit } = useRecordForm();
  const [format, setFormat] = useState<ValueFormat>("auto");
  const filterError = useMemo(() => findFilterError(form.code), [form.code]);
  // The input is empty while its date is incomplete or does not exist.
  const isTimeInvalid = form.from === "time" && form.time === "";
  const isValid = filterError === "" && !isTimeInvalid;
  useEffect(() => {
    if (form === submitted || !isValid) return;
    const timer = setTimeout(() => submit(form), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [form, submitted]);
  const filter = useMemo(() => toFilter(submitted), [submitted]);
  // Bytes need no registry unless they are searched, so they stay readable in an outage.
  const decodes = hasRegistry() && (format !== "hex" || filter !== undefined);
  const query = useMemo(
    (): Query => ({ start: toStartPosition(submitted), filter, decodes }),
    [submitted, decodes],
  );
  const createChangeHandler = (field: keyof RecordForm) => (event: Event) =>
    setForm({ ...form, [field]: getInputValue(event) });
  const decideOnLink = (code: string) => {
    const next = { ...form, code, linkedCode: "" };
    if (findFilterError(code) === "") submit(next);
    else setForm(next);
  };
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
        disabled=${form.linkedCode !== ""}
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
    ${form.linkedCode !== "" && renderConsent(form.linkedCode, decideOnLink)}
    ${submitted.linkedCode === "" && html`
      <${Results} source=${source} query=${query} format=${format}
        onSearchAll=${() => submit({ ...submitted, from: "beginning" })}
        onRetry=${() => submit({ ...submitted })} />
    `}
  `;
}

/**
 * Returns the form as the user edits it, and as it was last submitted. The URL fragment
 * has the submitted form, and replaces both when it changes.
 */
function useRecordForm() {
  const readUrl = () =>
    parseRecordForm(splitFragment(location.hash).parameters, getNowMs());
  const [form, setForm] = useState(readUrl);
  const [submitted, setSubmitted] = useState(form);
  const setBoth = (form: RecordForm) => {
    setForm(form);
    setSubmitted(form);
  };
  useEffect(() => {
    const handleHashChange = () => setBoth(readUrl());
    addEventListener("hashchange", handleHashChange);
    return () => removeEventListener("hashchange", handleHashChange);
  }, []);
  const submit = (form: RecordForm) => {
    setBoth(form);
    const { page } = splitFragment(location.hash);
    const parameters = formatRecordForm(form);
    // This fires no "hashchange", so the user's own filter needs no consent.
    history.replaceState(null, "", parameters ? `${page}?${parameters}` : page);
  };
  return { form, setForm, submitted, submit };
}

/** Renders the filter of a link in full. `onDecide` receives the code that may run. */
function renderConsent(code: string, onDecide: (code: string) => void) {
  return html`
    <section class="notice consent" aria-label="Filter of the link">
      <p role="alert"><strong>This link has a JavaScript filter, which has not
        run.</strong> It would run with your rights, and could read, change or delete
        everything that you can. Run it only if you understand all of it.</p>
      <pre class="data">${code}</pre>
      <p class="bar">
        <button class="main" onClick=${() =>
          onDecide("")}>Discard the filter</button>
        <button onClick=${() => onDecide(code)}>Run the filter</button>
      </p>
    </section>
  `;
}

interface ResultsProps {
  readonly source: RecordSource;
  readonly query: Query;
  readonly format: ValueFormat;
  /** Repeats the search from the beginning. */
  readonly onSearchAll: () => void;
  /** Repeats a read that has failed. */
  readonly onRetry: () => void;
}

/**
 * Renders the results. Opening a record pauses live updates, so that the list
 * does not move.
 */
function Results(props: ResultsProps) {
  const { source, query, format } = props;
  const progress = useRecords(source, query);
  const [pausedProgress, setPausedProgress] = useState<ReadProgress>();
  useEffect(() => setPausedProgress(undefined), [query]);
  const { rows, state } = pausedProgress ?? progress;
  const [isExporting, setExporting] = useState(false);
  const [rowToResend, setRowToResend] = useState<Row>();
  const { name: log, topic } = source;
  const resend = useMemo(
    () => ({ needs: NEEDS.append({ log, topic }), onClick: setRowToResend }),
    [log, topic],
  );
  const latestProgress = useRef(progress);
  latestProgress.current = progress;
  const pause = () =>
    setPausedProgress((pausedProgress) => {
      const current = latestProgress.current;
      const isMoving = query.start.kind === "newest" &&
        ["reading", "live"].includes(current.state.kind);
      return pausedProgress ?? (isMoving ? current : undefined);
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
    ${renderNotices(progress, props)}
    ${rows.length > 0 || state.kind === "reading"
      ? html`
        <${RecordList} rows=${rows} format=${format} onToggle=${pause}
          resend=${resend} />
      `
      : state.kind !== "failed" && state.kind !== "reconnecting" &&
        html`<div class="card empty">${
          renderEmptyState(progress, props)
        }</div>`}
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

/** Renders the reasons why the results may lack records that the user looks for. */
function renderNotices(
  { state, schemas, filterFailure, deletedCount = 0 }: ReadProgress,
  { source, query: { start, filter }, onSearchAll, onRetry }: ResultsProps,
) {
  const { hasFramedValues, undecodableCount } = schemas;
  const whole = (source.topic ?? source.name) === source.name
    ? "topic"
    : "partition";
  const undecodable = `The search saw only the bytes of ${
    pluralize(undecodableCount, "record")
  } that did not decode.`;
  return [
    state.kind === "failed" && html`
      <div class="notice bad bar">
        <p class="grow" role="alert">${state.message}</p>
        <button onClick=${onRetry}>Try again</button>
      </div>
    `,
    filterFailure !== undefined &&
    html`<p class="bad" role="alert">${filterFailure}</p>`,
    filter !== undefined && start.kind === "newest" && html`
      <div class="notice info bar">
        <p class="grow">This search covers only recent records.</p>
        <button onClick=${onSearchAll}>Search the whole ${whole}</button>
      </div>
    `,
    filter !== undefined && undecodableCount > 0 &&
    html`<p class="notice">${undecodable}</p>`,
    deletedCount > 0 &&
    html`
      <p
        class="notice">A trim or retention deleted up to ${pluralize(
          deletedCount,
          "record",
        )} before this read reached them.</p>
    `,
    hasFramedValues && !hasRegistry() && renderRegistryHint(),
  ];
}

function formatNewerCount(count: number): string {
  return count === 0 ? "" : `: ${formatCount(count)} newer`;
}

function describeProgress(
  { rows, scannedCount, matchCount, state }: ReadProgress,
  filter: unknown,
): string {
  const counts = filter === undefined
    ? pluralize(scannedCount, "record")
    : `${formatCount(matchCount)} of ${
      pluralize(scannedCount, "record")
    } match`;
  switch (state.kind) {
    case "reading":
      return scannedCount === 0 ? "Reading…" : `Reading: ${counts}`;
    case "live":
      return `Live, newest first; ${counts}${
        matchCount > rows.length
          ? `, of which the last ${rows.length} are listed`
          : ""
      }`;
    case "reconnecting":
      return "Connection lost. Reconnecting…";
    case "full":
      return `The first ${
        pluralize(
          rows.length,
          filter === undefined ? "record" : "matching record",
        )
      }, oldest first`;
    case "end":
      return `${counts}, oldest first, up to the end`;
    case "withheld":
      return `${counts}, oldest first, up to an open transaction`;
    case "failed":
      return "The read has stopped";
  }
}

function renderEmptyState(
  { scannedCount, filterFailure }: ReadProgress,
  { source: { name, topic = name }, query: { start } }: ResultsProps,
) {
  if (filterFailure !== undefined) {
    return html`<p>The filter failed, so matching records may be missing.</p>`;
  }
  if (scannedCount === 0 && ["offset", "time"].includes(start.kind)) {
    return html`<p>There is no record at or after this ${start.kind}.</p>`;
  }
  const advice = start.kind === "beginning"
    ? ""
    : " Any earlier ones were not searched.";
  const searched = `Searched ${pluralize(scannedCount, "record")}.${advice}`;
  return scannedCount > 0
    ? html`
      <p>No ${start.kind === "newest" && "recent "}record matches.</p>
      <p class="quiet">${searched}</p>
    `
    : html`
      <p>There is nothing here yet.</p>
      <p class="quiet">Append something with${" "}
            “New record”, or with <code>echo hello | proglog produce --topic ${topic}</code>
            </p>
    `;
}

/** Compiles the filter of a form, whose code must be valid. */
function toFilter({ search, code }: RecordForm): Filter | undefined {
  if (search === "" && code.trim() === "") return undefined;
  return createFilter({ search, code });
}

/** Returns the syntax error of a filter's code, or an empty string. */
function findFilterError(code: string): string {
  try {
    createFilter({ search: "", code });
    return "";
  } catch (error) {
    return errorMessage(error);
  }
}
