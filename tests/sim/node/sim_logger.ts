/** A logger that passes messages to a callback, for traces and checkers. */
import type { LogFields, RootLogger } from "../../../net/telemetry/logger.ts";

type MessageHandler = (message: string, fields: LogFields) => void;

/**
 * Returns a logger that calls `onMessage` for every message above debug level,
 * with `baseFields` added.
 */
export function simLogger(
  onMessage: MessageHandler,
  baseFields: LogFields = {},
): RootLogger {
  const line = (message: string, fields: LogFields = {}) =>
    onMessage(message, { ...baseFields, ...fields });
  return {
    settings: { level: "info" },
    recent: [],
    debug: () => {},
    info: line,
    warn: line,
    error: line,
    isEnabled: (level) => level !== "debug",
  };
}

/** Formats log fields as "name=value" pairs on one line. */
export function renderFields(fields: LogFields): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${renderValue(value)}`)
    .join(" ");
}

/** Formats an object or an array as JSON, and an error or a scalar as text. */
function renderValue(value: unknown): string {
  const isStructured = typeof value === "object" && !(value instanceof Error);
  return isStructured ? JSON.stringify(value) : String(value);
}
