/**
 * Obtains AWS credentials from static keys, from a web identity token (IRSA),
 * or from a container credential service (EKS Pod Identity), in that order of
 * precedence. Instance metadata is never queried.
 */
import { ProglogError } from "../../../core/errors.ts";
import { isLoopback } from "../../auth/loopback.ts";
import type { StoreContext } from "../types.ts";
import { getAwsHost, readFileSetting, readSetting } from "./environment.ts";
import type { HttpClient } from "./http_client.ts";
import { findText, sanitize } from "./response_text.ts";

/** The hosts of the EKS and ECS credential agents, which do not use TLS. */
const CONTAINER_AGENT_HOSTS: readonly string[] = [
  "169.254.170.23",
  "[fd00:ec2::23]",
  "169.254.170.2",
];
/** The STS errors with status 400 that a retry may resolve. */
const TRANSIENT_STS_CODES: readonly string[] = [
  "IDPCommunicationError",
  "Throttling",
];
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

/** The dependencies of `fetchCredentials`. */
export interface CredentialSource {
  readonly context: StoreContext;
  readonly http: HttpClient;
  /** The region of the archive, for STS if the environment names none. */
  readonly region: string;
}

/**
 * Returns new credentials from the first source that is configured. Token files
 * are read on every call, because Kubernetes rotates them. Rejects with
 * `permission_denied`, or with `unavailable` if a retry may succeed.
 */
export async function fetchCredentials(
  source: CredentialSource,
): Promise<Credentials> {
  const { context } = source;
  const isSet = (name: string): boolean =>
    readSetting(context, name) !== undefined;
  if (isSet("AWS_ACCESS_KEY_ID") || isSet("AWS_SECRET_ACCESS_KEY")) {
    return readStaticKeys(context);
  }
  if (isSet("AWS_WEB_IDENTITY_TOKEN_FILE")) {
    return await assumeRoleWithWebIdentity(source);
  }
  if (isSet("AWS_CONTAINER_CREDENTIALS_FULL_URI")) {
    return await fetchContainerCredentials(source);
  }
  throw deniedError(
    "no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use IRSA or EKS Pod Identity",
  );
}

/** Reports whether a container's authorization token may be sent to `url`. */
export function isTrustedContainerUrl({ protocol, hostname }: URL): boolean {
  return protocol === "https:" || isLoopback(hostname) ||
    CONTAINER_AGENT_HOSTS.includes(hostname);
}

function readStaticKeys(context: StoreContext): Credentials {
  const accessKeyId = requireSetting(context, "AWS_ACCESS_KEY_ID");
  const secretAccessKey = requireSetting(context, "AWS_SECRET_ACCESS_KEY");
  const sessionToken = readSetting(context, "AWS_SESSION_TOKEN");
  checkPrintable(accessKeyId, { name: "AWS_ACCESS_KEY_ID" });
  if (sessionToken) checkPrintable(sessionToken, { name: "AWS_SESSION_TOKEN" });
  return { accessKeyId, secretAccessKey, sessionToken, expiresAtMs: Infinity };
}

async function assumeRoleWithWebIdentity(
  source: CredentialSource,
): Promise<Credentials> {
  const { context, http } = source;
  const role = requireSetting(context, "AWS_ROLE_ARN");
  const url = getStsUrl(source);
  const token = await readToken(context, "AWS_WEB_IDENTITY_TOKEN_FILE");
  const form = new URLSearchParams({
    Action: "AssumeRoleWithWebIdentity",
    Version: "2011-06-15",
    RoleArn: role,
    RoleSessionName: readSetting(context, "AWS_ROLE_SESSION_NAME") ?? "proglog",
    WebIdentityToken: token,
  });
  const { status, body } = await http.send({
    method: "POST",
    url,
    headers: { "content-type": "application/x-www-form-urlencoded" },
    body: new TextEncoder().encode(form.toString()),
  });
  const xml = new TextDecoder().decode(body);
  if (status !== 200) {
    const code = findText(xml, "Code") ?? `HTTP ${status}`;
    const text = `${code}: ${findText(xml, "Message") ?? "no message"}`;
    throw new ProglogError(
      isTransient(status) || TRANSIENT_STS_CODES.includes(code)
        ? "unavailable"
        : "permission_denied",
      `STS at ${url.origin} issued no credentials for the role ${role} (${
        sanitize(text, [token])
      })`,
    );
  }
  return toTemporaryCredentials(url, {
    AccessKeyId: findText(xml, "AccessKeyId")?.trim(),
    SecretAccessKey: findText(xml, "SecretAccessKey")?.trim(),
    Token: findText(xml, "SessionToken")?.trim(),
    Expiration: findText(xml, "Expiration")?.trim(),
  });
}

function getStsUrl({ context, region }: CredentialSource): URL {
  const name = "AWS_ENDPOINT_URL_STS";
  if (readSetting(context, name) !== undefined) return readUrl(context, name);
  return new URL(`https://${getAwsHost("sts", region)}`);
}

async function fetchContainerCredentials(
  { context, http }: CredentialSource,
): Promise<Credentials> {
  const url = readUrl(context, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
  if (!isTrustedContainerUrl(url)) {
    throw deniedError(
      `AWS_CONTAINER_CREDENTIALS_FULL_URI must use https://, a loopback address or the address of the Pod Identity agent, not ${url.origin}`,
    );
  }
  const token = await readContainerToken(context);
  const headers = token === undefined ? {} : { authorization: token };
  const { status, body } = await http.send({ method: "GET", url, headers });
  const text = new TextDecoder().decode(body);
  if (status !== 200) {
    throw new ProglogError(
      isTransient(status) ? "unavailable" : "permission_denied",
      `the credential service at ${url.origin} issued no credentials (HTTP ${status}: ${
        (status >= 400 && sanitize(text, [token])) || "no message"
      })`,
    );
  }
  return toTemporaryCredentials(url, parseJsonObject(text));
}

async function readContainerToken(
  context: StoreContext,
): Promise<string | undefined> {
  const name = "AWS_CONTAINER_AUTHORIZATION_TOKEN";
  if (readSetting(context, `${name}_FILE`) !== undefined) {
    return await readToken(context, `${name}_FILE`);
  }
  const token = readSetting(context, name);
  if (token !== undefined) checkPrintable(token, { name });
  return token;
}

/** Returns the token in the file that the variable `name` refers to. */
async function readToken(context: StoreContext, name: string): Promise<string> {
  const path = requireSetting(context, name);
  const token = await readFileSetting(context, {
    name,
    path,
    errorCode: "permission_denied",
  });
  if (token === "") throw deniedError(`${path} (${name}) is empty`);
  checkPrintable(token, { name: `${path} (${name})` });
  return token;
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

function toTemporaryCredentials(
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

function requireSetting(context: StoreContext, name: string): string {
  const value = readSetting(context, name);
  if (value !== undefined) return value;
  throw deniedError(`the credentials are incomplete: ${name} is not set`);
}

function readUrl(context: StoreContext, name: string): URL {
  const url = URL.parse(requireSetting(context, name));
  if (url !== null && /^https?:$/.test(url.protocol)) return url;
  throw deniedError(`${name} is not an http:// or https:// URL`);
}

function checkPrintable(value: string, { name }: { name: string }): void {
  if (PRINTABLE_ASCII.test(value)) return;
  throw deniedError(`${name} must be one line of printable ASCII characters`);
}

function isTransient(status: number): boolean {
  return status >= 500 || status === 429 || status === 408;
}

function deniedError(reason: string): ProglogError {
  return new ProglogError("permission_denied", reason);
}
