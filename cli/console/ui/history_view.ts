/**
 * The History tab: the incidents and events of `proglog doctor history`, newest
 * first.
 */
import { useMemo, useState } from "preact/hooks";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { listNamedLogs, toEventLines } from "./event_text.ts";
import { formatEventTime, Incident } from "./incident.ts";
import { usePartitions } from "./partitions.ts";
import { type Report, useReport } from "./report.ts";
import { getInputValue, html, renderPollFailure } from "./view.ts";
import { containsText, formatCount } from "./format.ts";

const EVENTS_MAX = 300;
const NO_INCIDENTS_TEXT =
  "The available log lines show no leader changes, rejected writes or stalls.";
const COVERAGE_TEXT = "This history covers at most one day.";

/** Renders the History page. */
export function HistoryView() {
  const { data: report, failure } = useReport();
  const [search, setSearch] = useState("");
  const events = report?.events ?? [];
  const locate = usePartitions(events.flatMap(listNamedLogs));
  const allLines = useMemo(() => toEventLines(events, locate).reverse(), [
    report,
    locate,
  ]);
  const matchingLines = allLines.filter(({ text, raw }) =>
    containsText(`${text}\n${raw}`, search)
  );
  return html`
    ${renderPollFailure({ data: report, failure })}
    ${report === undefined
      ? failure === "" && html`<p class="quiet" role="status">
        Collecting events from all nodes…</p>`
      : html`
        <p class="quiet">${describeCoverage(report)}</p>
        ${report.explanations.length === 0
          ? html`
            <div class="card empty">
              <p>${NO_INCIDENTS_TEXT}</p>
            </div>
          `
          : html`<ol class="card timeline">${
            report.explanations.toReversed().map((incident) =>
              html`<${Incident} key=${incident.time} incident=${incident} />`
            )
          }</ol>`}
        <div class="head second"><h3>Events</h3>
          <input type="search" placeholder="Search text…" value=${search}
            aria-label="Search events" data-find
            onInput=${(event: Event) =>
              setSearch(getInputValue(event))} /></div>
        <ol class="card events" tabindex="0"
          aria-label="Events">${matchingLines.slice(0, EVENTS_MAX).map((
            line,
          ) => html`<li title=${line.raw}><time>${formatEventTime(line)}</time>
              <span>${line.text}</span>
              <small>${
                line.nodes.join(", ")
              }</small></li>`
          )}${matchingLines.length === 0 &&
            html`<li class="quiet">No events match.</li>`}</ol>
        ${matchingLines.length > EVENTS_MAX &&
          html`<p class="after">The last ${formatCount(EVENTS_MAX)} of ${
            formatCount(matchingLines.length)
          }</p>`}
      `}
  `;
}

/** Says which period the report covers, and which events it may lack. */
function describeCoverage({ coverage_notice: notice }: Report): string {
  return notice === undefined ? COVERAGE_TEXT : `${capitalize(notice)}.`;
}
