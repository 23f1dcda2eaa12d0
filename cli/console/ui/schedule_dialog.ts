/** The dialog that shows a schedule, and asks for confirmation before it is run or removed. */
import { JOB_PREVIEW_BYTES } from "../../../core/limits.ts";
import { useEffect, useRef, useState } from "preact/hooks";
import { errorMessage, formatDuration, formatTime } from "./format.ts";
import { removeSchedule, runSchedule } from "./job_api.ts";
import type { ActionResult } from "./job_dialog.ts";
import type { Schedule } from "./messages.ts";
import { Row } from "./rows.ts";
import { decodeRows, hasRegistry } from "./schema_api.ts";
import { html, renderProperties } from "./view.ts";

const CHANGES = {
  run: {
    label: "Run now",
    verb: "Run",
    className: "main",
    effect: "Adds one job with this data now. The next run does not change.",
    apply: async (topic: string, id: string): Promise<string> =>
      `Added job ${await runSchedule({ topic, id })}.`,
  },
  remove: {
    label: "Remove",
    verb: "Remove",
    className: "danger",
    effect:
      "The schedule adds no more jobs, unless a program declares it again. The jobs that it has added stay.",
    apply: async (topic: string, id: string): Promise<string> => {
      await removeSchedule({ topic, id });
      return `Removed schedule ${id}.`;
    },
  },
};

/** An action on a schedule. */
export interface ScheduleRequest {
  readonly action: "inspect" | keyof typeof CHANGES;
  readonly schedule: Schedule;
}

interface Props extends ScheduleRequest {
  readonly topic: string;
  readonly onClose: (result: ActionResult | undefined) => void;
}

/** Renders the details of a schedule, and applies the action when the user confirms. */
export function ScheduleDialog({ action, schedule, topic, onClose }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const result = useRef<ActionResult | undefined>(undefined);
  const [failure, setFailure] = useState("");
  const [isBusy, setBusy] = useState(false);
  const record = schedule.schedule?.record;
  const [row, setRow] = useState(() =>
    record && new Row(record, { offset: 0, appendTimeMs: 0 })
  );
  useEffect(() => {
    dialog.current?.showModal();
    // A value that the listing has truncated cannot be decoded.
    if (!row || row.sizeBytes >= JOB_PREVIEW_BYTES || !hasRegistry()) return;
    decodeRows(topic, [row]).then(
      ([decoded]) => setRow(decoded),
      (error) => setFailure(errorMessage(error)),
    );
  }, []);
  const change = action === "inspect" ? undefined : CHANGES[action];
  const handleSubmit = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const text = await change!.apply(topic, schedule.id);
      result.current = { kind: "good", text };
      dialog.current?.close();
    } catch (error) {
      setFailure(errorMessage(error));
    }
    setBusy(false);
  };
  const title = change ? `${change.verb} schedule` : "Schedule";
  return html`
    <dialog ref=${dialog} aria-labelledby="schedule-title"
      onClose=${() => onClose(result.current)}>
      <form onSubmit=${handleSubmit}>
        <h2 id="schedule-title">${title} ${schedule.id}</h2>
        ${change && html`<p>${change.effect}</p>`}
        ${renderDetails(schedule, topic, row)}
        ${failure !== "" && html`<p class="bad" role="alert">${failure}</p>`}
        <p class="actions">
          <button type="button" onClick=${() => dialog.current?.close()}>
            ${change ? "Cancel" : "Close"}</button>
          ${change &&
            html`<button class=${change.className} disabled=${isBusy}>${change.label}</button>`}
        </p>
      </form>
    </dialog>
  `;
}

/** Formats when a schedule runs, such as "0 3 * * * (UTC)" or "every 5 min". */
export function formatRule({ schedule }: Schedule): string {
  return schedule?.cron
    ? `${schedule.cron} (${schedule.timeZone || "UTC"})`
    : `every ${formatDuration(Number(schedule?.intervalMs))}`;
}

/** Formats the time of a run to the second. Returns an empty string for "0". */
export function formatRun(timeMs: string): string {
  return formatTime(Number(timeMs)).slice(0, -".000".length);
}

function renderDetails(info: Schedule, topic: string, row: Row | undefined) {
  const { author, lastMs, nextMs, error } = info;
  const schema = row?.describeSchema("value");
  const properties = renderProperties([
    ["Topic", topic],
    ["Rule", formatRule(info)],
    ["Author", author || "unknown"],
    ["Last run", formatRun(lastMs) || "never"],
    ["Next run", formatRun(nextMs) || "none"],
    ["Last error", error ? html`<span class="bad">${error}</span>` : "none"],
    ...(row?.hasKey ? [["Key", row.formatKey("auto")] as const] : []),
    ...(schema ? [["Schema", schema] as const] : []),
  ]);
  return [properties, row && renderData(row)];
}

function renderData(row: Row) {
  const label = row.sizeBytes < JOB_PREVIEW_BYTES
    ? "Data"
    : `Data (the first ${JOB_PREVIEW_BYTES} bytes)`;
  return html`
    <p class="quiet">${label}</p>
    <pre class="data" tabindex="0">${row.fullText("auto") || "(empty)"}</pre>
  `;
}
