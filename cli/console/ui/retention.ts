/** The form fields and the dialog for the retention limits of a log. */
import { useState } from "preact/hooks";
import { ChangeDialog } from "./change_dialog.ts";
import type { LogInfo } from "./messages.ts";
import { html, inputValue } from "./view.ts";

const SIZES = { "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12 };
const AGES = { s: 1e3, m: 6e4, h: 3.6e6, d: 8.64e7 };

/** The retention limits as the user typed them. */
export interface RetentionText {
  readonly size: string;
  readonly age: string;
}

/** Empty fields, which select the agents' defaults. */
export const NO_LIMITS: RetentionText = { size: "", age: "" };

/**
 * Converts the fields to those of a `Logs.Alter` request. Returns undefined if
 * a field is invalid.
 */
export function parseRetention({ size, age }: RetentionText) {
  const sizeBytes = parseQuantity(size, SIZES);
  const ageMs = parseQuantity(age, AGES);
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

/** Renders the size and age inputs. */
export function RetentionFields({ text, onChange }: FieldsProps) {
  const field = (name: keyof RetentionText, units: Units) =>
    html`
      <input value=${text[name]} size="8" placeholder="default"
        aria-invalid=${parseQuantity(text[name], units) === "unknown"}
        onInput=${(event: Event) =>
          onChange({ ...text, [name]: inputValue(event) })} />
    `;
  return html`
    <p class="bar">
      <label>Maximum size ${field("size", SIZES)}</label>
      <label>Maximum age ${field("age", AGES)}</label>
    </p>
    ${parseRetention(text) === undefined &&
      html`<p class="bad">Enter a size such as 10GB, and an age such as 7d, 12h or 30m</p>`}
  `;
}

interface Props {
  readonly log: LogInfo;
  readonly onClose: () => void;
}

/**
 * Renders the dialog that changes a log's retention, with a preview of what is
 * deleted.
 */
export function RetentionDialog({ log, onClose }: Props) {
  const { retentionBytes, retentionMs } = log.settings ?? {};
  const [text, setText] = useState({
    size: formatQuantity(retentionBytes, SIZES, "B"),
    age: formatQuantity(retentionMs, AGES, ""),
  });
  const retention = parseRetention(text);
  const request = retention && { name: log.name, ...retention };
  return html`
    <${ChangeDialog} title="Retention of ${log.name}" confirmLabel="Change"
      about="Records beyond a limit, such as 10GB or 7d, are deleted. Enter none for no limit, or leave a field empty for the agents' default."
      method="proglog.v1.Logs/Alter" request=${request} onClose=${onClose}>
      <${RetentionFields} text=${text} onChange=${setText} />
      </${ChangeDialog}>
  `;
}

type Units = Readonly<Record<string, number>>;

/**
 * Parses a number with a unit. Returns undefined for an empty field, 0 for no
 * limit, and "unknown" for invalid input.
 */
function parseQuantity(
  text: string,
  units: Units,
): number | undefined | "unknown" {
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

function formatQuantity(
  value: string | undefined,
  units: Units,
  end: string,
): string {
  if (value === undefined) return "";
  if (value === "0") return "none";
  const [unit, factor] = Object.entries(units)
    .findLast(([, factor]) => Number(value) % factor === 0) ?? ["", 1];
  return `${Number(value) / factor}${unit}${end}`;
}
