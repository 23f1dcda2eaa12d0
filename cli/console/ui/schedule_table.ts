/** The schedules that add jobs to the topic of a queue. */
import { useState } from "preact/hooks";
import { errorMessage, formatDuration, formatTime } from "./format.ts";
import { listSchedules, runSchedule } from "./job_api.ts";
import type { ActionResult } from "./job_dialog.ts";
import type { Queue, Schedule } from "./messages.ts";
import { usePolling } from "./polling.ts";
import { formatJobLink } from "./queue_list.ts";
import { renderHiddenHeading, renderTable } from "./table.ts";
import { html, isReadOnly, renderFailure } from "./view.ts";

const POLL_INTERVAL_MS = 5_000;

/** Renders each schedule with its last and next run, or nothing if there is none. */
export function ScheduleTable({ queue }: { readonly queue: Queue }) {
  const [result, setResult] = useState<ActionResult>();
  const [isBusy, setBusy] = useState(false);
  const { data = [], failure } = usePolling(
    () => listSchedules(queue),
    POLL_INTERVAL_MS,
    [result],
  );
  const handleRun = async (id: string) => {
    setBusy(true);
    try {
      const jobId = await runSchedule(queue, id);
      setResult({ kind: "good", text: `Added job ${jobId}.` });
    } catch (error) {
      setResult({ kind: "bad", text: errorMessage(error) });
    }
    setBusy(false);
  };
  const renderRunButton = ({ id }: Schedule) =>
    !isReadOnly() && html`
      <button aria-label="Run now: ${id}" disabled=${isBusy}
        onClick=${() => handleRun(id)}>Run now</button>
    `;
  const renderLastRun = ({ lastMs, lastJobId }: Schedule) =>
    lastJobId === ""
      ? "never"
      : html`<a href=${formatJobLink(queue, lastJobId)}>${
        formatRun(lastMs)
      }</a>`;
  const table = data.length > 0 && renderTable({
    label: "Schedules",
    noun: "schedule",
    columns: [
      ["Schedule", "wrap", ({ id }) => id],
      ["Rule", "wide", formatRule],
      ["Last run", "wrap", renderLastRun],
      ["Next run", "wrap", renderNextRun],
      [renderHiddenHeading("Actions"), "", renderRunButton],
    ],
    items: data,
    getKey: ({ id }) => id,
    initialRows: 5,
  });
  const status = result !== undefined &&
    html`<p class=${result.kind} role="status">${result.text}</p>`;
  return [renderFailure(failure), table, status];
}

function formatRule({ schedule }: Schedule): string {
  return schedule?.cron
    ? `${schedule.cron} (${schedule.timeZone || "UTC"})`
    : `every ${formatDuration(Number(schedule?.intervalMs))}`;
}

function renderNextRun({ nextMs, error }: Schedule) {
  const problem = error !== "" && html`<p class="bad">${error}</p>`;
  return html`${formatRun(nextMs) || "none"}${problem}`;
}

function formatRun(timeMs: string): string {
  return formatTime(Number(timeMs)).slice(0, -".000".length);
}
