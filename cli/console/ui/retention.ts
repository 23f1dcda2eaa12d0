/** The form fields and the dialog for the retention limits of a log. */
import { useState } from "preact/hooks";
import { describePartition } from "../../../core/text/vocabulary.ts";
import {
  type Parsed,
  parseDurationMs,
  parseSizeBytes,
} from "../../text/units.ts";
import { ChangeDialog } from "./change_dialog.ts";
import type { LogInfo } from "./messages.ts";
import { toPartition } from "./partitions.ts";
import { getInputValue, html } from "./view.ts";

/** The units in which a size is shown, with their number of bytes. */
const SIZE_UNITS = { "": 1, k: 1e3, M: 1e6, G: 1e9, T: 1e12 };
/** The units in which an age is shown, with their number of milliseconds. */
const AGE_UNITS = { ms: 1, s: 1e3, m: 6e4, h: 3.6e6, d: 8.64e7 };

/** The retention limits as the user typed them. */
export interface RetentionText {
  readonly size: string;
  readonly age: string;
}

/**
 * Converts the form input to the retention fields of a Logs.Alter request, in
 * which `defaultBytes` and `defaultMs` reset a limit to its default. Returns
 * undefined if a field is invalid.
 */
export function parseRetention({ size, age }: RetentionText) {
  const sizeBytes = parseLimit(size, parseSizeBytes);
  const ageMs = parseLimit(age, parseDurationMs);
  if (sizeBytes === "invalid" || ageMs === "invalid") return undefined;
  return {
    settings: {
      ...(sizeBytes !== undefined && { retentionBytes: sizeBytes }),
      ...(ageMs !== undefined && { retentionMs: ageMs }),
    },
    defaultBytes: sizeBytes === undefined,
    defaultMs: ageMs === undefined,
  };
}

/**
 * Returns the text of the fields for limits in bytes and milliseconds, where "0"
 * means no limit and undefined means the default.
 */
export function formatRetentionText(
  { size, age }: Readonly<Record<keyof RetentionText, string | undefined>>,
): RetentionText {
  return {
    size: formatQuantity(size, SIZE_UNITS, "B"),
    age: formatQuantity(age, AGE_UNITS, ""),
  };
}

interface FieldsProps {
  readonly text: RetentionText;
  readonly onChange: (text: RetentionText) => void;
}

/** Renders the size and age inputs. */
export function RetentionFields({ text, onChange }: FieldsProps) {
  const renderInput = (name: keyof RetentionText, parse: Parser) => html`
    <input value=${text[name]} size="8" placeholder="default"
      aria-invalid=${parseLimit(text[name], parse) === "invalid"}
      onInput=${(event: Event) =>
        onChange({ ...text, [name]: getInputValue(event) })} />
  `;
  return html`
    <p class="bar">
      <label>Maximum size ${renderInput("size", parseSizeBytes)}</label>
      <label>Maximum age ${renderInput("age", parseDurationMs)}</label>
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
  const [text, setText] = useState(
    formatRetentionText({ size: retentionBytes, age: retentionMs }),
  );
  const retention = parseRetention(text);
  const request = retention && { name: log.name, ...retention };
  return html`
    <${ChangeDialog} title="Retention of ${describePartition(
      toPartition(log),
    )}" confirmLabel="Change"
      description="Records beyond a limit, such as 10GB or 7d, are deleted. Enter none for no limit, or leave a field empty for the cluster's default."
      method="proglog.v1.Logs/Alter" request=${request} onClose=${onClose}>
      <${RetentionFields} text=${text} onChange=${setText} />
      </${ChangeDialog}>
  `;
}

type Units = Readonly<Record<string, number>>;
type Parser = (text: string) => Parsed<number>;

/**
 * Parses a field. Returns undefined if it is empty, 0 for no limit, and "invalid"
 * if the text cannot be parsed.
 */
function parseLimit(
  input: string,
  parse: Parser,
): number | undefined | "invalid" {
  const text = input.trim();
  if (text === "") return undefined;
  if (text === "none") return 0;
  const parsed = parse(text);
  return parsed.ok ? parsed.value : "invalid";
}

function formatQuantity(
  value: string | undefined,
  units: Units,
  suffix: string,
): string {
  if (value === undefined) return "";
  if (value === "0") return "none";
  const [unit, factor] = Object.entries(units)
    .findLast(([, factor]) => Number(value) % factor === 0) ?? ["", 1];
  return `${Number(value) / factor}${unit}${suffix}`;
}
