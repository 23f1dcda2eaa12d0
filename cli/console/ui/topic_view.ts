/** The page of one topic: its records, partitions, consumer groups and settings. */
import { useState } from "preact/hooks";
import { call } from "./api.ts";
import {
  formatBytes,
  formatCount,
  formatHiddenBytes,
  formatRecordsInRange,
  pluralize,
} from "./format.ts";
import { GroupTable } from "./groups_view.ts";
import { ActionButton, Readable, renderDenial } from "./guard.ts";
import {
  formatLastRecord,
  isRestoredOrCopied,
  listPartitions,
} from "./last_record.ts";
import { formatPartitionLink, renderTopicTabs } from "./links.ts";
import { Menu } from "./menu.ts";
import type { LogInfo, Partition, Topic } from "./messages.ts";
import { NEEDS } from "./needs.ts";
import { usePolling } from "./polling.ts";
import { ProduceDialog } from "./produce_dialog.ts";
import { Records } from "./records.ts";
import { renderRestoreNotices } from "./restore_notice.ts";
import { ScheduleTable } from "./schedule_table.ts";
import { formatRetention, type RetentionDefaults } from "./summary.ts";
import { type Column, renderTable } from "./table.ts";
import {
  ConfigureTopicDialog,
  DeleteTopicDialog,
  GrowTopicDialog,
} from "./topic_dialogs.ts";
import { renderWithheldNotice } from "./transaction_table.ts";
import {
  html,
  renderPollStatus,
  renderProperties,
  renderTitle,
} from "./view.ts";

const POLL_INTERVAL_MS = 3_000;
const DIALOGS = {
  configure: ConfigureTopicDialog,
  grow: GrowTopicDialog,
  delete: DeleteTopicDialog,
};

type DialogKind = "produce" | keyof typeof DIALOGS;

/** A topic, and the log of its partition 0, which has the settings that are in effect. */
interface TopicState {
  readonly topic: Topic;
  readonly log: LogInfo;
  /** The logs of the partitions by name, if they are shown and a restore or a copy has written them. */
  readonly partitionLogs: ReadonlyMap<string, readonly LogInfo[]>;
}

interface Props {
  readonly name: string;
  /** The open tab in lower case. Defaults to "records". */
  readonly tab: string | undefined;
  readonly defaults: RetentionDefaults | undefined;
}

/** Renders the page of a topic. */
export function TopicView(props: Props) {
  return html`
    <${Readable} needs=${NEEDS.viewTopic({
      log: props.name,
    })} noun="this topic">
      <${TopicPage} ...${props} />
      </${Readable}>
  `;
}

function TopicPage({ name, tab = "records", defaults }: Props) {
  const place = { log: name };
  const [dialogKind, setDialogKind] = useState<DialogKind>();
  const includePartitions = tab === "partitions";
  const { data: state, failure } = usePolling(
    () => loadTopic({ name, includePartitions }),
    POLL_INTERVAL_MS,
    [includePartitions, dialogKind],
  );
  const open = (kind: DialogKind) => () => setDialogKind(kind);
  const close = () => setDialogKind(undefined);
  const subtitle = state ? describeTopic(state, defaults) : " ";
  return html`
    <div class="head">
      <div>
        ${renderTitle("Topics", name)}
        <p class="quiet subtitle">${subtitle}</p>
      </div>
      ${state && html`
        <${ActionButton} class="main" needs=${NEEDS.append(place)}
          onClick=${open("produce")}>New record</${ActionButton}>
        <${Menu} label="Actions for ${name}" items=${[
          ["Change settings…", open("configure"), NEEDS.configure(place)],
          ["Add partitions…", open("grow"), NEEDS.addPartitions(place)],
          ["Delete…", open("delete"), NEEDS.deleteRecords(place)],
        ]} />
      `}
    </div>
    ${renderPollStatus({ data: state, failure })}
    ${state && renderRestoreNotices([state.log])}
    ${renderWithheldNotice(Number(state?.topic.withheldCount ?? 0))}
    ${state && renderTopicTabs(state.topic, tab)}
    ${state && renderTab(state, { tab, defaults, open })}
    ${state && dialogKind === "produce" && html`
      <${ProduceDialog} kind="topic" name=${name}
        isCompacted=${isCompacted(state)} onClose=${close} />
    `}
    ${state && dialogKind && dialogKind !== "produce" &&
      html`<${DIALOGS[dialogKind]} topic=${state.topic} onClose=${close} />`}
  `;
}

async function loadTopic(
  request: { readonly name: string; readonly includePartitions: boolean },
): Promise<TopicState> {
  const topic = await call<Topic>("proglog.v1.Topics/Describe", request);
  const { name } = topic;
  const log = await call<LogInfo>("proglog.v1.Logs/Describe", { name });
  const logs = request.includePartitions && isRestoredOrCopied(log)
    ? await listPartitions({ prefix: name })
    : [];
  return { topic, log, partitionLogs: Map.groupBy(logs, (it) => it.name) };
}

function isCompacted({ log }: TopicState): boolean {
  return log.settings?.compaction?.enabled === true;
}

/** Reports whether some offsets of a topic may have no record. */
function hasGaps(state: TopicState): boolean {
  return state.topic.mayHaveGaps || isCompacted(state);
}

function describeTopic(state: TopicState, defaults: Props["defaults"]): string {
  const { partitionCount, recordCount, sizeBytes } = state.topic;
  const bound = hasGaps(state) && recordCount !== "0" ? "up to " : "";
  const totals = [
    pluralize(partitionCount, "partition"),
    bound + pluralize(Number(recordCount), "record"),
    formatBytes(Number(sizeBytes)) + formatHiddenBytes(state.topic),
  ].join(", ");
  return `${totals}; keeps ${formatTopicRetention(state, defaults)}`;
}

function formatTopicRetention(
  { topic: { partitionCount }, log }: TopicState,
  defaults: Props["defaults"],
): string {
  return formatRetention({ ...log, partitionCount }, defaults);
}

interface TabOptions extends Pick<Props, "tab" | "defaults"> {
  /** Returns a handler that opens a dialog. */
  readonly open: (kind: DialogKind) => () => void;
}

function renderTab(state: TopicState, options: TabOptions) {
  const { name, id, partitions } = state.topic;
  switch (options.tab) {
    case "partitions":
      return renderTable({
        label: "Partitions",
        noun: "partition",
        columns: createPartitionColumns(name, {
          mayHaveGaps: hasGaps(state),
          logs: state.partitionLogs,
        }),
        items: partitions,
        getKey: ({ partition }) => partition,
      });
    case "groups":
      return html`<${GroupTable} topic=${name} />`;
    case "settings":
      return [
        renderSettings(state, options),
        html`
          <${Readable} needs=${NEEDS.read({ log: name })} noun="the schedules">
            <${ScheduleTable} topic=${name} />
            </${Readable}>
        `,
      ];
    default:
      // The key restarts the read if the topic is deleted and created again.
      return html`<${Records} key=${id} kind="topic" name=${name} />`;
  }
}

function createPartitionColumns(
  topic: string,
  options: {
    readonly mayHaveGaps: boolean;
    readonly logs: TopicState["partitionLogs"];
  },
): Column<Partition>[] {
  const renderLink = ({ partition }: Partition) =>
    html`<a href=${
      formatPartitionLink(topic, partition)
    } aria-label="Partition ${partition}">${partition}</a>`;
  return [
    ["Partition", "", renderLink],
    ["Records", "number", (item) => formatRecordsInRange(item, options)],
    ["Start", "number wide", (item) => formatCount(Number(item.lowestOffset))],
    ["End", "number wide", (item) => formatCount(Number(item.nextOffset))],
    ["Size", "number", (item) => formatBytes(Number(item.sizeBytes))],
    [
      "Last record",
      "number",
      (item) =>
        formatLastRecord(item.appendedMs, options.logs.get(item.log) ?? []),
    ],
  ];
}

function renderSettings(state: TopicState, { defaults, open }: TabOptions) {
  const { name: log, partitionCount, configs } = state.topic;
  if (state.log.hasHiddenSettings) {
    return renderDenial(
      "You cannot see the settings.",
      `Needs \`describe-configs:${log}\``,
    );
  }
  const settings: [string, string][] = [
    ["Partitions", formatCount(partitionCount)],
    ["Keeps", formatTopicRetention(state, defaults)],
    ...Object.entries({ "cleanup.policy": "delete", ...configs }).sort(),
  ];
  return html`
    <section class="card settings" aria-label="Settings">
      ${renderProperties(settings)}
      <p class="quiet">All other settings have their default values.</p>
      <p class="bar">
        <${ActionButton} needs=${NEEDS.configure({ log })}
          onClick=${open("configure")}>Change settings…</${ActionButton}>
        <${ActionButton} needs=${NEEDS.addPartitions({ log })}
          onClick=${open("grow")}>Add partitions…</${ActionButton}>
      </p>
    </section>
  `;
}
