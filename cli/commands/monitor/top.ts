/**
 * `proglog top`: a live view of nodes, sync latency, throughput, the busiest
 * logs and consumer lag. If stdout is not a terminal, it prints the view once.
 */
import type { AnyCommand } from "../../options/commander.ts";
import { isTerminal, type TerminalSize } from "../../../net/os/terminal.ts";
import { withNodes } from "./cluster_snapshot.ts";
import { FullScreen } from "../../terminal/full_screen.ts";
import {
  addClientOptions,
  type ClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "../../options/options.ts";
import { printJson } from "../../terminal/output.ts";
import { queueJson } from "../../shared/queue_table.ts";
import { ratesOf, type Sample, takeSample, workOf } from "./top_sample.ts";
import { type Order, ORDERS, topLines, type View } from "./top_view.ts";
import { parseDurationMs } from "../../text/units.ts";
import { type Line, pause, printLines } from "../../terminal/lines.ts";

const FOOTER = " q quit  sort logs by: r rate s size n name";
/** The screen size assumed for a pipe, large enough to show everything. */
const ENDLESS = { columns: 200, rows: 1_000 };
/** How long to wait for a response before showing a node as unreachable. */
const PATIENCE_MS = 3_000;
const HISTORY_MAX = 500;

/** Creates the `proglog top` command. */
export function topCommand(): AnyCommand {
  const command = verb("top", {
    summary:
      "show live cluster activity: nodes, rates, busiest logs, consumer lag",
    examples: [
      "proglog top",
      "proglog top --interval 5s",
      "proglog top | head",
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
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      const top = new Top(options, own.opts().interval);
      if (isTerminal("stdout") && !options.json) await top.live();
      else await top.once();
    });
}

/** Samples the cluster and renders the view. */
class Top {
  #options: ClientOptions;
  readonly #intervalMs: number;
  #view: View | undefined;
  #order: Order = "rate";

  constructor(options: ClientOptions, intervalMs: number) {
    const timeoutMs = Math.min(options.timeoutMs, PATIENCE_MS);
    this.#options = { ...options, timeoutMs };
    this.#intervalMs = intervalMs;
  }

  /**
   * Prints the view once. Rates need two samples, so this takes one interval.
   */
  async once(): Promise<void> {
    this.#take(await takeSample(this.#options));
    await pause(this.#intervalMs);
    const view = this.#take(await takeSample(this.#options));
    if (this.#options.json) printJson(topJson(view));
    else printLines(topLines(view, ENDLESS));
  }

  /** Shows the view full-screen until the user quits. */
  async live(): Promise<void> {
    // If the first sample fails, the command exits with the usual error.
    this.#take(await takeSample(this.#options));
    // Warnings would corrupt the full-screen view.
    this.#options = { ...this.#options, isQuiet: true };
    await FullScreen.use({
      draw: (size) => this.#draw(size),
      look: async () => void this.#take(await takeSample(this.#options)),
      intervalMs: this.#intervalMs,
      onKey: (key) => this.#press(key),
      footer: FOOTER,
    });
  }

  #take(now: Sample): View {
    const before = this.#view?.now;
    const rates = [...ratesOf(now, before).values()];
    const rate = rates.reduce((sum, one) => sum + one, 0);
    const history = [...this.#view?.history ?? [], rate].slice(-HISTORY_MAX);
    this.#view = {
      now,
      before,
      history,
      order: this.#order,
      nowMs: Date.now(),
    };
    this.#options = withNodes(this.#options, now.look);
    return this.#view;
  }

  #press(key: string): void {
    const order = ORDERS.find((one) => one.startsWith(key.toLowerCase()));
    if (order === undefined) return;
    this.#order = order;
  }

  #draw(size: TerminalSize): Line[] {
    return this.#view === undefined
      ? []
      : topLines({ ...this.#view, order: this.#order }, size);
  }
}

function topJson({ now, before }: View) {
  const rates = ratesOf(now, before);
  return {
    leader: now.look.leader ?? "",
    nodes: now.look.nodes.map((node) => {
      const work = workOf(node, now, before);
      return {
        name: node.name,
        role: node.role,
        answers: node.status !== undefined,
        ...(work !== undefined && {
          written_bytes_per_second: Math.round(work.writtenPerSecond),
          read_bytes_per_second: Math.round(work.readPerSecond),
          sync_ms_p50: work.syncs.usualMs ?? 0,
          sync_ms_p99: work.syncs.slowMs ?? 0,
        }),
      };
    }),
    logs: now.logs.map(({ name, nextOffset }) => ({
      name,
      next_offset: nextOffset,
      records_per_second: Math.round(rates.get(name) ?? 0),
    })),
    cursors: now.cursors.map(({ log, cursor, lagRecords }) => ({
      log,
      cursor,
      lag_records: lagRecords,
    })),
    queues: now.queues.map(queueJson),
  };
}
