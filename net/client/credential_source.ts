/** Keeps a client's credentials up to date with their files. */
import { X509Certificate } from "node:crypto";
import { statSync } from "node:fs";
import { describeExpiredCa } from "../../certs/material.ts";
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { getFileSignature } from "../os/files.ts";
import {
  type CredentialOptions,
  type Credentials,
  loadCredentials,
} from "./credentials.ts";

/** The minimum time between two reads of the files. */
const RELOAD_INTERVAL_MS = 1_000;
/** The time after a change during which the files may still be incomplete. */
const ROTATION_GRACE_MS = 5_000;

/**
 * The current credentials of a client. While the files are unusable, as they are in
 * the middle of a rotation, the previous credentials remain in use. A usable CA file
 * always applies.
 */
export class CredentialSource {
  readonly #options: CredentialOptions;
  readonly #clock: Clock;
  #credentials: Credentials;
  /** The error of the last read, if it failed. */
  #reloadError: ProglogError | undefined;
  #nextReloadMs: number;
  /** The time at which a read last had a different result than the one before. */
  #changedMs = -Infinity;
  /** The signature of the TLS files just before they were last read. */
  #reloadedSignature: string;
  #nextPollMs = -Infinity;

  /** Reads the credentials. Throws a `ProglogError` if they are unusable. */
  constructor(options: CredentialOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#reloadedSignature = getSignature(options);
    this.#credentials = loadCredentials(options, clock.wallMs());
    this.#nextReloadMs = isReloadable(options)
      ? clock.monotonicMs() + RELOAD_INTERVAL_MS
      : Infinity;
  }

  /** Returns the bearer token for a new request, if there is one. */
  getToken(): string | undefined {
    if (this.#options.tokenFile !== undefined) this.#reload();
    return this.#credentials.token;
  }

  /** Reports whether the client certificate or the CAs of a connection are no longer current. */
  isReplaced(tls: Credentials["tls"]): boolean {
    this.#reloadIfChanged();
    const current = this.#credentials.tls;
    return tls?.cert !== current?.cert || tls?.ca !== current?.ca;
  }

  /** Reports whether one of the CAs of a connection has been removed from the CA file. */
  hasLostCa(tls: Credentials["tls"]): boolean {
    const [former, current = ""] = [tls?.ca, this.#credentials.tls?.ca];
    if (former === undefined || former === current) return false;
    return former.split("-----").some((part) => !current.includes(part.trim()));
  }

  /**
   * Opens a connection with the current TLS material.
   *
   * @throws {ProglogError} `unauthenticated` if the certificate has expired or the
   *   handshake is rejected. Shortly after the files have changed, the code is
   *   `unavailable` instead, so that the caller retries.
   */
  async connect<T>(dial: (tls: Credentials["tls"]) => Promise<T>): Promise<T> {
    this.#reload();
    try {
      this.#checkExpiry();
      return await dial(this.#credentials.tls);
    } catch (error) {
      const cause = this.#explainRejection(error);
      if (!isProglogError(cause, "unauthenticated")) throw cause;
      if (this.#clock.monotonicMs() >= this.#changedMs + ROTATION_GRACE_MS) {
        throw cause;
      }
      const { message, details } = cause;
      throw new ProglogError("unavailable", message, {
        details,
        outcome: "not_done",
        cause,
      });
    }
  }

  /** Names an expired CA of the client certificate, for which an agent just disconnects. */
  #explainRejection(cause: unknown): unknown {
    const isRejected = isProglogError(cause) &&
      cause.details["kind"] === "handshake_closed";
    if (!isRejected) return cause;
    const problem = describeExpiredCa(
      this.#credentials.tls ?? {},
      this.#clock.wallMs(),
    );
    if (problem === undefined) return cause;
    return new ProglogError(
      "unauthenticated",
      `Cannot use the client certificate: ${problem}`,
      {
        details: { kind: "own_certificate" },
        cause,
      },
    );
  }

  /** Reloads the TLS files if they have changed, which is far cheaper to check. */
  #reloadIfChanged(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < Math.max(this.#nextPollMs, this.#nextReloadMs)) return;
    this.#nextPollMs = nowMs + RELOAD_INTERVAL_MS;
    if (getSignature(this.#options) !== this.#reloadedSignature) this.#reload();
  }

  #reload(): void {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#nextReloadMs) return;
    this.#nextReloadMs = nowMs + RELOAD_INTERVAL_MS;
    const previousState = this.#state;
    const previousSignature = this.#reloadedSignature;
    this.#reloadedSignature = getSignature(this.#options);
    try {
      this.#credentials = loadCredentials(this.#options, this.#clock.wallMs());
      this.#reloadError = undefined;
    } catch (error) {
      if (!isProglogError(error)) throw error;
      this.#reloadError = error;
      this.#reloadCa();
    }
    // An expiry also changes the result, but starts no rotation.
    if (this.#reloadedSignature === previousSignature) return;
    if (this.#state !== previousState) this.#changedMs = nowMs;
  }

  /** Reloads the CA file alone, so that an unusable key or token keeps no removed CA. */
  #reloadCa(): void {
    const { tls: files } = this.#options;
    const { tls } = this.#credentials;
    if (tls === undefined || files === undefined || !("caFile" in files)) {
      return;
    }
    try {
      const caOnly = { tls: { caFile: files.caFile } };
      const { ca } = loadCredentials(caOnly, this.#clock.wallMs()).tls!;
      this.#credentials = { ...this.#credentials, tls: { ...tls, ca } };
    } catch (error) {
      // `#reloadError` already has the failure of the files.
      if (!isProglogError(error)) throw error;
    }
  }

  /** A string that differs whenever the result of reading the TLS files does. */
  get #state(): string {
    const { tls } = this.#credentials;
    return `${this.#reloadError?.message ?? tls?.cert}${tls?.ca}`;
  }

  /** Throws if the certificate has expired, which an agent would not explain. */
  #checkExpiry(): void {
    const cause = this.#reloadError;
    const cert = this.#credentials.tls?.cert;
    if (cert === undefined) return;
    const expiresMs = Date.parse(new X509Certificate(cert).validTo);
    if (this.#clock.wallMs() < expiresMs) return;
    const expiry = new Date(expiresMs).toISOString();
    const reason = cause === undefined
      ? ""
      : `, and has no usable replacement: ${cause.message}`;
    throw new ProglogError(
      "unauthenticated",
      `The client certificate expired on ${expiry}${reason}`,
      {
        details: { kind: "own_certificate" },
        cause,
      },
    );
  }
}

/** Returns a string that changes when one of the TLS files does. */
function getSignature(options: CredentialOptions): string {
  return listTlsFiles(options).map(getFileSignature).join();
}

function listTlsFiles({ tls }: CredentialOptions): string[] {
  if (tls === undefined) return [];
  const paths = "certFile" in tls ? [tls.certFile, tls.keyFile] : [];
  return "caFile" in tls ? [...paths, tls.caFile] : paths;
}

/** Reports whether the credentials come from regular files. A pipe can be read only once. */
function isReloadable({ tls, token, tokenFile }: CredentialOptions): boolean {
  if (tls === undefined) return false;
  const paths = listTlsFiles({ tls });
  if (token === undefined && tokenFile !== undefined) paths.push(tokenFile);
  return paths.length > 0 &&
    paths.every((path) =>
      statSync(path, { throwIfNoEntry: false })?.isFile() !== false
    );
}
