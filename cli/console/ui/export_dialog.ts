/** The dialog that exports the results of a record search as a file of JSON lines. */
import type { ComponentChild } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { ReadOptions } from "./api.ts";
import { RecordExport } from "./record_export.ts";
import { type Query, toStartFields } from "./record_reader.ts";
import { readRows, type RecordSource } from "./record_source.ts";
import type { Row } from "./rows.ts";
import { html, renderInlineCode } from "./view.ts";

const PROGRESS_INTERVAL_MS = 250;

interface Props {
  readonly source: RecordSource;
  readonly query: Query;
  /** The listed rows. They are the whole export of a live query. */
  readonly rows: readonly Row[];
  readonly onClose: () => void;
}

/** Reads the records, reports what the export contains, and offers it for download. */
export function ExportDialog(props: Props): ComponentChild {
  const { source: { kind, name, title = name }, query, onClose } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [result] = useState(() => new RecordExport());
  const [controller] = useState(() => new AbortController());
  const [progress, setProgress] = useState(result.summary);
  const [isDone, setDone] = useState(false);
  const stop = () => controller.abort(new Error("you stopped it."));
  useEffect(() => {
    dialog.current?.showModal();
    let interruptedAtCount: number | undefined;
    const onReconnect = () => interruptedAtCount = result.scannedCount;
    const timer = setInterval(() => {
      const isWaiting = interruptedAtCount === result.scannedCount;
      setProgress(
        result.summary + (isWaiting ? ". Connection lost. Reconnecting…" : ""),
      );
    }, PROGRESS_INTERVAL_MS);
    collect(result, props, { signal: controller.signal, onReconnect }).then(
      () => {
        clearInterval(timer);
        setDone(true);
      },
    );
    return stop;
  }, []);
  const handleSubmit = (event: Event) => {
    event.preventDefault();
    download(result, name);
  };
  const flags = [
    "--json-input",
    kind === "topic" && "--keep-partitions",
    query.decodes && "--schema-registry URL",
  ].filter(Boolean).join(" ");
  const hint =
    `To import the file, run \`proglog produce --topic NAME ${flags} < FILE\`.`;
  const status = isDone ? renderResult(result) : `Reading: ${progress}`;
  const canDownload = isDone && result.lines.length > 0;
  return html`
    <dialog ref=${dialog} onClose=${onClose} aria-labelledby="export-title">
      <form onSubmit=${handleSubmit}>
        <h2 id="export-title">Export from ${title}</h2>
        <p>${describeScope(query)}</p>
        <div class="plan" role="status">${status}</div>
        <p class="quiet">${renderInlineCode(hint)}</p>
        <p class="actions">
          ${!isDone &&
            html`<button type="button" onClick=${stop}>Stop</button>`}
          <button type="button" onClick=${() => dialog.current?.close()}>
            Close</button>
          <button class="main" disabled=${!canDownload}>Download</button>
        </p>
      </form>
    </dialog>
  `;
}

function collect(
  result: RecordExport,
  { source, query: { start, filter, decodes }, rows }: Props,
  options: ReadOptions,
): Promise<void> {
  if (start.kind === "newest") return result.collect([rows.toReversed()]);
  const range = { ...toStartFields(start), atEnd: "AT_END_STOP" } as const;
  const batches = readRows(source, range, {
    ...options,
    decodes,
    onOmit: (reason, count) => result.omit(reason, count),
  });
  return result.collect(batches, filter);
}

function describeScope({ start, filter }: Query): string {
  if (start.kind === "newest") {
    return "Exports only the listed records. To export older ones, choose a start under “From”.";
  }
  const records = filter === undefined ? "records" : "matching records";
  const from = start.kind === "beginning"
    ? "beginning"
    : `chosen ${start.kind}`;
  return `Exports the ${records} from the ${from} to the current end.`;
}

function renderResult(
  { summary, warnings, nextOffsets }: RecordExport,
): ComponentChild {
  const total = html`<strong>${summary}</strong>`;
  if (warnings.length === 0) return total;
  const offsets = [...nextOffsets].sort(([a = 0], [b = 0]) => a - b).map((
    [partition, offset],
  ) =>
    partition === undefined
      ? `${offset}`
      : `${offset} in partition ${partition}`
  ).join(", ");
  const others = nextOffsets.has(undefined)
    ? ""
    : " It has no records of any partition that is not named.";
  const end = `The file ends before offset ${offsets}.${others}`;
  return html`
    ${total}
    ${warnings.map((text) =>
      html`<p class="warn">${renderInlineCode(text)}</p>`
    )}
    ${offsets !== "" && html`<p>${end}</p>`}
  `;
}

function download({ lines, warnings }: RecordExport, name: string): void {
  const link = document.createElement("a");
  const suffix = warnings.length > 0 ? "-partial" : "";
  link.download = `${name.replaceAll("/", "_")}${suffix}.jsonl`;
  link.href = URL.createObjectURL(
    new Blob(lines, { type: "application/jsonl" }),
  );
  link.click();
  URL.revokeObjectURL(link.href);
}
