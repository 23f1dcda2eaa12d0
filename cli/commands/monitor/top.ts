/**
 * `proglog top`: a cluster at work, redrawn every second: nodes, syncs, rates, the
 * busiest logs and how far readers are. Without a terminal it says it once.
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
/** Of a pipe: all there is. */
const ENDLESS = { columns: 200, rows: 1_000 };
/** After this time a node is shown as silent. */
const PATIENCE_MS = 3_000;
const HISTORY_MAX = 500;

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

  /** Rates take two looks. */
  async once(): Promise<void> {
    this.#take(await takeSample(this.#options));
    await pause(this.#intervalMs);
    const view = this.#take(await takeSample(this.#options));
    if (this.#options.json) printJson(topJson(view));
    else printLines(topLines(view, ENDLESS));
  }

  async live(): Promise<void> {
    // Without any answer the command fails with the usual error.
    this.#take(await takeSample(this.#options));
    // Remarks would be written across the screen.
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
