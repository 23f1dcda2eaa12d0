/** The search form of the record browser, and its place in the URL fragment. */
import { HOUR_MS } from "../../../core/timing/time.ts";
import { formatTimeForInput } from "./format.ts";
import type { StartPosition } from "./record_reader.ts";

const START_KINDS = ["newest", "beginning", "offset", "time"] as const;

/** The fields of the search form. */
export interface RecordForm {
  readonly from: StartPosition["kind"];
  readonly offset: string;
  /** The local time, or an empty string if it is invalid. */
  readonly time: string;
  /** The text to search for in keys, values and headers. */
  readonly search: string;
  /** The source of the JavaScript filter that the user has typed or accepted. */
  readonly code: string;
  /**
   * The source of a filter that came from a URL. Anyone can write a URL, so this text must
   * not be compiled until the user has agreed to move it to `code`.
   */
  readonly linkedCode: string;
}

/** Returns the form for the parameters of a URL fragment. Its `code` is always empty. */
export function parseRecordForm(parameters: string, nowMs: number): RecordForm {
  const fields = new URLSearchParams(parameters);
  const time = fields.get("time");
  const timeMs = time === null ? nowMs - HOUR_MS : Date.parse(time);
  const offset = fields.get("offset") ?? "";
  const isTimeValid = timeMs > 0 && timeMs < Date.UTC(10_000);
  return {
    from: START_KINDS.find((kind) => kind === fields.get("from")) ?? "newest",
    offset: /^\d+$/.test(offset) ? offset : "0",
    time: isTimeValid ? formatTimeForInput(timeMs) : "",
    search: fields.get("search") ?? "",
    code: "",
    linkedCode: fields.get("filter")?.trim() ?? "",
  };
}

/** Returns the parameters of a form. A time is in UTC, so that it is the same for everyone. */
export function formatRecordForm(form: RecordForm): string {
  const { from, offset, time, search, code, linkedCode } = form;
  const fields = {
    from: from === "newest" ? "" : from,
    offset: from === "offset" ? offset : "",
    time: from === "time" ? new Date(time).toJSON() ?? "" : "",
    search,
    filter: linkedCode || code.trim(),
  };
  const entries = Object.entries(fields).filter(([, value]) => value !== "");
  return new URLSearchParams(entries).toString();
}

/** Returns the position at which the read of a form starts. */
export function toStartPosition(
  { from, offset, time }: RecordForm,
): StartPosition {
  switch (from) {
    case "offset":
      return { kind: "offset", offset: Number(offset) || 0 };
    case "time":
      return { kind: "time", timeMs: new Date(time).getTime() || 0 };
    default:
      return { kind: from };
  }
}
