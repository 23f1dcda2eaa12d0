/** The credentials of S3 requests, and the code that all of their sources share. */
import { ProglogError } from "../../../core/errors.ts";
import type { StoreContext } from "../types.ts";
import { readSetting } from "./environment.ts";
import type { HttpClient, HttpRequest } from "./http_client.ts";
import { sanitize } from "./response_text.ts";

/** Matches text that is safe in an HTTP header. */
const PRINTABLE_ASCII = /^[\x20-\x7e]+$/;

/** The credentials with which requests are signed. */
export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string | undefined;
  /** The wall-clock time of expiry, or Infinity for static keys. */
  readonly expiresAtMs: number;
}

/** The dependencies of a source of credentials. */
export interface CredentialSource {
  readonly context: StoreContext;
  readonly http: HttpClient;
  /** The region of the archive, for STS if the environment names none. */
  readonly region: string;
}

/**
 * Sends a request to a credential service, and returns the text of a successful
 * response. The error of any other response does not repeat `secret`.
 */
export async function askCredentialService(
  http: HttpClient,
  request: HttpRequest,
  secret?: string,
): Promise<string> {
  const { status, body } = await http.send(request);
  const text = new TextDecoder().decode(body);
  if (status === 200) return text;
  const message = (status >= 400 && sanitize(text, [secret])) || "no message";
  throw new ProglogError(
    isTransient(status) ? "unavailable" : "permission_denied",
    `the credential service at ${request.url.origin} issued no credentials (HTTP ${status}: ${message})`,
    { details: { status } },
  );
}

/** Returns the credentials in a JSON document from the service at `url`. */
export function parseTemporaryCredentials(url: URL, json: string): Credentials {
  return toTemporaryCredentials(url, parseJsonObject(json));
}

/** Validates the fields that the service at `url` returned. */
export function toTemporaryCredentials(
  url: URL,
  fields: Readonly<Record<string, unknown>>,
): Credentials {
  const invalidField = (name: string): ProglogError =>
    new ProglogError(
      "unavailable",
      `the credentials from ${url.origin} have no valid ${name}`,
    );
  const read = (name: string): string => {
    const value = fields[name];
    if (typeof value === "string" && PRINTABLE_ASCII.test(value)) return value;
    throw invalidField(name);
  };
  const credentials = {
    accessKeyId: read("AccessKeyId"),
    secretAccessKey: read("SecretAccessKey"),
    sessionToken: read("Token"),
    expiresAtMs: Date.parse(read("Expiration")),
  };
  if (Number.isNaN(credentials.expiresAtMs)) throw invalidField("Expiration");
  return credentials;
}

/** Returns a variable that the selected source of credentials needs. */
export function requireSetting(context: StoreContext, name: string): string {
  const value = readSetting(context, name);
  if (value !== undefined) return value;
  throw deniedError(`the credentials are incomplete: ${name} is not set`);
}

/** Returns the URL in the variable `name`. */
export function readUrl(context: StoreContext, name: string): URL {
  const url = URL.parse(requireSetting(context, name));
  if (url !== null && /^https?:$/.test(url.protocol)) return url;
  throw deniedError(`${name} is not an http:// or https:// URL`);
}

/** Throws unless `value` is safe in an HTTP header. */
export function checkPrintable(
  value: string,
  { name }: { name: string },
): void {
  if (PRINTABLE_ASCII.test(value)) return;
  throw deniedError(`${name} must be one line of printable ASCII characters`);
}

/** Reports whether a retry may resolve the status of a credential service. */
export function isTransient(status: number): boolean {
  return status >= 500 || status === 429 || status === 408;
}

/** Returns the error for credentials that a retry cannot obtain. */
export function deniedError(reason: string): ProglogError {
  return new ProglogError("permission_denied", reason);
}

/** Returns the fields of a JSON object, or no fields if `text` is not one. */
function parseJsonObject(text: string): Record<string, unknown> {
  try {
    return { ...JSON.parse(text) };
  } catch {
    // The parser's message quotes the text, which may contain a secret.
    return {};
  }
}
