/** The page of a partition, or of a topic with one partition: its summary, its actions and its records. */
import { useRef, useState } from "preact/hooks";
import { describePartition } from "../../../core/text/vocabulary.ts";
import { call } from "./api.ts";
import { type Change, ChangeDialog } from "./change_dialog.ts";
import { ActionButton, Readable } from "./guard.ts";
import { NEEDS } from "./needs.ts";
import { renderRestoreNotices } from "./restore_notice.ts";
import { formatRetention, type RetentionDefaults } from "./summary.ts";
import { renderTopicLink, renderTopicTabs } from "./links.ts";
import { Menu } from "./menu.ts";
import type { LogInfo } from "./messages.ts";
import { toPartition } from "./partitions.ts";
import { usePolling } from "./polling.ts";
import { ProduceDialog } from "./produce_dialog.ts";
import {
  countDeadJobs,
  describeQueuePartition,
  formatQueueLink,
  useQueues,
} from "./queue_list.ts";
import { Records } from "./records.ts";
import { RetentionDialog } from "./retention.ts";
import { renderWithheldNotice } from "./transaction_table.ts";
import { getInputValue, html, renderPollFailure, renderTitle } from "./view.ts";
import {
  formatBytes,
  formatCount,
  formatDuration,
  formatHiddenBytes,
  pluralize,
} from "./format.ts";

const POLL_INTERVAL_MS = 3_000;

type DialogKind = "produce" | "retention" | "trim" | "delete";

interface ViewProps {
  readonly name: string;
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the page of a log. */
export function LogView(props: ViewProps) {
  return html`
    <${Readable} needs=${NEEDS.viewTopic({
      log: props.name,
    })} noun="this topic">
      <${LogPage} ...${props} />
      </${Readable}>
  `;
}

function LogPage({ name, defaults }: ViewProps) {
  const [dialogKind, setDialogKind] = useState<DialogKind>();
  const { data: log, failure } = usePolling(
    () => call<LogInfo>("proglog.v1.Logs/Describe", { name }),
    POLL_INTERVAL_MS,
    [name, dialogKind],
  );
  // The read starts before the log is described, and restarts if another log takes its name.
  const firstId = useRef<number | undefined>(undefined);
  firstId.current ??= log?.id;
  const readKey = log?.id === firstId.current ? "first" : log?.id;
  const withheldCount = log?.stableOffset === undefined
    ? 0
    : Number(log.nextOffset) - Number(log.stableOffset);
  const title = log === undefined ? "" : formatTitle(log);
  const place = { log: name, topic: log?.topic };
  return html`
    <div class="head">
      <div>
        ${renderTitle("Topics", title)}
        <p class="quiet subtitle">${log === undefined
          ? " "
          : describeLog(log, defaults)}</p>
      </div>
      <${ActionButton} class="main" needs=${NEEDS.append(place)}
        onClick=${() => setDialogKind("produce")}>New record</${ActionButton}>
      <${Menu} label="Actions for ${title}" items=${[
        [
          "Change retention…",
          () => setDialogKind("retention"),
          NEEDS.configure(place),
        ],
        ["Trim…", () => setDialogKind("trim"), NEEDS.deleteRecords(place)],
        ["Delete…", () => setDialogKind("delete"), NEEDS.deleteRecords(place)],
      ]} />
    </div>
    ${renderPollFailure({ data: log, failure })}
    ${log !== undefined && renderRestoreNotices([log])}
    ${log !== undefined && renderPartitionNotice(log)}
    ${renderWithheldNotice(withheldCount)}
    ${name.endsWith(".dead") && html`<${DeadJobLinks} log=${name} />`}
    ${log !== undefined && log.topic === undefined &&
      renderTopicTabs({ name, partitionCount: 1 }, "records")}
    <${Records} key=${readKey} kind="log" name=${name} title=${title}
      topic=${log?.topic} />
    ${dialogKind !== undefined && log !== undefined && html`
      <${LogDialog} kind=${dialogKind} log=${log} onClose=${() =>
        setDialogKind(undefined)} />
    `}
  `;
}

/** Returns the name of a topic, or describes the partition if the topic has several. */
function formatTitle(log: LogInfo): string {
  return log.topic === undefined
    ? log.name
    : describePartition(toPartition(log));
}

/** Renders a link to the topic, if the log is one of several partitions. */
function renderPartitionNotice({ topic, partition, partitionCount }: LogInfo) {
  if (topic === undefined) return undefined;
  const count = formatCount(partitionCount ?? 0);
  return html`
    <p
      class="notice info">This page covers only partition ${partition}. The topic${" "}
      ${renderTopicLink(topic)} has ${count} partitions.</p>
  `;
}

/** Renders links to the queues that keep the records of their dead jobs in this log. */
function DeadJobLinks({ log }: { readonly log: string }) {
  const { data: queues = [] } = useQueues();
  return queues
    .filter((queue) => queue.deadLog === log && countDeadJobs(queue) > 0)
    .map((queue) => {
      const text = `Retry or discard ${
        pluralize(countDeadJobs(queue), "dead job")
      }`;
      const link = html`<a href=${formatQueueLink(queue, "dead")}>${text}</a>`;
      return html`<p class="notice">${link} of ${
        describeQueuePartition(queue)
      }.</p>`;
    });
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
  }${formatHiddenBytes(log)}; keeps ${formatRetention(log, defaults)}${
    describeCompaction(log)
  }`;
}

function describeCompaction({ settings, hasHiddenSettings }: LogInfo): string {
  if (hasHiddenSettings || settings?.compaction === undefined) return "";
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
  const subject = describePartition(toPartition(log));
  if (kind === "produce") {
    return html`
      <${ProduceDialog} kind="log" name=${name} title=${formatTitle(log)}
        topic=${log.topic}
        isCompacted=${log.settings
          ?.compaction?.enabled === true}
        onClose=${onClose} />
    `;
  }
  if (kind === "retention") {
    return html`<${RetentionDialog} log=${log} onClose=${onClose} />`;
  }
  const change: Change = kind === "trim"
    ? {
      title: `Trim ${subject}`,
      description:
        "Deletes the oldest records for all consumers. The remaining offsets do not change.",
      confirmLabel: "Trim",
      method: "proglog.v1.Admin/Trim",
      request: { log: name, beforeOffset: beforeOffset || "0" },
    }
    : {
      title: `Delete ${subject}`,
      description:
        "Permanently deletes its records, its settings and the positions of its readers.",
      confirmLabel: "Delete",
      method: "proglog.v1.Logs/Delete",
      request: { name },
    };
  const handleDone = () => {
    if (kind === "delete") location.hash = "#topics";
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
