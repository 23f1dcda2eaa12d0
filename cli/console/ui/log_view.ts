/** The page of one log: its summary, its actions and its records. */
import { useEffect, useRef, useState } from "preact/hooks";
import { call } from "./api.ts";
import { type Change, ChangeDialog } from "./change_dialog.ts";
import { type Defaults, formatRetention } from "./summary.ts";
import { Menu } from "./menu.ts";
import type { LogInfo } from "./messages.ts";
import { usePolled } from "./polling.ts";
import { deadCount, queueLink, useQueues } from "./queue_list.ts";
import { Records } from "./records.ts";
import { RetentionDialog } from "./retention.ts";
import { html, inputValue, isReadOnly } from "./view.ts";
import { errorMessage, formatBytes, formatCount, pluralize } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

type DialogKind = "produce" | "retention" | "trim" | "delete";

interface ViewProps {
  readonly name: string;
  readonly defaults: Defaults | undefined;
}

/** Renders the page of a log. */
export function LogView({ name, defaults }: ViewProps) {
  const [open, setOpen] = useState<DialogKind>();
  const { data: log, failure } = usePolled(
    () => call<LogInfo>("proglog.v1.Logs/Describe", { name }),
    POLL_INTERVAL_MS,
    [name, open],
  );
  return html`
    <div class="head">
      <div>
        <h2><a href="#logs">Logs</a> <span aria-hidden="true">/</span> ${name}</h2>
        <p class="quiet facts-line">${log === undefined
          ? " "
          : describeLog(log, defaults)}</p>
      </div>
      ${!isReadOnly() && html`
        <button class="main" onClick=${() => setOpen("produce")}>
          New record</button>
      `}
      <${Menu} label="Actions for ${name}" items=${[
        ["Change retention…", () => setOpen("retention")],
        ["Trim…", () => setOpen("trim")],
        ["Delete…", () => setOpen("delete")],
      ]} />
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${name.endsWith(".dead") && html`<${DeadLetterLinks} log=${name} />`}
    <${Records} key=${name} log=${name} />
    ${open !== undefined && log !== undefined && html`
      <${LogDialog} open=${open} log=${log} onClose=${() =>
        setOpen(undefined)} />
    `}
  `;
}

/** Links a dead-letter log to the queues whose letters can be retried. */
function DeadLetterLinks({ log }: { readonly log: string }) {
  const { data: queues = [] } = useQueues();
  return queues.filter((queue) => queue.deadLog === log && deadCount(queue) > 0)
    .map((queue) =>
      html`
        <p class="notice"><a href=${queueLink(queue, "dead")}>Retry or discard
          ${" "}${pluralize(
            deadCount(queue),
            "dead letter",
          )}</a> of queue ${queue
            .name}.</p>
      `
    );
}

function describeLog(log: LogInfo, defaults: Defaults | undefined): string {
  const [low, next] = [Number(log.lowestOffset), Number(log.nextOffset)];
  const range = next === low
    ? ""
    : `, offsets ${formatCount(low)} to ${formatCount(next - 1)}`;
  return `${pluralize(next - low, "record")}${range}, ${
    formatBytes(Number(log.sizeBytes))
  }; keeps ${formatRetention(log, defaults)}`;
}

interface DialogProps {
  readonly open: DialogKind;
  readonly log: LogInfo;
  readonly onClose: () => void;
}

function LogDialog({ open, log, onClose }: DialogProps) {
  const [before, setBefore] = useState(log.lowestOffset);
  const { name } = log;
  if (open === "produce") {
    return html`<${ProduceDialog} log=${name} onClose=${onClose} />`;
  }
  if (open === "retention") {
    return html`<${RetentionDialog} log=${log} onClose=${onClose} />`;
  }
  const change: Change = open === "trim"
    ? {
      title: `Trim the log ${name}`,
      about:
        "Deletes the oldest records for all consumers. The remaining offsets do not change.",
      confirmLabel: "Trim",
      method: "proglog.v1.Admin/Trim",
      request: { log: name, beforeOffset: before || "0" },
    }
    : {
      title: `Delete the log ${name}`,
      about:
        "Permanently deletes the log with its records, settings and cursors.",
      confirmLabel: "Delete",
      method: "proglog.v1.Logs/Delete",
      request: { name },
    };
  const leave = () => {
    if (open === "delete") location.hash = "#logs";
  };
  return html`<${ChangeDialog} ...${change} onClose=${onClose} onDone=${leave}>
    ${
    open === "trim" && html`<p class="bar"><label>Records below offset
      <input type="number" min="0" value=${before}
        onInput=${(event: Event) =>
      setBefore(inputValue(event))} /></label></p>`
  }
  </${ChangeDialog}>`;
}

interface Props {
  readonly log: string;
  readonly onClose: () => void;
}

/**
 * Renders a form that appends one record. It stays open for the next record.
 */
function ProduceDialog({ log, onClose }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [value, setValue] = useState("");
  const [key, setKey] = useState("");
  const [status, setStatus] = useState({ kind: "good", text: "" });
  useEffect(() => dialog.current?.showModal(), []);
  const produce = async (event: Event) => {
    event.preventDefault();
    const record = { value: base64(value), key: base64(key) };
    try {
      const { offset } = await call<{ offset: string }>("log.v1.Log/Produce", {
        log,
        record,
      });
      const text = `Appended at offset ${formatCount(Number(offset))}`;
      setStatus({ kind: "good", text });
      setValue("");
    } catch (error) {
      setStatus({ kind: "bad", text: errorMessage(error) });
    }
  };
  const submitOnCtrlEnter = (event: KeyboardEvent) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      produce(event);
    }
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="produce-title">
      <form onSubmit=${produce} onKeyDown=${submitOnCtrlEnter}>
        <h2 id="produce-title">New record in ${log}</h2>
        <label class="field">Value
          <textarea rows="7" autofocus spellcheck="false" value=${value}
            onInput=${(event: Event) => setValue(inputValue(event))} /></label>
        <label class="field">Key (optional)
          <input value=${key} spellcheck="false"
            onInput=${(event: Event) => setKey(inputValue(event))} /></label>
        <p class=${status.kind} role="status">${status.text || " "}</p>
        <p class="actions">
          <span class="quiet">Ctrl+Enter appends</span>
          <button type="button" onClick=${() => dialog.current?.close()}>
            Close</button>
          <button class="main">Append</button>
        </p>
      </form>
    </dialog>
  `;
}

function base64(text: string): string {
  const bytes = new TextEncoder().encode(text);
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}
