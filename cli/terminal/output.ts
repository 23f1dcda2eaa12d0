/**
 * Text out: results on stdout, failures on stderr in the form
 * `proglog: what happened. What to do next`.
 *
 * A reader may leave before the end (`| head`, `| grep -q`). That ends a verb whose
 * whole work is to print without an end: it prints with `writeOut`. All others print
 * reports with the functions below it, and go on: who reads of an append, a repair or
 * a check must not decide whether it is done, nor what the exit code says.
 */
import { exitProcess } from "../../net/os/process.ts";
import { tryWriteStderr, writeStream } from "../../net/os/terminal.ts";
import { AssertionError } from "../../core/assert.ts";
import { isProglogError } from "../../core/errors.ts";
import { escapeInvisible } from "../../core/names.ts";
import { hintFor } from "./hints.ts";

export const EXIT = { ok: 0, failed: 1, usage: 2, care: 3 } as const;

/** A verb has said all that there is to say: only the exit code is left. */
export class Verdict extends Error {
  readonly exitCode: number;

  constructor(exitCode: number) {
    super(`The command exits with code ${exitCode}`);
    this.exitCode = exitCode;
  }
}

export interface Failure {
  readonly text: string;
  readonly exitCode: number;
}

/**
 * Writes all of it to stdout, and waits while the reader is slow. Without a reader
 * the process ends with 0.
 */
export function writeOut(data: string | Uint8Array): void {
  if (writeStream("stdout", data) === "reader_gone") exitProcess(EXIT.ok);
}

/** A line of a report. Without a reader it is dropped. */
export function printLine(text: string): void {
  writeStream("stdout", `${text}\n`);
}

/** What cannot be seen is escaped, as terminals act on some of it. */
export function printJson(value: unknown): void {
  printLine(jsonText(value));
}

/** The same value, in characters that are all seen. Pure. */
export function jsonText(value: unknown): string {
  return JSON.stringify(value).replace(
    /[\p{C}\p{Zl}\p{Zp}]/gu,
    (character) => character.split("").map(escapedUnit).join(""),
  );
}

/** Names as in the rest of our JSON, and numbers as numbers. Pure. */
export function plainJson(message: unknown): unknown {
  if (typeof message === "bigint") return Number(message);
  if (Array.isArray(message)) return message.map(plainJson);
  if (typeof message !== "object" || message === null) return message;
  return Object.fromEntries(
    Object.entries(message).filter(([name]) => !name.startsWith("$"))
      .map(([name, value]) => [snakeCase(name), plainJson(value)]),
  );
}

function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

function escapedUnit(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** A line with names or words that come from others: it stays one line. */
export function printNames(line: string): void {
  printLine(escapeInvisible(line));
}

/** Writes a failure, which is a whole line already, to stderr. */
export function printError(text: string): void {
  tryWriteStderr(`${text}\n`);
}

/**
 * For remarks and warnings, which must not mix with results. Some are words of a
 * server.
 */
export function printRemark(text: string): void {
  tryWriteStderr(`proglog: ${escapeInvisible(text)}\n`);
}

/** Turns whatever `verb` threw into words and an exit code. Pure. */
export function describeFailure(error: unknown, verb = ""): Failure {
  if (isProglogError(error)) {
    return {
      text: sentence(error.message, hintFor(error, verb)),
      exitCode: EXIT.failed,
    };
  }
  const stack = error instanceof Error
    ? error.stack ?? error.message
    : String(error);
  const what = error instanceof AssertionError
    ? "an assertion failed"
    : "an unexpected error";
  return {
    text:
      `proglog: ${what}, which is a bug in proglog. Please report it with this output:\n${stack}`,
    exitCode: EXIT.failed,
  };
}

function sentence(what: string, hint: string): string {
  const end = what.endsWith("?") ? "" : ".";
  return `proglog: ${escapeInvisible(what.replace(/\.$/, ""))}${end} ${hint}`;
}
