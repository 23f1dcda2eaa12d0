/** How much a log keeps, as fields of a form. */
import { useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import type { LogInfo } from "./messages.ts";
import { html, valueOf } from "./view.ts";

const SIZES = { "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12 };
const AGES = { s: 1e3, m: 6e4, h: 3.6e6, d: 8.64e7 };

/** What the fields of a form say. */
export interface RetentionText {
  readonly size: string;
  readonly age: string;
}

export const NO_LIMITS: RetentionText = { size: "", age: "" };

/** What `Logs.Alter` takes; undefined where a field cannot be read. */
export function retentionOf({ size, age }: RetentionText) {
  const sizeBytes = numberIn(size, SIZES);
  const ageMs = numberIn(age, AGES);
  if (sizeBytes === "unknown" || ageMs === "unknown") return undefined;
  return {
    settings: {
      ...(sizeBytes !== undefined && { retentionBytes: sizeBytes }),
      ...(ageMs !== undefined && { retentionMs: ageMs }),
    },
    defaultBytes: sizeBytes === undefined,
    defaultMs: ageMs === undefined,
  };
}

interface FieldsProps {
  readonly text: RetentionText;
  readonly onChange: (text: RetentionText) => void;
}

export function RetentionFields({ text, onChange }: FieldsProps) {
  const field = (name: keyof RetentionText, units: Units) =>
    html`
      <input value=${text[name]} size="8" placeholder="default"
        aria-invalid=${numberIn(text[name], units) === "unknown"}
        onInput=${(event: Event) =>
          onChange({ ...text, [name]: valueOf(event) })} />
    `;
  return html`
    <p class="bar">
      <label>At most ${field("size", SIZES)}</label>
      <label>no older than ${field("age", AGES)}</label>
    </p>
    ${retentionOf(text) === undefined &&
      html`<p class="bad">Write it as 10GB, and as 7d, 12h or 30m</p>`}
  `;
}

interface Props {
  readonly log: LogInfo;
  readonly onClose: () => void;
}

export function RetentionDialog({ log, onClose }: Props) {
  const { retentionBytes, retentionMs } = log.settings ?? {};
  const [text, setText] = useState({
    size: textOf(retentionBytes, SIZES, "B"),
    age: textOf(retentionMs, AGES, ""),
  });
  const retention = retentionOf(text);
  const request = retention && { name: log.name, ...retention };
  return html`
    <${ChangeDialog} title="What ${log.name} keeps" act="Change"
      about="Older records go. Write 10GB, or 7d; none is no limit, empty is the agents' default."
      method="proglog.v1.Logs/Alter" request=${request} onClose=${onClose}>
      <${RetentionFields} text=${text} onChange=${setText} />
      </${ChangeDialog}>
  `;
}

type Units = Readonly<Record<string, number>>;

/** Undefined for an empty one; 0 is no limit, as in the call. */
function numberIn(text: string, units: Units): number | undefined | "unknown" {
  if (text.trim() === "") return undefined;
  if (text.trim() === "none") return 0;
  const [, digits, unit = ""] = /^(\d+(?:\.\d+)?) ?([a-z]?)$/i
    .exec(text.trim().replace(/b$/i, "")) ?? [];
  if (Number(digits) === 0) return 0;
  const name = unit in units ? unit : unit.toUpperCase();
  const factor = units[name in units ? name : unit.toLowerCase()];
  return digits === undefined || factor === undefined
    ? "unknown"
    : Math.round(Number(digits) * factor);
}

function textOf(value: string | undefined, units: Units, end: string): string {
  if (value === undefined) return "";
  if (value === "0") return "none";
  const [unit, factor] = Object.entries(units)
    .findLast(([, factor]) => Number(value) % factor === 0) ?? ["", 1];
  return `${Number(value) / factor}${unit}${end}`;
}
