/** The table of the schedules that add jobs to a topic. */
import { useState } from "preact/hooks";
import { listSchedules } from "./job_api.ts";
import type { ActionResult } from "./job_dialog.ts";
import { Menu } from "./menu.ts";
import type { Queue, Schedule } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { usePolling } from "./polling.ts";
import { formatJobLink } from "./queue_list.ts";
import {
  formatRule,
  formatRun,
  ScheduleDialog,
  type ScheduleRequest,
} from "./schedule_dialog.ts";
import { type Column, renderHiddenHeading, renderTable } from "./table.ts";
import { html, renderFailure, renderPollFailure } from "./view.ts";

const POLL_INTERVAL_MS = 5_000;

interface Props {
  readonly topic: string;
  /** The queue in which the last job of a schedule can be opened. */
  readonly queue?: Queue | undefined;
}

/** Renders each schedule with its last and next run, or nothing if there is none. */
export function ScheduleTable({ topic, queue }: Props) {
  const [request, setRequest] = useState<ScheduleRequest>();
  const [result, setResult] = useState<ActionResult>();
  const { data = [], failure } = usePolling(
    () => listSchedules(topic),
    POLL_INTERVAL_MS,
    [result],
  );
  const handleClose = (result: ActionResult | undefined) => {
    setRequest(undefined);
    if (result !== undefined) setResult(result);
  };
  const table = data.length > 0 && renderTable({
    label: "Schedules",
    noun: "schedule",
    columns: createColumns({ topic, queue }, setRequest),
    items: data,
    getKey: ({ id }) => id,
    initialRows: 5,
  });
  const status = result !== undefined &&
    html`<p class=${result.kind} role="status">${result.text}</p>`;
  const dialog = request !== undefined &&
    html`<${ScheduleDialog} ...${request} topic=${topic} onClose=${handleClose} />`;
  const notice = table
    ? renderPollFailure({ data, failure })
    : renderFailure(failure && `The schedules are unknown. ${failure}`);
  return [notice, table, status, dialog];
}

function createColumns(
  { topic, queue }: Props,
  onRequest: (request: ScheduleRequest) => void,
): Column<Schedule>[] {
  const needs = NEEDS.append({ log: topic });
  const open = (action: ScheduleRequest["action"], schedule: Schedule) => () =>
    onRequest({ action, schedule });
  const renderName = (schedule: Schedule) => html`
    <button class="link" aria-label="Inspect ${schedule.id}"
      onClick=${open("inspect", schedule)}>${schedule.id}</button>
  `;
  const renderActions = (schedule: Schedule) => html`
    <${Menu} label="Actions for schedule ${schedule.id}" items=${[
      ["Run now…", open("run", schedule), needs],
      ["Remove…", open("remove", schedule), needs],
    ]} />
  `;
  return [
    ["Schedule", "wrap", renderName],
    ["Rule", "wide", formatRule],
    ["Author", "wide wrap", ({ author }) => author || "–"],
    ["Last run", "wrap", (schedule) => renderLastRun(schedule, queue)],
    ["Next run", "wrap", renderNextRun],
    [renderHiddenHeading("Actions"), "narrow", renderActions],
  ];
}

function renderLastRun({ lastMs, lastJobId }: Schedule, queue?: Queue) {
  if (lastJobId === "") return "never";
  const time = formatRun(lastMs);
  if (queue === undefined) return time;
  return html`<a href=${formatJobLink(queue, lastJobId)}>${time}</a>`;
}

function renderNextRun({ nextMs, error }: Schedule) {
  const problem = error !== "" && html`<p class="bad">${error}</p>`;
  return html`${formatRun(nextMs) || "none"}${problem}`;
}
