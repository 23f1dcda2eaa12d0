/**
 * The record browser of a log: the start position, the filters and the results.
 */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type Place, type Query, type Reading, useReading } from "./reading.ts";
import { RecordList } from "./record_list.ts";
import { type Filter, makeFilter, type Shape } from "./rows.ts";
import { html, valueOf } from "./view.ts";
import { count, counted, momentForInput } from "./words.ts";

/** The debounce delay between the last input and the query. */
const PAUSE_MS = 350;
const HOUR_MS = 3_600_000;

interface Form {
  readonly from: Place["kind"];
  readonly offset: string;
  readonly time: string;
  readonly words: string;
  readonly code: string;
}

/** Renders the search form and the matching records of a log. */
export function Records({ log }: { readonly log: string }) {
  const [form, setForm] = useState<Form>(() => ({
    from: "newest",
    offset: "0",
    time: momentForInput(Date.now() - HOUR_MS),
    words: "",
    code: "",
  }));
  const [shape, setShape] = useState<Shape>("auto");
  const [query, setQuery] = useState<Query>(() => queryOf(form).query);
  const problem = useMemo(() => queryOf(form).problem, [form.code]);
  // The input is empty while its date is incomplete or does not exist.
  const isTimeInvalid = form.from === "time" && form.time === "";
  const asked = useRef(form);
  useEffect(() => {
    const next = queryOf(form);
    if (form === asked.current || next.problem !== "" || isTimeInvalid) return;
    const timer = setTimeout(() => {
      asked.current = form;
      setQuery(next.query);
    }, PAUSE_MS);
    return () => clearTimeout(timer);
  }, [form]);
  const change = (field: keyof Form) => (event: Event) =>
    setForm({ ...form, [field]: valueOf(event) });
  return html`
    <div class="bar tools" role="search" aria-label="Records">
      <label>From <select value=${form.from} onChange=${change("from")}>
        <option value="newest">the newest, live</option>
        <option value="beginning">the beginning</option>
        <option value="offset">an offset</option>
        <option value="time">a time</option>
      </select></label>
      ${form.from === "offset" && html`
        <input type="number" min="0"
          aria-label="Offset" value=${form.offset} onInput=${change(
            "offset",
          )} />
      `}
      ${form.from === "time" && html`
        <input type="datetime-local" step="1"
          aria-label="Time" value=${form.time} onInput=${change("time")} />
      `}
      <input class="grow" type="search" aria-label="Search text" data-find
        placeholder="Search text…" value=${form.words}
        onInput=${change("words")} />
      <input class="grow code" aria-label="JavaScript filter"
        placeholder="json.level === 'error'" spellcheck="false"
        aria-invalid=${problem !== ""} value=${form.code}
        onInput=${change("code")} />
      <label>As <select value=${shape} onChange=${(event: Event) =>
        setShape(valueOf(event) as Shape)}>
        <option value="auto">JSON or text</option>
        <option value="json">JSON</option>
        <option value="text">text</option>
        <option value="hex">bytes</option>
      </select></label>
    </div>
    ${problem !== "" &&
      html`<p class="bad" role="alert">Invalid JavaScript
      filter: ${problem}. Available variables: json, text, key and record.</p>`}
    ${isTimeInvalid &&
      html`<p class="bad" role="alert">Enter a valid date and time.</p>`}
    <${Found} log=${log} query=${query} shape=${shape} />
  `;
}

interface FoundProps {
  readonly log: string;
  readonly query: Query;
  readonly shape: Shape;
}

/**
 * Renders the results. Opening a record pauses live updates, so that the list
 * does not move.
 */
function Found({ log, query, shape }: FoundProps) {
  const reading = useReading(log, query);
  const [held, setHeld] = useState<Reading>();
  useEffect(() => setHeld(undefined), [log, query]);
  const { rows, state } = held ?? reading;
  const latest = useRef(reading);
  latest.current = reading;
  const hold = () =>
    setHeld((held) => {
      const now = latest.current;
      return held ?? (now.state.kind === "live" ? now : undefined);
    });
  return html`
    <div class="state">
      <p class="quiet" role="status">${held === undefined
        ? inWords(reading, query.filter)
        : "Paused"}</p>
      ${held !== undefined && html`<button onClick=${() => setHeld(undefined)}>
        Resume${newer(reading.seen - held.seen)}</button>`}
    </div>
    ${rows.length === 0 && state.kind !== "reading"
      ? html`<div class="card empty">${emptyInWords(reading, log)}</div>`
      : html`<${RecordList} rows=${rows} shape=${shape} onOpen=${hold} />`}
    ${state.kind === "full" &&
      html`<p class="after"><button onClick=${state.more}>
      Show more</button></p>`}
  `;
}

function newer(records: number): string {
  return records === 0 ? "" : `: ${count(records)} newer`;
}

function inWords({ rows, seen, state }: Reading, filter: unknown): string {
  const looked = filter === undefined
    ? counted(seen, "record")
    : `${count(rows.length)} of ${counted(seen, "record")} match`;
  switch (state.kind) {
    case "reading":
      return seen === 0 ? "Reading…" : `Reading: ${looked}`;
    case "live":
      return `Live, newest first; ${looked}`;
    case "again":
      return "Connection lost. Reconnecting…";
    case "full":
      return `The first ${counted(rows.length, "record")}, oldest first`;
    case "end":
      return `${looked}, oldest first, up to the end`;
    case "failed":
      return state.message;
  }
}

function emptyInWords({ seen, state }: Reading, log: string) {
  if (state.kind === "failed") {
    return html`<p class="bad">${state.message}</p>`;
  }
  return seen > 0
    ? html`
      <p>No record matches.</p>
      <p class="quiet">The page has read ${counted(seen, "record")}: begin
        earlier, or use a wider filter.</p>
    `
    : html`
      <p>There is nothing here yet.</p>
      <p class="quiet">Append something with
            “New record”, or with <code>echo hello | proglog produce --log ${log}</code>
            </p>
    `;
}

function queryOf(form: Form): { query: Query; problem: string } {
  const { words, code } = form;
  const place = placeOf(form);
  if (words === "" && code.trim() === "") {
    return { query: { place, filter: undefined }, problem: "" };
  }
  try {
    const filter: Filter = makeFilter({ words, code });
    return { query: { place, filter }, problem: "" };
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error);
    return { query: { place, filter: undefined }, problem };
  }
}

function placeOf({ from, offset, time }: Form): Place {
  switch (from) {
    case "offset":
      return { kind: "offset", offset: Number(offset) || 0 };
    case "time":
      return { kind: "time", timeMs: new Date(time).getTime() || 0 };
    default:
      return { kind: from };
  }
}
