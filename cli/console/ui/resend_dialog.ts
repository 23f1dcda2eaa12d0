/** The dialog that appends a copy of a record to its log or topic. */
import type { ComponentChild } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { errorMessage } from "./format.ts";
import { appendRecord } from "./produce_dialog.ts";
import type { RecordSource } from "./record_source.ts";
import type { Row } from "./rows.ts";
import { getInputValue, html } from "./view.ts";

interface Props {
  readonly source: RecordSource;
  readonly row: Row;
  readonly onClose: () => void;
}

/** Renders a form that resends a record once. Only a failure enables it again. */
export function ResendDialog({ source, row, onClose }: Props): ComponentChild {
  const dialog = useRef<HTMLDialogElement>(null);
  const [partition, setPartition] = useState(`${row.partition ?? ""}`);
  const [status, setStatus] = useState({ kind: "", text: "" });
  useEffect(() => dialog.current?.showModal(), []);
  const canSend = status.kind === "" || status.kind === "bad";
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    setStatus({ kind: "quiet", text: "Appending…" });
    try {
      const target = partition === "" ? undefined : Number(partition);
      const text = await appendRecord(source, row.toWireRecord(), target);
      setStatus({ kind: "good", text });
    } catch (error) {
      setStatus({ kind: "bad", text: errorMessage(error) });
    }
  };
  const handleInput = (event: Event) => setPartition(getInputValue(event));
  const effect = row.isTombstone ? "deletes" : "replaces";
  const warning =
    `If the topic is compacted, the copy ${effect} the current value of its key.`;
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="resend-title">
      <form onSubmit=${handleSubmit}>
        <h2 id="resend-title">Resend offset ${row.offset} to ${source.title ??
          source.name}</h2>
        <p>Appends a copy with the same key, value, headers and timestamp.</p>
        ${row.hasKey && html`<p class="quiet">${warning}</p>`}
        ${source.kind === "topic" && html`
          <label class="field">Partition (leave empty to choose by key)
            <input type="number" min="0" value=${partition} onInput=${handleInput} /></label>
        `}
        <p class=${status.kind} role="status">${status.text}</p>
        <p class="actions">
          <button type="button" onClick=${() => dialog.current?.close()}>
            Close</button>
          <button class="main" disabled=${!canSend}>Resend</button>
        </p>
      </form>
    </dialog>
  `;
}
