/** The dialog that previews and applies a change of access. */
import { useState } from "preact/hooks";
import {
  type AccessForm,
  type Entry,
  type EntryChange,
  type Field,
  formatEntry,
  type NewToken,
} from "./access_forms.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { errorMessage } from "./format.ts";
import { getInputValue, html } from "./view.ts";

/** The message ChangeAccessResponse as JSON, and the token that the change created. */
export interface AccessResult {
  readonly results: readonly {
    readonly outcome: string;
    readonly entry: Entry;
  }[];
  readonly unconfirmed: readonly string[];
  readonly issued: readonly Entry[];
  readonly notes: readonly string[];
  readonly token?: string | undefined;
}

interface Props {
  readonly form: AccessForm;
  readonly onDone: (result: AccessResult) => void;
  readonly onClose: () => void;
}

/** Renders a form of the Access page. */
export function AccessDialog({ form, onDone, onClose }: Props) {
  const { title, description, fields, removalLabel } = form;
  const [values, setValues] = useState(
    fields.map(({ choices }) => choices?.[0] ?? ""),
  );
  const [token] = useState(createToken);
  let changes: EntryChange[] | undefined;
  let problem = "";
  try {
    if (fields.every(({ isOptional }, index) => isOptional || values[index])) {
      changes = form.toChanges(values, token);
    }
  } catch (error) {
    problem = errorMessage(error);
  }
  const hasToken = changes?.some(({ entry }) => entry.secret === token.secret);
  const handleDone = (result: AccessResult) =>
    onDone({ ...result, token: hasToken ? token.secret : undefined });
  const inputs = fields.map((field, index) =>
    renderField(
      field,
      values[index]!,
      (value) => setValues((old) => old.with(index, value)),
    )
  );
  return html`
    <${ChangeDialog} title=${title} description=${description}
      confirmLabel=${removalLabel ?? "Apply"} isHarmless=${!removalLabel}
      method="proglog.v1.Access/Change" request=${changes && { changes }}
      renderResult=${renderPreview} onClose=${onClose} onDone=${handleDone}>
      ${inputs}
      ${problem && html`<p class="bad">${problem}</p>`}
      </${ChangeDialog}>
  `;
}

function createToken(): NewToken {
  const digits = Array.from(
    crypto.getRandomValues(new Uint8Array(32)),
    (byte) => byte.toString(16).padStart(2, "0"),
  );
  return { secret: `proglog_${digits.join("")}`, createdMs: Date.now() };
}

function renderField(
  { label, example, choices, isOptional, isSecret }: Field,
  value: string,
  onChange: (value: string) => void,
) {
  const handleInput = (event: Event) => onChange(getInputValue(event));
  const options = choices?.map((choice) => html`<option>${choice}</option>`);
  const input = options
    ? html`<select value=${value} onChange=${handleInput}>${options}</select>`
    : html`
      <input type=${isSecret
        ? "password"
        : "text"} value=${value} placeholder=${example}
        autocomplete=${isSecret
          ? "new-password"
          : "off"} spellcheck=${false} onInput=${handleInput} />
    `;
  return html`<label class="field">${label}${
    isOptional && " (optional)"
  }${input}</label>`;
}

function renderPreview({ results, notes }: AccessResult) {
  return [
    ...results.map(({ outcome, entry }) =>
      html`<p><code>${formatEntry(entry)}</code> will be ${outcome}.</p>`
    ),
    ...notes.map((note) => html`<p class="rule">${note}</p>`),
  ];
}
