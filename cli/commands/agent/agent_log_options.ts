/**
 * The observability options of `proglog agent`: logging, auditing and tracing.
 */
import { Command, Option, type OptionsOf } from "../../options/commander.ts";
import type { AgentOptions } from "../../../net/agent/agent_config.ts";
import { LOG_FORMATS, LOG_LEVELS } from "../../../net/telemetry/logger.ts";
import { valueOption } from "../../options/options.ts";
import { parseWholeNumber } from "../../text/units.ts";

/** Declares the logging, audit and tracing options. */
export function observabilityOptions() {
  return new Command().optionsGroup("Logs and traces:")
    .addOption(
      new Option(
        "--log-level <level>",
        "minimum level to log; unless it is set, a terminal shows only warnings and the main events",
      ).choices(
        LOG_LEVELS,
      ).default("info"),
    )
    .addOption(
      new Option(
        "--audit-file <path>",
        "append a JSON line to this file for each denied request and each administrative change",
      ),
    )
    .addOption(
      new Option(
        "--otlp-endpoint <url>",
        "send request traces to an OTLP collector, such as http://127.0.0.1:4318",
      ),
    )
    .addOption(
      valueOption(
        "--trace-percent <n>",
        "percentage of requests to trace, in addition to those that the client traces",
        (text) => parseWholeNumber(text, { min: 0, max: 100 }),
      ).default(0),
    )
    .addOption(
      new Option("--log-format <format>", "format of log lines").choices(
        LOG_FORMATS,
      ).default("text"),
    );
}

type ObservabilityValues = OptionsOf<typeof observabilityOptions>;

/**
 * Returns the tracing configuration, or undefined if --otlp-endpoint is not
 * set.
 */
export function toTraceOptions(
  values: ObservabilityValues,
): AgentOptions["traces"] {
  const { otlpEndpoint: endpoint, tracePercent } = values;
  return endpoint === undefined
    ? undefined
    : { endpoint, ratio: tracePercent / 100 };
}
