/**
 * The flags of `proglog agent` by which one sees what it does: log lines, audit,
 * traces, the plain port.
 */
import { type AnyCommand, Option } from "./commander.ts";
import type { Endpoint } from "../core/address.ts";
import type { AgentOptions, HttpAddress } from "../net/agent/agent_config.ts";
import { LOG_FORMATS, LOG_LEVELS } from "../net/telemetry/logger.ts";
import { valueOption } from "./options.ts";
import { parseWholeNumber } from "./units.ts";

export function logOptions(): Option[] {
  return [
    new Option("--log-level <level>", "lowest level to log").choices(
      LOG_LEVELS,
    ).default("info"),
    new Option(
      "--audit-file <path>",
      "file for one JSON line for each denied call and each change by an operator",
    ),
    new Option(
      "--otlp-endpoint <url>",
      "collector for traces of calls, such as http://127.0.0.1:4318",
    ),
    valueOption(
      "--trace-percent <n>",
      "share of calls to trace, besides those whose caller is traced",
      (text) => parseWholeNumber(text, { min: 0, max: 100 }),
    ).default(0),
    new Option("--log-format <format>", "for people or for machines").choices(
      LOG_FORMATS,
    ).default("text"),
  ];
}

/** Several agents on one machine need not be told apart to start. */
export function httpAddressOf(command: AnyCommand): HttpAddress | undefined {
  const address: Endpoint | "none" = command.opts()["httpAddr"];
  if (address === "none") return undefined;
  const isDefault = command.getOptionValueSource("httpAddr") === "default";
  return { ...address, ifTaken: isDefault ? "go_without" : "fail" };
}

/** Undefined without a collector. */
export function tracesOf(command: AnyCommand): AgentOptions["traces"] {
  const { otlpEndpoint: endpoint, tracePercent } = command.opts();
  return endpoint === undefined
    ? undefined
    : { endpoint, ratio: tracePercent / 100 };
}
