/** The records of a log: where to begin, what to look for, and the list. */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { type Place, type Query, type Reading, useReading } from "./reading.ts";
import { RecordList } from "./record_list.ts";
import { type Filter, makeFilter, type Shape } from "./rows.ts";
import { html, valueOf } from "./view.ts";
import { count, counted, momentForInput } from "./words.ts";

/** A query starts when the user stops typing. */
const PAUSE_MS = 350;
const HOUR_MS = 3_600_000;

interface Form {
  readonly from: Place["kind"];
  readonly offset: string;
  readonly time: string;
  readonly words: string;
  readonly code: string;
}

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
      <input class="grow" type="search" aria-label="With the text" data-find
        placeholder="With the text…" value=${form.words}
        onInput=${change("words")} />
      <input class="grow code" aria-label="Where, in JavaScript"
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
      html`<p class="bad" role="alert">JavaScript cannot read the
      filter: ${problem}. It knows json, text, key and record.</p>`}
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

/** While a record is open, live ones wait: nothing moves under the reader. */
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
        : "Held while you read"}</p>
      ${held !== undefined && html`<button onClick=${() => setHeld(undefined)}>
        Go on live${newer(reading.seen - held.seen)}</button>`}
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
    : `${count(rows.length)} of ${counted(seen, "record")} fit`;
  switch (state.kind) {
    case "reading":
      return seen === 0 ? "Reading…" : `Reading: ${looked}`;
    case "live":
      return `Live, newest first; ${looked}`;
    case "again":
      return "The connection broke: trying again…";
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
