/**
 * Bearer tokens for callers without a client certificate, such as browsers. The
 * token file has one line per token: its SHA-256 hash, its subject and its
 * expiry time. The token itself is shown once and never stored.
 */
import { Buffer } from "node:buffer";
import { randomBytes, timingSafeEqual } from "node:crypto";
import { checkDate } from "../../core/text/iso_time.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { digestSet } from "./digest.ts";
import { isPlainName, normalizeName, quoteName } from "../../core/names.ts";
import { pathExists, readText, writeAtomically } from "../os/files.ts";
import { type CsvLine, formatCsvLine, parseCsv } from "./csv_lines.ts";
import { type Watch, watchFiles } from "./file_watch.ts";
import { hashToken, TOKEN_PREFIX } from "../token_hash.ts";

export { hashToken };

const TOKEN_BYTES = 32;
const HASH_PATTERN = /^[0-9a-f]{64}$/i;
const TIMESTAMP_PATTERN = /^\d{4}-\d\d-\d\dT\d\d:\d\d[\d:.]*(Z|[+-]\d\d:\d\d)$/;
/**
 * How long tokens stay valid after their file becomes unreadable. The period is
 * limited because the unreadable file may have revoked a token. It is not zero,
 * so that a brief editing mistake does not lock everyone out.
 */
const UNREADABLE_GRACE_MS = 5 * 60_000;

/** A line of the token file. */
export interface TokenEntry {
  /**
   * The token's SHA-256 hash in hex. A prefix of it serves as the token's ID.
   */
  readonly hash: string;
  /** The ACL subject that the token authenticates. */
  readonly subject: string;
  /** The expiry time, in milliseconds since the Unix epoch. */
  readonly untilMs: number;
}

/** The result of parsing a token file. */
interface ParsedTokenFile {
  /** The valid entries, by line number. */
  readonly entries: ReadonlyMap<number, TokenEntry>;
  /** An error that lists the invalid lines, if there are any. */
  readonly problem: ProglogError | undefined;
}

/**
 * Reads a token file. Throws `not_found`, or `invalid_argument` if a line is
 * invalid.
 */
export function readTokens(path: string): TokenEntry[] {
  return [...parseTokensStrictly(path, readTokenFile(path)).values()];
}

function readTokenFile(path: string): string {
  return readText(path, { noun: "token file", kind: "tokens" });
}

/** Parses a token file, and throws if any line is invalid. */
function parseTokensStrictly(
  path: string,
  text: string,
): ParsedTokenFile["entries"] {
  const { entries, problem } = parseTokens(path, text);
  if (problem !== undefined) throw problem;
  return entries;
}

function parseTokens(path: string, text: string): ParsedTokenFile {
  const entries = new Map<number, TokenEntry>();
  const invalidLines: number[] = [];
  let firstReason: string | undefined;
  for (const line of parseCsv(text)) {
    const entry = parseEntry(line);
    if (typeof entry === "string") {
      invalidLines.push(line.number);
      firstReason ??= entry;
    } else entries.set(line.number, entry);
  }
  if (invalidLines.length === 0) return { entries, problem: undefined };
  const lineList = `${invalidLines.length === 1 ? "line" : "lines"} ${
    invalidLines.join(", ")
  }`;
  return {
    entries,
    problem: new ProglogError(
      "invalid_argument",
      `Cannot read ${lineList} of ${path}: ${firstReason}`,
      { details: { path, kind: "tokens" } },
    ),
  };
}

/** Returns the entry on a line, or the reason why the line is invalid. */
function parseEntry({ fields = [] }: CsvLine): TokenEntry | string {
  const [hash = "", subject = "", expiryText = ""] = fields;
  const formatHint = 'expected the format "hash, subject, time"';
  if (fields.length !== 3) return formatHint;
  // Do not include the field in the message: it may be a token that was pasted
  // by mistake.
  if (!HASH_PATTERN.test(hash)) {
    return `${formatHint}, where the hash has 64 hexadecimal digits`;
  }
  if (!isPlainName(subject)) {
    return `${quoteName(subject)} is not a valid user name`;
  }
  const untilMs = TIMESTAMP_PATTERN.test(expiryText)
    ? Date.parse(expiryText)
    : NaN;
  if (Number.isNaN(untilMs)) {
    return `${formatHint}, with a time such as 2030-01-31T08:30:00Z`;
  }
  return checkDate(expiryText) ??
    { hash: hash.toLowerCase(), subject: normalizeName(subject), untilMs };
}

/**
 * Creates a token, appends its hash to the file, and returns the token. The
 * file is created if necessary.
 */
export function issueToken(
  path: string,
  { subject, untilMs }: { subject: string; untilMs: number },
): string {
  if (!isPlainName(subject)) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot issue a token to ${quoteName(subject)}: it is not a valid name`,
    );
  }
  const token = createToken();
  const text = pathExists(path) ? readTokenFile(path).trimEnd() : "";
  parseTokensStrictly(path, text);
  const expiryText = new Date(untilMs).toISOString();
  writeTokenFile(path, [
    ...text === "" ? [] : [text],
    formatCsvLine([hashToken(token), normalizeName(subject), expiryText]),
  ]);
  return token;
}

/** Returns a new random token without storing it. */
export function createToken(): string {
  return TOKEN_PREFIX + randomBytes(TOKEN_BYTES).toString("base64url");
}

/** Compares two tokens in constant time. */
export function isSameToken(candidate: string, token: string): boolean {
  const [candidateHash, tokenHash] = [candidate, token].map((text) =>
    Buffer.from(hashToken(text))
  );
  return timingSafeEqual(candidateHash!, tokenHash!);
}

/**
 * Removes the tokens whose subject is `name`. If `name` has at least 8
 * characters, it also removes those whose hash starts with it. Returns the
 * removed entries. Comments and other lines are kept.
 */
export function revokeTokens(path: string, name: string): TokenEntry[] {
  const text = readTokenFile(path);
  const isSelected = ({ hash, subject }: TokenEntry) =>
    subject === normalizeName(name) ||
    (name.length >= 8 && hash.startsWith(name));
  const revoked = new Map(
    [...parseTokensStrictly(path, text)].filter(([, entry]) =>
      isSelected(entry)
    ),
  );
  const keptLines = text.trimEnd().split("\n")
    .filter((_, index) => !revoked.has(index + 1));
  if (revoked.size > 0) writeTokenFile(path, keptLines);
  return [...revoked.values()];
}

function writeTokenFile(path: string, lines: readonly string[]): void {
  const text = lines.map((line) => `${line}\n`).join("");
  writeAtomically({ path, text, mode: 0o600 });
}

/** The outcome of reloading the token file. */
export type TokenReloadResult =
  | { readonly kind: "loaded" }
  /** The valid lines were loaded. Tokens on invalid lines are rejected. */
  | { readonly kind: "partly_loaded"; readonly error: Error }
  /** The previous tokens stay valid for a grace period. */
  | { readonly kind: "unreadable"; readonly error: Error };

/** Authenticates tokens against a token file. */
export class TokenStore {
  readonly #clock: Pick<Clock, "wallMs">;
  #entriesByHash: ReadonlyMap<string, TokenEntry>;
  #generation = 0;
  /** The time at which the next token expires. */
  #nextExpiryMs = 0;
  #digest: string | undefined;

  constructor(path: string, clock: Pick<Clock, "wallMs">) {
    this.#clock = clock;
    this.#entriesByHash = indexByHash(readTokens(path));
  }

  /**
   * A counter that increases whenever a token may have expired or been revoked,
   * so that cached results can be invalidated.
   */
  get generation(): number {
    const nowMs = this.#clock.wallMs();
    if (nowMs >= this.#nextExpiryMs) {
      this.#generation += 1;
      const expiries = [...this.#entriesByHash.values()].map(({ untilMs }) =>
        untilMs
      );
      this.#nextExpiryMs = expiries.filter((expiryMs) => expiryMs > nowMs)
        .reduce(
          (earliestMs, expiryMs) => Math.min(earliestMs, expiryMs),
          Infinity,
        );
    }
    return this.#generation;
  }

  /**
   * Returns the subject of a token's hash; undefined if it is unknown, revoked or
   * expired.
   */
  findSubjectByHash(hash: string): string | undefined {
    const entry = this.#entriesByHash.get(hash);
    if (entry === undefined) return undefined;
    return entry.untilMs > this.#clock.wallMs() ? entry.subject : undefined;
  }

  /** Returns the expiry of a token's hash; undefined if it is unknown or revoked. */
  findExpiryMs(hash: string): number | undefined {
    return this.#entriesByHash.get(hash)?.untilMs;
  }

  /** A digest of the loaded tokens, which reveals none of their hashes. */
  get digest(): string {
    return this.#digest ??= digestSet(this.#entriesByHash.values());
  }

  /** Returns all entries, including expired ones. */
  list(): Iterable<TokenEntry> {
    return this.#entriesByHash.values();
  }

  /**
   * Reloads the file whenever it changes. A token that no longer has a valid
   * line is revoked, even if the file also has invalid lines.
   */
  watch(options: {
    readonly path: string;
    readonly scheduler: Scheduler;
    readonly onReload: (result: TokenReloadResult) => void;
  }): Watch {
    const { path, scheduler, onReload } = options;
    return watchFiles({
      paths: [path],
      scheduler,
      onSettled: () => {
        const result = this.#reload(path);
        onReload(result);
        return Promise.resolve(result.kind === "loaded" ? "done" : "retry");
      },
    });
  }

  #reload(path: string): TokenReloadResult {
    this.#nextExpiryMs = 0;
    this.#digest = undefined;
    try {
      const { entries, problem } = parseTokens(path, readTokenFile(path));
      this.#entriesByHash = indexByHash(entries.values());
      return problem === undefined
        ? { kind: "loaded" }
        : { kind: "partly_loaded", error: problem };
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const expiryMs = this.#clock.wallMs() + UNREADABLE_GRACE_MS;
      this.#entriesByHash = indexByHash(
        [...this.#entriesByHash.values()].map((entry) => ({
          ...entry,
          untilMs: Math.min(entry.untilMs, expiryMs),
        })),
      );
      return { kind: "unreadable", error };
    }
  }
}

function indexByHash(
  entries: Iterable<TokenEntry>,
): ReadonlyMap<string, TokenEntry> {
  return new Map([...entries].map((entry) => [entry.hash, entry]));
}
