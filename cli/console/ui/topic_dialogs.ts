/**
 * The dialogs that create, grow, configure and delete a topic, and the conversion
 * between their forms and a topic's configuration, which has Kafka's keys.
 */
import { useState } from "preact/hooks";
import { findIgnoredConfigs } from "../../../core/cluster/logs/ignored_configs.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { pluralize } from "./format.ts";
import { renderDenial, useVerdict } from "./guard.ts";
import type { Topic } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import {
  formatRetentionText,
  parseRetention,
  RetentionFields,
  type RetentionText,
} from "./retention.ts";
import { getInputValue, html } from "./view.ts";

interface CreateProps {
  /** The initial name, taken from the search field. */
  readonly name: string;
  readonly onClose: () => void;
}

/** Renders a form that creates a topic and then opens its page. */
export function CreateTopicDialog({ name: initialName, onClose }: CreateProps) {
  const [name, setName] = useState(initialName);
  const [count, setCount] = useState("1");
  const [form, setForm] = useState(() => toConfigForm({}));
  const configs = parseConfigForm(form);
  const partitionCount = parseCount(count);
  const verdict = useVerdict(
    name === "" ? [] : NEEDS.createTopic({ log: name }),
  );
  const isComplete = name !== "" && verdict.kind === "allowed" &&
    partitionCount !== undefined &&
    configs !== undefined;
  const renderResult = ({ name, partitionCount }: Topic) =>
    html`<p>Creates ${name} with ${
      pluralize(partitionCount, "partition")
    }.</p>`;
  return html`
    <${ChangeDialog} title="New topic" confirmLabel="Create" isHarmless
      description="A name has letters, digits and ._-. Partitions can be added later, but not removed."
      method="proglog.v1.Topics/Create" renderResult=${renderResult}
      request=${isComplete ? { name, partitionCount, configs } : undefined}
      onClose=${onClose} onDone=${() => location.hash = `#topics/${name}`}>
      <label class="field">Name
        <input autofocus spellcheck="false" value=${name}
          onInput=${(event: Event) => setName(getInputValue(event))} /></label>
      ${verdict.kind === "denied" &&
        renderDenial("You cannot create this topic.", verdict.note)}
      ${renderCountField(count, setCount)}
      <${ConfigFields} form=${form} onChange=${setForm} />
      </${ChangeDialog}>
  `;
}

/** The properties of a dialog that changes a topic. */
export interface TopicDialogProps {
  readonly topic: Topic;
  readonly onClose: () => void;
}

/** Renders the dialog that adds partitions. */
export function GrowTopicDialog({ topic, onClose }: TopicDialogProps) {
  const { name } = topic;
  const [count, setCount] = useState(`${topic.partitionCount + 1}`);
  const partitionCount = parseCount(count);
  const renderResult = (grown: Topic) => {
    const added = grown.partitionCount - topic.partitionCount;
    return html`
      <p>Adds <strong>${pluralize(added, "partition")}</strong>.</p>
      <p class="warn">Existing records do not move. New records of a key may go to
        another partition, so consumers may read them before older ones.</p>
    `;
  };
  return html`
    <${ChangeDialog} title="Add partitions to ${name}" confirmLabel="Add"
      description="Enter the new total. Partitions cannot be removed."
      method="proglog.v1.Topics/Grow" renderResult=${renderResult}
      checkResult=${checkGrowth}
      request=${partitionCount && { name, partitionCount }} onClose=${onClose}>
      ${renderCountField(count, setCount)}
      </${ChangeDialog}>
  `;
}

/** Throws the warnings of a growth, so that its dialog stays open and shows them. */
function checkGrowth({ warnings = [] }: Partial<Topic>): void {
  if (warnings.length === 0) return;
  throw new Error(`The partitions were added, but ${warnings.join("; ")}`);
}

/** Renders the dialog that edits the configuration, with a preview of what is deleted. */
export function ConfigureTopicDialog({ topic, onClose }: TopicDialogProps) {
  const { name } = topic;
  const [initial] = useState(() => toConfigForm(topic.configs));
  const [edited, setEdited] = useState(initial);
  const changes = diffConfigForms({ initial, edited }) ?? [];
  const request = { name, changes, includePlan: true };
  return html`
    <${ChangeDialog} title="Settings of ${name}" confirmLabel="Change"
      description="Changes apply to all partitions, and the size limit to each one separately. Enter none for no limit, or leave a field empty for the cluster's default."
      method="proglog.v1.Topics/Configure"
      request=${changes.length > 0 ? request : undefined} onClose=${onClose}>
      <${ConfigFields} form=${edited} onChange=${setEdited} />
      </${ChangeDialog}>
  `;
}

/** Renders the dialog that deletes all partitions of a topic. */
export function DeleteTopicDialog({ topic, onClose }: TopicDialogProps) {
  const { name } = topic;
  return html`
    <${ChangeDialog} title="Delete topic ${name}" confirmLabel="Delete"
      description="Permanently deletes all partitions with their records and settings, and the positions of their readers."
      method="proglog.v1.Logs/Delete"
      request=${{ name, wholeTopic: true }}
      onClose=${onClose} onDone=${() => location.hash = "#topics"} />
  `;
}

function parseCount(text: string): number | undefined {
  return /^[1-9]\d{0,8}$/.test(text) ? Number(text) : undefined;
}

function renderCountField(text: string, onChange: (text: string) => void) {
  return html`
    <p class="bar"><label>Partitions <input type="number" min="1" value=${text}
      aria-invalid=${parseCount(text) === undefined}
      onInput=${(event: Event) => onChange(getInputValue(event))} /></label></p>
  `;
}

interface FieldsProps {
  readonly form: ConfigForm;
  readonly onChange: (form: ConfigForm) => void;
}

function ConfigFields({ form, onChange }: FieldsProps) {
  const createHandler = (field: "policy" | "other") => (event: Event) =>
    onChange({ ...form, [field]: getInputValue(event) });
  const setRetention = (retention: RetentionText) =>
    onChange({ ...form, retention });
  const other = parseConfigLines(form.other);
  const isOtherInvalid = other === undefined;
  const warnings = findIgnoredConfigs(
    Object.keys(other ?? {}),
    parseConfigForm(form) ?? {},
  );
  return html`
    <p class="bar"><label>Cleanup <select value=${form.policy}
      onChange=${createHandler("policy")}>
      <option value="delete">delete the oldest records</option>
      <option value="compact">keep the newest of each key</option>
      <option value="compact,delete">both</option>
      <option value="">keep all records</option>
    </select></label></p>
    ${form.policy.includes("delete") &&
      html`<${RetentionFields} text=${form.retention} onChange=${setRetention} />`}
    <label class="field">Other Kafka settings
      <textarea rows="2" spellcheck="false" value=${form.other}
        placeholder="min.compaction.lag.ms=60000" aria-invalid=${isOtherInvalid}
        onInput=${createHandler("other")} /></label>
    ${isOtherInvalid &&
      html`<p class="bad">Enter one KEY=VALUE on each line</p>`}
    ${warnings.map((warning) => html`<p class="warn">${warning}</p>`)}
  `;
}

const POLICY_KEY = "cleanup.policy";
const SIZE_KEY = "retention.bytes";
const AGE_KEY = "retention.ms";
/** The value from which the server treats a retention limit as no limit. */
const UNLIMITED_MIN = 1e15;

/** The configuration of a topic by Kafka's keys. */
type Configs = Readonly<Record<string, string>>;

/**
 * The configuration of a topic as the user typed it. The server validates the keys
 * and values.
 */
interface ConfigForm {
  /** "delete", "compact" or "compact,delete". */
  readonly policy: string;
  readonly retention: RetentionText;
  /** The keys that have no field of their own, as lines of KEY=VALUE. */
  readonly other: string;
}

/** An element of the `changes` of a Topics.Configure request. */
type ConfigChange =
  | { readonly key: string; readonly value: string }
  | { readonly key: string; readonly operation: "CONFIG_OPERATION_DELETE" };

/** Returns the form that shows a configuration. */
export function toConfigForm(configs: Configs): ConfigForm {
  const {
    [POLICY_KEY]: policy = "delete",
    [SIZE_KEY]: size,
    [AGE_KEY]: age,
    ...other
  } = configs;
  return {
    policy: policy.split(",").sort().join(","),
    retention: formatRetentionText({
      size: fromKafkaLimit(size),
      age: fromKafkaLimit(age),
    }),
    other: Object.entries(other).map((entry) => entry.join("=")).sort()
      .join("\n"),
  };
}

/** Converts a limit to its form in a log, where 0 and not -1 means no limit. */
function fromKafkaLimit(value: string | undefined): string | undefined {
  if (value === undefined) return undefined;
  const limit = Number(value);
  return limit < 0 || limit >= UNLIMITED_MIN ? "0" : `${Math.max(1, limit)}`;
}

/** Returns the configuration that a form describes, or undefined if a field is invalid. */
export function parseConfigForm(form: ConfigForm): Configs | undefined {
  const limits = parseRetention(form.retention)?.settings;
  const other = parseConfigLines(form.other);
  if (limits === undefined || other === undefined) return undefined;
  const { retentionBytes: size, retentionMs: age } = limits;
  return {
    ...form.policy !== "delete" && { [POLICY_KEY]: form.policy },
    ...size !== undefined && { [SIZE_KEY]: `${size || -1}` },
    ...age !== undefined && { [AGE_KEY]: `${age || -1}` },
    ...other,
  };
}

/** Parses lines of KEY=VALUE. Returns undefined if a line has another form. */
function parseConfigLines(text: string): Configs | undefined {
  const entries: [string, string][] = [];
  for (const line of text.split("\n").filter((line) => line.trim() !== "")) {
    const [, key, value] = /^\s*([^=\s]+)\s*=(.*)$/.exec(line) ?? [];
    if (key === undefined || value === undefined) return undefined;
    entries.push([key, value.trim()]);
  }
  return Object.fromEntries(entries);
}

/**
 * Returns the changes from one form to another, or undefined if the edited form is
 * invalid. Unedited keys are omitted, so that the request keeps concurrent changes
 * and the settings of individual partitions.
 */
export function diffConfigForms(
  { initial, edited }: Readonly<Record<"initial" | "edited", ConfigForm>>,
): ConfigChange[] | undefined {
  const before = parseConfigForm(initial);
  const after = parseConfigForm(edited);
  if (before === undefined || after === undefined) return undefined;
  return Object.keys({ ...before, ...after })
    .filter((key) => before[key] !== after[key])
    .map((key) => {
      const value = after[key];
      return value === undefined
        ? { key, operation: "CONFIG_OPERATION_DELETE" }
        : { key, value };
    });
}
