/** The Access page: the users, credentials, roles, grants and quotas that the cluster stores. */
import { useState } from "preact/hooks";
import {
  formatPermission,
  parsePermissions,
} from "../../../core/cluster/access/notation.ts";
import {
  GRANTS_ONLY,
  type ResourceSelector,
} from "../../../core/cluster/access/types.ts";
import { capitalize } from "../../../core/text/vocabulary.ts";
import {
  type AccessForm,
  type Entry,
  type EntryChange,
  type Field,
  formatEntry,
  FORMS,
  listActions,
  type NewToken,
  unwrap,
} from "./access_forms.ts";
import { call, CallError } from "./api.ts";
import { ChangeDialog } from "./change_dialog.ts";
import { getNowMs } from "./clock.ts";
import { errorMessage, formatCount, formatTime } from "./format.ts";
import { Controls, getUser, renderDenial, useVerdict } from "./guard.ts";
import { type Need, NEEDS } from "./needs.ts";
import { UnknownUserNote } from "./unknown_user_note.ts";
import { usePolling } from "./polling.ts";
import { type Column, renderHiddenHeading, renderTable } from "./table.ts";
import { getInputValue, html, isReadOnly, renderPollStatus } from "./view.ts";

const POLL_INTERVAL_MS = 5_000;
/** The number of entries after which a listing stops. */
const ENTRIES_MAX = 2_000;

interface Tab {
  readonly name: string;
  readonly kinds: readonly string[];
  readonly forms: readonly AccessForm[];
}

const TABS: readonly Tab[] = [
  { name: "users", kinds: ["user"], forms: [FORMS.user] },
  {
    name: "credentials",
    kinds: ["token", "password", "certificate"],
    forms: [FORMS.token, FORMS.password, FORMS.certificate],
  },
  {
    name: "roles",
    kinds: ["role", "membership"],
    forms: [FORMS.role, FORMS.membership],
  },
  {
    name: "grants",
    kinds: ["grant"],
    forms: [FORMS.grant, FORMS.denial, FORMS.setting],
  },
  { name: "quotas", kinds: ["quota"], forms: [FORMS.quota] },
];

/** Renders the Access page. `path` is the name of a tab. */
export function AccessView({ path }: { readonly path: string }) {
  const tab = TABS.find(({ name }) => name === path) ?? TABS[0]!;
  const [search, setSearch] = useState("");
  const [form, setForm] = useState<AccessForm>();
  const [result, setResult] = useState<AccessResult>();
  /** The tokens that were created on this page. A later change must not hide them. */
  const [tokens, setTokens] = useState<readonly AccessResult[]>([]);
  const handleDone = (result: AccessResult) => {
    setResult(result);
    if (result.token) setTokens([result, ...tokens]);
  };
  const verdict = useVerdict(
    tab.name === "quotas" ? NEEDS.viewQuotas() : NEEDS.viewAccess(),
  );
  const isDenied = verdict.kind === "denied";
  // Everyone may list their own entries.
  const filter = isDenied ? getUser()! : search.trim();
  const links = TABS.map(({ name }) =>
    html`<a href="#access/${name}" aria-current=${
      name === tab.name ? "page" : undefined
    }>${capitalize(name)}</a>`
  );
  const buttons = tab.forms.map((form) =>
    html`<button onClick=${() => setForm(form)}>${form.title}…</button>`
  );
  return html`
    <div class="head">
      <h2>Access</h2>
      <input type="search" placeholder="User or role:NAME" data-find
        aria-label="Filter by user or role" value=${search} disabled=${isDenied}
        onInput=${(event: Event) => setSearch(getInputValue(event))} />
    </div>
    <nav class="card tabs" aria-label="Kinds of entries">${links}</nav>
    <p class="bar">
      <${Controls} needs=${getChangeNeeds(tab)}>${buttons}</${Controls}>
    </p>
    ${tokens.map(renderToken)}
    ${result && renderNotices(result)}
    ${isDenied &&
      renderDenial("You cannot see the access of other users.", verdict.note)}
    ${verdict.kind !== "pending" && html`
      <${EntryTable} key="${tab.name} ${filter}" tab=${tab} search=${filter}
        lastResult=${result} onAction=${setForm} />
    `}
    <${ExplainForm} />
    ${form && html`
      <${AccessDialog} key=${form.title} form=${form} onDone=${handleDone}
        onClose=${() => setForm(undefined)} />
    `}
  `;
}

function getChangeNeeds({ name }: Tab): Need[] {
  return name === "quotas" ? NEEDS.changeQuotas() : NEEDS.changeAccess();
}

function renderToken({ token, results }: AccessResult) {
  const user = results.find(({ entry }) => entry.kind === "token")?.entry
    .subject;
  return html`
    <label
      class="field">Copy the new token of ${user} now. It cannot be shown again.
      <input class="code" readonly value=${token} /></label>
  `;
}

function renderNotices({ unconfirmed, issued, notes }: AccessResult) {
  const warnings = issued.map((entry) =>
    `${entry.createdBy} created and may still know the ${formatEntry(entry)}.`
  );
  warnings.push(...notes);
  if (unconfirmed.length > 0) {
    warnings.unshift(
      `The change is committed, but not confirmed by ${
        unconfirmed.join(", ")
      }.`,
    );
  }
  return warnings.map((text) =>
    html`<p class="notice warn" role="alert">${text}</p>`
  );
}

interface TableProps {
  readonly tab: Tab;
  readonly search: string;
  /** The result of the latest change. A new one reloads the table. */
  readonly lastResult: AccessResult | undefined;
  readonly onAction: (form: AccessForm) => void;
}

function EntryTable({ tab, search, lastResult, onAction }: TableProps) {
  const state = usePolling(() => loadEntries(tab, search), POLL_INTERVAL_MS, [
    lastResult,
  ]);
  if (state.data === undefined) return renderPollStatus(state);
  const { entries, nextPage } = state.data;
  const renderButtons = (entry: Entry) =>
    listActions(entry).map(([label, form]) => html`
      <button aria-label=${form.title}
        onClick=${() => onAction(form)}>${label}…</button>${" "}
    `);
  const renderActions = (entry: Entry) => html`
    <${Controls} needs=${getChangeNeeds(tab)} isQuiet>
      ${renderButtons(entry)}
    </${Controls}>
  `;
  const columns: Column<Entry>[] = [["Entry", "rule", formatEntry]];
  if (entries.some(formatState)) {
    columns.push(
      ["State", "", formatState],
      ["Creator", "wide", ({ createdBy }) => createdBy],
    );
  }
  if (!isReadOnly()) {
    columns.push([
      renderHiddenHeading("Actions"),
      "number rule",
      renderActions,
    ]);
  }
  const table = entries.length === 0
    ? html`
      <p
        class="card empty">No ${tab
          .name} found. The rules of the nodes' files are not listed.</p>
    `
    : renderTable({
      label: `List of ${tab.name}`,
      noun: "row",
      columns,
      items: entries,
      getKey: formatEntry,
    });
  return html`
    ${renderPollStatus(state)}
    ${nextPage && html`
      <p
        class="notice">Only the first ${formatCount(
          entries.length,
        )} entries are loaded. Enter a user or role to find others.</p>
    `}
    ${table}
  `;
}

interface Listing {
  readonly entries: readonly Entry[];
  readonly nextPage: string;
}

async function loadEntries({ kinds }: Tab, search: string): Promise<Listing> {
  const role = /^role:(.*)/.exec(search)?.[1];
  const filter = role === undefined ? { subject: search } : { role };
  const entries: Entry[] = [];
  let page = "";
  do {
    const response = await call<Listing & { isGrantsOnly: boolean }>(
      "proglog.v1.Access/List",
      {
        kinds,
        ...filter,
        page,
      },
    );
    if (response.isGrantsOnly && page === "" && kinds.includes("grant")) {
      entries.push(GRANTS_ONLY as Entry);
    }
    entries.push(...response.entries);
    page = response.nextPage;
  } while (page !== "" && entries.length < ENTRIES_MAX);
  return { entries, nextPage: page };
}

function formatState({ kind, state, isRevoked, untilMs }: Entry): string {
  if (isRevoked) return "revoked";
  if (kind === "password") return "valid";
  if (kind !== "token" && kind !== "certificate") return state;
  if (untilMs === undefined) return "valid";
  return Number(untilMs) <= getNowMs()
    ? "expired"
    : `until ${formatTime(Number(untilMs)).slice(0, 10)}`;
}

function ExplainForm() {
  const [lines, setLines] = useState<readonly string[]>([]);
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    setLines(
      await explain(new FormData(event.target as HTMLFormElement)).catch((
        error,
      ) => [errorMessage(error)]),
    );
  };
  return html`
    <h3>Explain a decision</h3>
    <form class="bar" onSubmit=${handleSubmit}>
      <label>User <input name="subject" placeholder="empty for everyone" /></label>
      <label>Permission <input name="permission" required placeholder="consume:orders" /></label>
      <button>Explain</button>
    </form>
    <div role="status">${lines.map((line) =>
      html`<p class="rule">${line}</p>`
    )}</div>
  `;
}

async function explain(form: FormData): Promise<string[]> {
  const subject = `${form.get("subject")}`.trim();
  const permissions = unwrap(
    parsePermissions(`${form.get("permission")}`.trim()),
  );
  if (subject === "") return await listHolders(permissions[0]!.resource);
  return await Promise.all(permissions.map(async (permission) => {
    const { isAllowed, reason } = await call<
      { isAllowed: boolean; reason: string }
    >("proglog.v1.Access/Explain", { subject, ...permission });
    return `${formatPermission(permission)} is ${
      isAllowed ? "allowed" : "denied"
    }: ${reason}`;
  }));
}

/** The message ExplainAccessResponse as JSON, for a request that lists holders. */
interface Holders {
  readonly holders: readonly {
    subject: string;
    actions: string[];
    isAllowed: boolean;
    reason: string;
  }[];
  readonly isTruncated: boolean;
}

async function listHolders(resource: ResourceSelector): Promise<string[]> {
  const { holders, isTruncated } = await call<Holders>(
    "proglog.v1.Access/Explain",
    { resource, listHolders: true },
  );
  const lines = holders.map(({ subject, actions, isAllowed, reason }) =>
    `${subject} ${isAllowed ? "has" : "lacks"} ${actions.join(", ")}: ${reason}`
  );
  const heading =
    "Everyone with any access to it. Enter a user to see a denial.";
  return [heading, ...lines, ...isTruncated ? ["The list is incomplete."] : []];
}

/** The message ChangeAccessResponse as JSON, and the token that the change created. */
interface AccessResult {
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

/**
 * Renders a form of the Access page in a dialog that previews and applies its
 * change.
 */
function AccessDialog({ form, onDone, onClose }: Props) {
  const { title, description, fields, removalLabel } = form;
  const [values, setValues] = useState(
    fields.map(({ choices }) => choices?.[0] ?? ""),
  );
  const [token] = useState(createToken);
  const [refusedKey, setRefusedKey] = useState<string>();
  const [forcedKey, setForcedKey] = useState<string>();
  let changes: EntryChange[] | undefined;
  let problem = "";
  const missing = fields.find(({ isOptional }, index) =>
    !isOptional && !values[index]
  );
  try {
    if (missing === undefined) changes = form.toChanges(values, token);
  } catch (error) {
    problem = errorMessage(error);
  }
  // Consent applies to one request, and ends when the user edits the form.
  const key = JSON.stringify(changes);
  const isForced = key !== undefined && forcedKey === key;
  const handlePreviewError = (error: unknown) => {
    const kind = error instanceof CallError && error.info.metadata?.["kind"];
    if (kind === "access_consent") setRefusedKey(key);
  };
  const request = changes && { changes, ...isForced && { force: true } };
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
      method="proglog.v1.Access/Change" request=${request}
      onPreviewError=${handlePreviewError}
      renderResult=${renderPreview} onClose=${onClose} onDone=${handleDone}>
      ${inputs}
      ${missing && html`<p class="quiet">“${missing.label}” is required.</p>`}
      ${problem && html`<p class="bad">${problem}</p>`}
      ${changes && refusedKey === key && html`
        <label class="choice"><input type="checkbox" checked=${isForced}
          onChange=${() => setForcedKey(isForced ? undefined : key)} />
          Force this change: give the user the access that comes with its name</label>
      `}
      ${fields.length > 0 && changes &&
        html`<${UnknownUserNote} change=${changes[0]} />`}
      </${ChangeDialog}>
  `;
}

function createToken(): NewToken {
  const digits = Array.from(
    crypto.getRandomValues(new Uint8Array(32)),
    (byte) => byte.toString(16).padStart(2, "0"),
  );
  return { secret: `proglog_${digits.join("")}`, createdMs: getNowMs() };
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
