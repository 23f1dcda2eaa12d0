/** The schedules that add jobs to the topic of a queue. */
import { formatDuration, formatTime } from "./format.ts";
import { listSchedules } from "./job_api.ts";
import type { Queue, Schedule } from "./messages.ts";
import { usePolling } from "./polling.ts";
import { formatJobLink } from "./queue_list.ts";
import { renderTable } from "./table.ts";
import { html, renderFailure } from "./view.ts";

const POLL_INTERVAL_MS = 5_000;

/** Renders each schedule with its last and next run, or nothing if there is none. */
export function ScheduleTable({ queue }: { readonly queue: Queue }) {
  const { data = [], failure } = usePolling(
    () => listSchedules(queue),
    POLL_INTERVAL_MS,
  );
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
    ],
    items: data,
    getKey: ({ id }) => id,
    initialRows: 5,
  });
  return [renderFailure(failure), table];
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
