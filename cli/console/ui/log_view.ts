/** The page of one log: its summary, its actions and its records. */
import { useEffect, useRef, useState } from "preact/hooks";
import { TOMBSTONE_FLAG } from "../../../core/log/record.ts";
import { call } from "./api.ts";
import { type Change, ChangeDialog } from "./change_dialog.ts";
import { formatRetention, type RetentionDefaults } from "./summary.ts";
import { Menu } from "./menu.ts";
import type { LogInfo } from "./messages.ts";
import { usePolling } from "./polling.ts";
import { countDeadLetters, formatQueueLink, useQueues } from "./queue_list.ts";
import { Records } from "./records.ts";
import { RetentionDialog } from "./retention.ts";
import { getInputValue, html, isReadOnly } from "./view.ts";
import {
  errorMessage,
  formatBytes,
  formatCount,
  formatDuration,
  pluralize,
} from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

type DialogKind = "produce" | "retention" | "trim" | "delete";

interface ViewProps {
  readonly name: string;
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the page of a log. */
export function LogView({ name, defaults }: ViewProps) {
  const [dialogKind, setDialogKind] = useState<DialogKind>();
  const { data: log, failure } = usePolling(
    () => call<LogInfo>("proglog.v1.Logs/Describe", { name }),
    POLL_INTERVAL_MS,
    [name, dialogKind],
  );
  return html`
    <div class="head">
      <div>
        <h2><a href="#logs">Logs</a> <span aria-hidden="true">/</span> ${name}</h2>
        <p class="quiet subtitle">${log === undefined
          ? " "
          : describeLog(log, defaults)}</p>
      </div>
      ${!isReadOnly() && html`
        <button class="main" onClick=${() => setDialogKind("produce")}>
          New record</button>
      `}
      <${Menu} label="Actions for ${name}" items=${[
        ["Change retention…", () => setDialogKind("retention")],
        ["Trim…", () => setDialogKind("trim")],
        ["Delete…", () => setDialogKind("delete")],
      ]} />
    </div>
    ${failure !== "" && html`<p class="notice bad" role="alert">${failure}</p>`}
    ${name.endsWith(".dead") && html`<${DeadLetterLinks} log=${name} />`}
    <${Records} key=${name} log=${name} />
    ${dialogKind !== undefined && log !== undefined && html`
      <${LogDialog} kind=${dialogKind} log=${log} onClose=${() =>
        setDialogKind(undefined)} />
    `}
  `;
}

/**
 * Renders links to the work queues that have dead letters (permanently failed
 * jobs) in this log.
 */
function DeadLetterLinks({ log }: { readonly log: string }) {
  const { data: queues = [] } = useQueues();
  return queues.filter((queue) =>
    queue.deadLog === log && countDeadLetters(queue) > 0
  )
    .map((queue) =>
      html`
        <p class="notice"><a href=${formatQueueLink(
          queue,
          "dead",
        )}>Retry or discard
          ${" "}${pluralize(
            countDeadLetters(queue),
            "dead letter",
          )}</a> of queue ${queue
            .name}.</p>
      `
    );
}

function describeLog(
  log: LogInfo,
  defaults: RetentionDefaults | undefined,
): string {
  const [lowestOffset, nextOffset] = [
    Number(log.lowestOffset),
    Number(log.nextOffset),
  ];
  const range = nextOffset === lowestOffset
    ? ""
    : `, offsets ${formatCount(lowestOffset)} to ${
      formatCount(nextOffset - 1)
    }`;
  const bound = log.settings?.compaction && range !== "" ? "up to " : "";
  return `${bound}${pluralize(nextOffset - lowestOffset, "record")}${range}, ${
    formatBytes(Number(log.sizeBytes))
  }; keeps ${formatRetention(log, defaults)}${describeCompaction(log)}`;
}

function describeCompaction({ settings }: LogInfo): string {
  if (settings?.compaction === undefined) return "";
  const { enabled, tombstoneAgeMs, lagMs } = settings.compaction;
  if (!enabled) return "; compaction is off";
  const lag = lagMs === "0" ? "" : `, lag ${formatDuration(Number(lagMs))}`;
  return `; tombstone age ${formatDuration(Number(tombstoneAgeMs))}${lag}`;
}

interface DialogProps {
  readonly kind: DialogKind;
  readonly log: LogInfo;
  readonly onClose: () => void;
}

function LogDialog({ kind, log, onClose }: DialogProps) {
  const [beforeOffset, setBeforeOffset] = useState(log.lowestOffset);
  const { name } = log;
  if (kind === "produce") {
    return html`<${ProduceDialog} log=${name} isCompacted=${
      log.settings?.compaction?.enabled === true
    } onClose=${onClose} />`;
  }
  if (kind === "retention") {
    return html`<${RetentionDialog} log=${log} onClose=${onClose} />`;
  }
  const change: Change = kind === "trim"
    ? {
      title: `Trim the log ${name}`,
      description:
        "Deletes the oldest records for all consumers. The remaining offsets do not change.",
      confirmLabel: "Trim",
      method: "proglog.v1.Admin/Trim",
      request: { log: name, beforeOffset: beforeOffset || "0" },
    }
    : {
      title: `Delete the log ${name}`,
      description:
        "Permanently deletes the log with its records, settings and cursors.",
      confirmLabel: "Delete",
      method: "proglog.v1.Logs/Delete",
      request: { name },
    };
  const handleDone = () => {
    if (kind === "delete") location.hash = "#logs";
  };
  return html`<${ChangeDialog} ...${change} onClose=${onClose} onDone=${handleDone}>
    ${
    kind === "trim" && html`<p class="bar"><label>Records below offset
      <input type="number" min="0" value=${beforeOffset}
        onInput=${(event: Event) =>
      setBeforeOffset(getInputValue(event))} /></label></p>`
  }
  </${ChangeDialog}>`;
}

interface ProduceDialogProps {
  readonly log: string;
  /** Whether the log requires keys, and the form offers tombstones. */
  readonly isCompacted: boolean;
  readonly onClose: () => void;
}

/**
 * Renders a form that appends one record. It stays open for the next record.
 */
function ProduceDialog({ log, isCompacted, onClose }: ProduceDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [value, setValue] = useState("");
  const [key, setKey] = useState("");
  const [isTombstone, setIsTombstone] = useState(false);
  const [status, setStatus] = useState({ kind: "good", text: "" });
  useEffect(() => dialog.current?.showModal(), []);
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    const record = {
      key: encodeBase64(key),
      ...(isTombstone
        ? { flags: TOMBSTONE_FLAG }
        : { value: encodeBase64(value) }),
    };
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
      handleSubmit(event);
    }
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="produce-title">
      <form onSubmit=${handleSubmit} onKeyDown=${submitOnCtrlEnter}>
        <h2 id="produce-title">New record in ${log}</h2>
        <label class="field">Value
          <textarea rows="7" autofocus spellcheck="false" value=${value}
            disabled=${isTombstone}
            onInput=${(event: Event) =>
              setValue(getInputValue(event))} /></label>
        <label class="field">${isCompacted ? "Key" : "Key (optional)"}
          <input required=${isCompacted} value=${key} spellcheck="false"
            onInput=${(event: Event) => setKey(getInputValue(event))} /></label>
        ${isCompacted && html`
          <label><input type="checkbox" checked=${isTombstone}
            onChange=${() =>
              setIsTombstone(
                !isTombstone,
              )} /> Delete the key with a tombstone</label>
        `}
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

function encodeBase64(text: string): string {
  const bytes = new TextEncoder().encode(text);
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}
