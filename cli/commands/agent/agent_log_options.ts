/**
 * The flags of `proglog agent` by which one sees what it does: log lines, audit,
 * traces.
 */
import { Command, Option, type OptionsOf } from "../../options/commander.ts";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { LOG_FORMATS, LOG_LEVELS } from "../../../net/telemetry/logger.ts";
import { valueOption } from "../../options/options.ts";
import { parseWholeNumber } from "../../text/units.ts";

export function logOptions() {
  return new Command()
    .addOption(
      new Option("--log-level <level>", "lowest level to log").choices(
        LOG_LEVELS,
      ).default("info"),
    )
    .addOption(
      new Option(
        "--audit-file <path>",
        "file for one JSON line for each denied call and each change by an operator",
      ),
    )
    .addOption(
      new Option(
        "--otlp-endpoint <url>",
        "collector for traces of calls, such as http://127.0.0.1:4318",
      ),
    )
    .addOption(
      valueOption(
        "--trace-percent <n>",
        "share of calls to trace, besides those whose caller is traced",
        (text) => parseWholeNumber(text, { min: 0, max: 100 }),
      ).default(0),
    )
    .addOption(
      new Option("--log-format <format>", "for people or for machines").choices(
        LOG_FORMATS,
      ).default("text"),
    );
}

type LogValues = OptionsOf<typeof logOptions>;

/** Undefined without a collector. */
export function tracesOf(values: LogValues): AgentOptions["traces"] {
  const { otlpEndpoint: endpoint, tracePercent } = values;
  return endpoint === undefined
    ? undefined
    : { endpoint, ratio: tracePercent / 100 };
}
