/**
 * Output helpers. Results go to stdout, and errors go to stderr in the form
 * `proglog: what happened. What to do next`.
 *
 * The reader of stdout may exit early, as in `| head` or `| grep -q`. A command
 * whose only job is to print uses `writeOut`, which then exits. All other
 * commands use the print functions, which drop the output and continue: a
 * closed pipe must not interrupt an append, a repair or a check, nor change its
 * exit code.
 */
import { exitProcess } from "../../net/os/process.ts";
import {
  isTerminal,
  tryWriteStderr,
  writeStream,
} from "../../net/os/terminal.ts";
import { AssertionError } from "../../core/assert.ts";
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { escapeInvisible } from "../../core/names.ts";
import { findHint } from "./hints.ts";

/** The exit codes of the CLI. */
export const EXIT = { ok: 0, failed: 1, usage: 2, needsAttention: 3 } as const;

/**
 * An error that sets the exit code without printing a message. A command throws
 * it after printing its own result.
 */
export class ExitError extends Error {
  readonly exitCode: number;

  constructor(exitCode: number) {
    super(`The command exits with code ${exitCode}`);
    this.exitCode = exitCode;
  }
}

/** The message and exit code of a failed command. */
export interface Failure {
  readonly text: string;
  readonly exitCode: number;
}

/**
 * Writes to stdout, blocking while the reader is slow. Exits with code 0 if the
 * reader has closed the pipe.
 */
export function writeOut(data: string | Uint8Array): void {
  if (writeStream("stdout", data) === "reader_gone") exitProcess(EXIT.ok);
}

/**
 * Prints a line to stdout. The line is dropped if the reader has closed the
 * pipe.
 */
export function printLine(text: string): void {
  writeStream("stdout", `${text}\n`);
}

/** Prints a value as one line of JSON (see {@link toSafeJson}). */
export function printJson(value: unknown): void {
  printLine(toSafeJson(value));
}

/**
 * Serializes a value as JSON, escaping control and other invisible characters
 * that a terminal might interpret.
 */
export function toSafeJson(value: unknown): string {
  return escapeJson(JSON.stringify(value));
}

/** Like `writeOut` for lines of JSON. On a terminal it escapes invisible characters. */
export function writeJsonLines(lines: string): void {
  writeOut(isTerminal("stdout") ? escapeJson(lines) : lines);
}

/** Escapes the invisible characters in lines of JSON. Their values do not change. */
export function escapeJson(lines: string): string {
  return lines.replace(
    /(?!\n)[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => character.split("").map(escapeCodeUnit).join(""),
  );
}

/**
 * Converts a protobuf message or other object to plain JSON data: keys become
 * snake_case, bigints become numbers, and protobuf's `$` fields are dropped.
 */
export function toPlainJson(message: unknown): unknown {
  if (typeof message === "bigint") return Number(message);
  if (Array.isArray(message)) return message.map(toPlainJson);
  if (typeof message !== "object" || message === null) return message;
  return Object.fromEntries(
    Object.entries(message).filter(([name]) => !name.startsWith("$"))
      .map(([name, value]) => [toSnakeCase(name), toPlainJson(value)]),
  );
}

/** Converts a name from camelCase to snake_case. */
export function toSnakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

function escapeCodeUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/**
 * Prints a line that may contain untrusted text, escaping control characters.
 */
export function printEscaped(line: string): void {
  printLine(escapeInvisible(line));
}

/** Prints an already formatted message to stderr. */
export function printError(text: string): void {
  tryWriteStderr(`${text}\n`);
}

/**
 * Prints a notice or warning to stderr with the prefix "proglog: ". Control
 * characters are escaped, because the text may come from a server.
 */
export function printNotice(text: string): void {
  tryWriteStderr(`proglog: ${escapeInvisible(text)}\n`);
}

/**
 * Returns the message and exit code for an error thrown by a command. Anything
 * other than a ProglogError is reported as a bug, with its stack trace.
 */
export function describeFailure(error: unknown, commandName = ""): Failure {
  if (isProglogError(error)) {
    return {
      text: formatError(formatMessage(error), findHint(error, commandName)),
      exitCode: EXIT.failed,
    };
  }
  const stack = error instanceof Error
    ? error.stack ?? error.message
    : String(error);
  const summary = error instanceof AssertionError
    ? "an assertion failed"
    : "an unexpected error";
  return {
    text:
      `proglog: ${summary}, which is a bug in proglog. Please report it with this output:\n${stack}`,
    exitCode: EXIT.failed,
  };
}

/** Returns the message of an error as the CLI prints it. */
function formatMessage({ message, details }: ProglogError): string {
  // Nodes add a prefix to the leader's `unavailable`. The details of a failed transfer
  // show that the leader has responded.
  if ("transfer_target" in details) {
    return message.replace(
      /^.*the request to the leader failed: /,
      "",
    );
  }
  // Agents use the name of the action as the verb, and programs may compare their message.
  return message.replace(
    "not permitted to admin the cluster",
    "not permitted to administer the cluster",
  );
}

function formatError(summary: string, hint: string): string {
  const punctuation = summary.endsWith("?") ? "" : ".";
  return `proglog: ${
    escapeInvisible(summary.replace(/\.$/, ""))
  }${punctuation} ${hint}`.trimEnd();
}
