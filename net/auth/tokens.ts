/**
 * Tokens for callers without a certificate: a browser, a job. A file has a line
 * for each, "SHA-256 of the token, subject, last moment"; the token itself is
 * seen once, when it is issued.
 */
import { Buffer } from "node:buffer";
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { checkDate } from "../../core/calendar.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { isPlainName, normalizeName, quoteName } from "../../core/names.ts";
import { isThere, readText, writeAtomically } from "../os/files.ts";
import { type CsvLine, csvLineOf, csvLinesIn } from "./csv_lines.ts";
import { type Watch, watchFiles } from "./file_watch.ts";

const PREFIX = "proglog_";
const TOKEN_BYTES = 32;
const HASH = /^[0-9a-f]{64}$/i;
const TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d[\d:.]*(Z|[+-]\d\d:\d\d)$/;
/**
 * How long tokens stay in force when their file cannot be read: somebody may have
 * revoked one in it, and a mistake in saving it should not shut out everybody.
 */
const UNREADABLE_GRACE_MS = 5 * 60_000;

export interface TokenEntry {
  /** SHA-256 in hexadecimal digits; its beginning names the token. */
  readonly hash: string;
  /** As in the policy. */
  readonly subject: string;
  readonly untilMs: number;
}

interface TokenLines {
  /** By the number of their line. */
  readonly entries: ReadonlyMap<number, TokenEntry>;
  /** What is wrong with other lines. */
  readonly problem: ProglogError | undefined;
}

/** Throws `not_found`, and `invalid_argument` with the line that is wrong. */
export function readTokens(path: string): TokenEntry[] {
  return [...wholeLines(path, readFile(path)).values()];
}

function readFile(path: string): string {
  return readText(path, { what: "file of tokens", kind: "tokens" });
}

function wholeLines(path: string, text: string): TokenLines["entries"] {
  const { entries, problem } = parseTokens(path, text);
  if (problem !== undefined) throw problem;
  return entries;
}

function parseTokens(path: string, text: string): TokenLines {
  const entries = new Map<number, TokenEntry>();
  const wrong: number[] = [];
  let firstReason: string | undefined;
  for (const line of csvLinesIn(text)) {
    const entry = parseEntry(line);
    if (typeof entry === "string") {
      wrong.push(line.number);
      firstReason ??= entry;
    } else entries.set(line.number, entry);
  }
  if (wrong.length === 0) return { entries, problem: undefined };
  const lines = `${wrong.length === 1 ? "line" : "lines"} ${wrong.join(", ")}`;
  return {
    entries,
    problem: new ProglogError(
      "invalid_argument",
      `Cannot read ${lines} of ${path}: ${firstReason}`,
      { details: { path, kind: "tokens" } },
    ),
  };
}

/** Returns the entry of a line, or the reason why the line is invalid. */
function parseEntry({ fields = [] }: CsvLine): TokenEntry | string {
  const [hash = "", subject = "", until = ""] = fields;
  const form = 'the form is "hash, subject, time"';
  if (fields.length !== 3) return form;
  // The field is not quoted in the message: it may be a token that was pasted here.
  if (!HASH.test(hash)) return `${form}, and a hash has 64 hexadecimal digits`;
  if (!isPlainName(subject)) {
    return `${quoteName(subject)} is not a valid subject`;
  }
  const untilMs = TIME.test(until) ? Date.parse(until) : NaN;
  if (Number.isNaN(untilMs)) {
    return `${form}, with a time such as 2030-01-31T08:30:00Z`;
  }
  return checkDate(until) ??
    { hash: hash.toLowerCase(), subject: normalizeName(subject), untilMs };
}

/** Adds a token to the file, which is made where it is missing; returns it. */
export function issueToken(
  path: string,
  { subject, untilMs }: { subject: string; untilMs: number },
): string {
  if (!isPlainName(subject)) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot issue a token to ${quoteName(subject)}: it is not a name`,
    );
  }
  const token = createToken();
  const text = isThere(path) ? readFile(path).trimEnd() : "";
  wholeLines(path, text);
  const until = new Date(untilMs).toISOString();
  write(path, [
    ...text === "" ? [] : [text],
    csvLineOf([hashOf(token), normalizeName(subject), until]),
  ]);
  return token;
}

/** For a secret that no file keeps, such as the link to a console. */
export function createToken(): string {
  return PREFIX + randomBytes(TOKEN_BYTES).toString("base64url");
}

/** Takes as long for any wrong token. */
export function isSameToken(given: string, token: string): boolean {
  const [a, b] = [given, token].map((text) => Buffer.from(hashOf(text)));
  return timingSafeEqual(a!, b!);
}

/** Takes away all tokens of a subject, or the one whose hash begins so. */
export function revokeTokens(path: string, name: string): TokenEntry[] {
  const text = readFile(path);
  const isMeant = ({ hash, subject }: TokenEntry) =>
    subject === normalizeName(name) ||
    (name.length >= 8 && hash.startsWith(name));
  const gone = new Map(
    [...wholeLines(path, text)].filter(([, entry]) => isMeant(entry)),
  );
  const left = text.trimEnd().split("\n")
    .filter((_, index) => !gone.has(index + 1));
  if (gone.size > 0) write(path, left);
  return [...gone.values()];
}

/** Remarks stay where they are. */
function write(path: string, lines: readonly string[]): void {
  const text = lines.map((line) => `${line}\n`).join("");
  writeAtomically({ path, text, mode: 0o600 });
}

function hashOf(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

/** What became of a file that has changed. */
export type TokenChange =
  | { readonly kind: "taken" }
  /** Tokens of lines that cannot be read are refused. */
  | { readonly kind: "partly_taken"; readonly error: Error }
  /** The old tokens are in force for some minutes more. */
  | { readonly kind: "unreadable"; readonly error: Error };

/** The tokens of a file, as they are now. */
export class TokenBook {
  readonly #clock: Pick<Clock, "wallMs">;
  #byHash: ReadonlyMap<string, TokenEntry>;
  #generation = 0;
  /** When the next token ends. */
  #endsMs = 0;

  constructor(path: string, clock: Pick<Clock, "wallMs">) {
    this.#clock = clock;
    this.#byHash = byHash(readTokens(path));
  }

  /** Grows whenever a token may have ended. */
  get generation(): number {
    const nowMs = this.#clock.wallMs();
    if (nowMs >= this.#endsMs) {
      this.#generation += 1;
      const ends = [...this.#byHash.values()].map(({ untilMs }) => untilMs);
      this.#endsMs = ends.filter((endMs) => endMs > nowMs)
        .reduce((first, endMs) => Math.min(first, endMs), Infinity);
    }
    return this.#generation;
  }

  /** Undefined for a token that is none, or none any more. */
  subjectOf(token: string): string | undefined {
    const entry = this.#byHash.get(hashOf(token));
    if (entry === undefined) return undefined;
    return entry.untilMs > this.#clock.wallMs() ? entry.subject : undefined;
  }

  /**
   * Takes changes of the file over: what has no line in it any more is revoked, also
   * where other lines are broken.
   */
  watch(options: {
    readonly path: string;
    readonly scheduler: Scheduler;
    readonly report: (change: TokenChange) => void;
  }): Watch {
    const { path, scheduler, report } = options;
    return watchFiles({
      paths: [path],
      scheduler,
      onSettled: () => {
        const change = this.#take(path);
        report(change);
        return Promise.resolve(change.kind === "taken" ? "done" : "repeat");
      },
    });
  }

  #take(path: string): TokenChange {
    this.#endsMs = 0;
    try {
      const { entries, problem } = parseTokens(path, readFile(path));
      this.#byHash = byHash(entries.values());
      return problem === undefined
        ? { kind: "taken" }
        : { kind: "partly_taken", error: problem };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const endMs = this.#clock.wallMs() + UNREADABLE_GRACE_MS;
      this.#byHash = byHash(
        [...this.#byHash.values()].map((entry) => ({
          ...entry,
          untilMs: Math.min(entry.untilMs, endMs),
        })),
      );
      return { kind: "unreadable", error };
    }
  }
}

function byHash(
  entries: Iterable<TokenEntry>,
): ReadonlyMap<string, TokenEntry> {
  return new Map([...entries].map((entry) => [entry.hash, entry]));
}
