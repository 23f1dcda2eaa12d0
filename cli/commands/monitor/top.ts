/**
 * `proglog cluster top`: a live view of nodes, sync latency, throughput, the busiest
 * logs and consumer lag. If stdout is not a terminal, it prints the view once.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { isTerminal, type TerminalSize } from "../../../net/os/terminal.ts";
import { withNodeAddresses } from "../../shared/cluster_snapshot.ts";
import { FullScreen } from "../../terminal/full_screen.ts";
import {
  addClientOptions,
  type ClientOptions,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { printJson } from "../../terminal/output.ts";
import { queueToJson } from "../../shared/queue_table.ts";
import {
  computeActivity,
  computeLogRates,
  type Sample,
  takeSample,
} from "./top_sample.ts";
import {
  renderTop,
  SORT_ORDERS,
  type SortOrder,
  type TopView,
} from "./top_view.ts";
import { parseDurationMs } from "../../text/units.ts";
import { type Line, pause, printLines } from "../../terminal/lines.ts";

const FOOTER = " q quit  sort topics by: r rate s size n name";
/** The screen size assumed when stdout is not a terminal. */
const NON_TERMINAL_SIZE = { columns: 200, rows: 1_000 };
/** How long to wait for a response before showing a node as unreachable. */
const TIMEOUT_MS = 3_000;
/** Maximum number of past rates kept for the sparkline. */
const HISTORY_MAX = 500;

/** Creates the `proglog cluster top` command. */
export function topCommand(): AnyCommand {
  const command = defineCommand("top", {
    summary:
      "show live cluster activity: nodes, rates, busiest topics, lag of readers",
    examples: [
      "proglog cluster top",
      "proglog cluster top --interval 5s",
      "proglog cluster top | head",
    ],
  });
  return addClientOptions(command)
    .addOption(
      valueOption(
        "--interval <duration>",
        "time between updates",
        parseDurationMs,
      ).default(1_000, "1s"),
    )
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const top = new TopMonitor(options, cmd.opts().interval);
      if (isTerminal("stdout") && !options.json) await top.showLive();
      else await top.printOnce();
    });
}

/** Samples the cluster and renders the view. */
class TopMonitor {
  #options: ClientOptions;
  readonly #intervalMs: number;
  #view: TopView | undefined;
  #order: SortOrder = "rate";

  constructor(options: ClientOptions, intervalMs: number) {
    const timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS);
    this.#options = { ...options, timeoutMs };
    this.#intervalMs = intervalMs;
  }

  /**
   * Prints the view once. Rates need two samples, so this takes one interval.
   */
  async printOnce(): Promise<void> {
    this.#addSample(await takeSample(this.#options));
    await pause(this.#intervalMs);
    const view = this.#addSample(await takeSample(this.#options));
    if (this.#options.json) printJson(viewToJson(view));
    else printLines(renderTop(view, NON_TERMINAL_SIZE));
  }

  /** Shows the view full-screen until the user quits. */
  async showLive(): Promise<void> {
    // If the first sample fails, the command exits with the usual error.
    this.#addSample(await takeSample(this.#options));
    // Warnings would corrupt the full-screen view.
    this.#options = { ...this.#options, isQuiet: true };
    await FullScreen.show({
      draw: (size) => this.#draw(size),
      refresh: async () =>
        void this.#addSample(await takeSample(this.#options)),
      intervalMs: this.#intervalMs,
      onKey: (key) => this.#handleKey(key),
      footer: FOOTER,
    });
  }

  #addSample(current: Sample): TopView {
    const previous = this.#view?.current;
    const rates = [...computeLogRates(current, previous).values()];
    const rate = rates.reduce((sum, value) => sum + value, 0);
    const history = [...this.#view?.history ?? [], rate].slice(-HISTORY_MAX);
    this.#view = {
      current,
      previous,
      history,
      order: this.#order,
      nowMs: Date.now(),
    };
    this.#options = withNodeAddresses(this.#options, current.snapshot);
    return this.#view;
  }

  #handleKey(key: string): void {
    const order = SORT_ORDERS.find((value) =>
      value.startsWith(key.toLowerCase())
    );
    if (order === undefined) return;
    this.#order = order;
  }

  #draw(size: TerminalSize): Line[] {
    return this.#view === undefined
      ? []
      : renderTop({ ...this.#view, order: this.#order }, size);
  }
}

function viewToJson({ current, previous }: TopView) {
  const rates = computeLogRates(current, previous);
  return {
    leader: current.snapshot.leader ?? "",
    ...(current.failure !== undefined && { failure: current.failure }),
    nodes: current.snapshot.nodes.map((node) => {
      const activity = computeActivity(node, current, previous);
      return {
        name: node.name,
        role: node.role,
        answers: node.status !== undefined,
        ...(activity !== undefined && {
          written_bytes_per_second: Math.round(activity.writtenPerSecond),
          read_bytes_per_second: Math.round(activity.readPerSecond),
          sync_ms_p50: activity.syncs.p50Ms ?? 0,
          sync_ms_p99: activity.syncs.p99Ms ?? 0,
        }),
      };
    }),
    logs: current.logs.map(({ name, nextOffset }) => ({
      name,
      next_offset: nextOffset,
      records_per_second: Math.round(rates.get(name) ?? 0),
    })),
    cursors: current.cursors.map(({ log, cursor, lagRecords }) => ({
      log,
      cursor,
      lag_records: lagRecords,
    })),
    queues: current.queues.map(queueToJson),
  };
}
