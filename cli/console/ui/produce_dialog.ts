/** The dialog that appends a record to a log or a topic. */
import { useEffect, useRef, useState } from "preact/hooks";
import { TOMBSTONE_FLAG } from "../../../core/log/record/record.ts";
import { call, isTransient } from "./api.ts";
import { errorMessage, formatCount } from "./format.ts";
import type { TopicAppend } from "./messages.ts";
import type { RecordSource } from "./record_source.ts";
import { useSchemaChoice } from "./schema_choice.ts";
import { getInputValue, html } from "./view.ts";

interface Props extends RecordSource {
  /** Whether the log requires keys, and the form offers tombstones. */
  readonly isCompacted: boolean;
  readonly onClose: () => void;
}

/**
 * Renders a form that appends one record. It stays open for the next record.
 */
export function ProduceDialog(props: Props) {
  const { name, topic = name, title = name, isCompacted, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [value, setValue] = useState("");
  const [key, setKey] = useState("");
  const [isTombstone, setIsTombstone] = useState(false);
  const [status, setStatus] = useState({ kind: "good", text: "" });
  const [isBusy, setBusy] = useState(false);
  /** Whether the form is as an append left it. A second Enter would append its emptied value. */
  const [isSpent, setSpent] = useState(false);
  const [retryCount, setRetryCount] = useState(0);
  const retries = { retryCount, onRetry: () => setRetryCount(retryCount + 1) };
  const keySchema = useSchemaChoice({ topic, role: "key" }, retries);
  const valueSchema = useSchemaChoice({ topic, role: "value" }, retries);
  const canAppend = !isBusy && !isSpent && (key === "" || keySchema.isMade) &&
    (isTombstone || valueSchema.isMade);
  useEffect(() => dialog.current?.showModal(), []);
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    if (!canAppend) return;
    setBusy(true);
    try {
      // The cluster chooses the partition from the encoded key, as Kafka's producers do.
      const records = isTombstone && key !== ""
        ? (await keySchema.encodeForTombstones(key))
          .map((key) => ({ key, flags: TOMBSTONE_FLAG }))
        : [{
          key: key === "" ? "" : await keySchema.encode(key),
          ...(isTombstone
            ? { flags: TOMBSTONE_FLAG }
            : { value: await valueSchema.encode(value) }),
        }];
      const texts = await Array.fromAsync(
        records,
        (record) => appendRecord(props, record),
      );
      setStatus({ kind: "good", text: texts.join(". ") });
      setValue("");
      setSpent(true);
    } catch (error) {
      setStatus({ kind: "bad", text: errorMessage(error) });
    }
    setBusy(false);
  };
  const submitOnCtrlEnter = (event: KeyboardEvent) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      handleSubmit(event);
    }
  };
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="produce-title">
      <form onSubmit=${handleSubmit} onKeyDown=${submitOnCtrlEnter}
        onInput=${() => setSpent(false)}>
        <h2 id="produce-title">New record in ${title}</h2>
        <label class="field">Value
          <textarea rows="7" autofocus spellcheck="false" value=${value}
            disabled=${isTombstone}
            onInput=${(event: Event) =>
              setValue(getInputValue(event))} /></label>
        ${!isTombstone && valueSchema.fields}
        <label class="field">${isCompacted ? "Key" : "Key (optional)"}
          <input required=${isCompacted} value=${key} spellcheck="false"
            onInput=${(event: Event) => setKey(getInputValue(event))} /></label>
        ${key !== "" && keySchema.fields}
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
          <button class="main" disabled=${!canAppend}>Append</button>
        </p>
      </form>
    </dialog>
  `;
}

/**
 * Appends a record, and returns a sentence that says where it is stored. Without
 * `toPartition`, the key selects the partition of a topic. An error says if the record
 * may be stored.
 */
export async function appendRecord(
  source: RecordSource,
  record: object,
  toPartition?: number,
): Promise<string> {
  try {
    return await produce(source, record, toPartition);
  } catch (cause) {
    if (!isTransient(cause)) throw cause;
    throw new Error(
      `The record may have been appended, so check before you repeat it. ${
        errorMessage(cause)
      }`,
      { cause },
    );
  }
}

async function produce(
  { kind, name }: RecordSource,
  record: object,
  toPartition: number | undefined,
): Promise<string> {
  if (kind === "log") {
    const { offset } = await call<{ offset: string }>("log.v1.Log/Produce", {
      log: name,
      record,
    });
    return `Appended at offset ${formatCount(Number(offset))}`;
  }
  const { offsets } = await call<TopicAppend>(
    "proglog.v1.TopicRecords/Produce",
    { topic: name, records: [record], partition: toPartition },
  );
  const { partition, offset } = offsets[0]!;
  const position = `at offset ${formatCount(Number(offset))}`;
  return `Appended to partition ${partition} ${position}`;
}
