/**
 * Obtains AWS credentials from static keys, from a web identity token (IRSA),
 * or from a container credential service (EKS Pod Identity or ECS), in that
 * order of precedence. Instance metadata is queried only if the settings select
 * it, and is then the only source.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { isLoopback } from "../../auth/loopback.ts";
import { isValidRegion } from "../address.ts";
import type { StoreContext } from "../types.ts";
import {
  askCredentialService,
  checkPrintable,
  type Credentials,
  type CredentialSource,
  deniedError,
  isTransient,
  parseTemporaryCredentials,
  readUrl,
  requireSetting,
  toTemporaryCredentials,
} from "./credentials.ts";
import {
  findRegionSetting,
  getAwsHost,
  readFileSetting,
  readSetting,
} from "./environment.ts";
import type { HttpClient } from "./http_client.ts";
import { findText, sanitize } from "./response_text.ts";

const FULL_URI = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
const RELATIVE_URI = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
/** The credential agent of ECS, to which `RELATIVE_URI` is relative. */
const ECS_AGENT_ORIGIN = "http://169.254.170.2";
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

/**
 * Returns new credentials from the first source that is configured. Token files
 * are read on every call, because Kubernetes rotates them. Rejects with
 * `permission_denied`, or with `unavailable` if a retry may succeed.
 */
export async function fetchCredentials(
  source: CredentialSource,
): Promise<Credentials> {
  const { context } = source;
  if (context.usesInstanceRole) return await fetchInstanceCredentials(source);
  const isSet = (name: string): boolean =>
    readSetting(context, name) !== undefined;
  if (isSet("AWS_ACCESS_KEY_ID") || isSet("AWS_SECRET_ACCESS_KEY")) {
    return readStaticKeys(context);
  }
  if (isSet("AWS_WEB_IDENTITY_TOKEN_FILE")) {
    return await assumeRoleWithWebIdentity(source);
  }
  if (isSet(FULL_URI) || isSet(RELATIVE_URI)) {
    return await fetchContainerCredentials(source);
  }
  throw deniedError(
    "no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, use IRSA, EKS Pod Identity or an ECS task role, or pass --s3-credentials ec2",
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

/**
 * Returns the URL of STS. It is in the region where this process runs, because
 * a private network reaches no other, wherever the bucket is.
 */
function getStsUrl({ context, region }: CredentialSource): URL {
  const name = "AWS_ENDPOINT_URL_STS";
  if (readSetting(context, name) !== undefined) return readUrl(context, name);
  const local = findRegionSetting(context)?.value ?? "";
  const host = getAwsHost("sts", isValidRegion(local) ? local : region);
  return new URL(`https://${host}`);
}

async function fetchContainerCredentials(
  { context, http }: CredentialSource,
): Promise<Credentials> {
  const url = getContainerUrl(context);
  const token = await readContainerToken(context);
  const headers = token === undefined ? {} : { authorization: token };
  const request = { method: "GET", url, headers } as const;
  const json = await askCredentialService(http, request, token);
  return parseTemporaryCredentials(url, json);
}

/** Returns the URL of the credentials. The relative URI has precedence, as in the AWS SDKs. */
function getContainerUrl(context: StoreContext): URL {
  const path = readSetting(context, RELATIVE_URI);
  if (path !== undefined) {
    // Any other first character could change the host.
    if (!path.startsWith("/")) {
      throw deniedError(`${RELATIVE_URI} must start with "/"`);
    }
    return new URL((context.ecsAgentOrigin ?? ECS_AGENT_ORIGIN) + path);
  }
  const url = readUrl(context, FULL_URI);
  if (isTrustedContainerUrl(url)) return url;
  throw deniedError(
    `${FULL_URI} must use https://, a loopback address or the address of the Pod Identity agent, not ${url.origin}`,
  );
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

const ORIGIN_IPV4 = "http://169.254.169.254";
const ORIGIN_IPV6 = "http://[fd00:ec2::254]";
const ROLES_PATH = "/latest/meta-data/iam/security-credentials/";
/** The lifetime of a session token. Each refresh requests a new one. */
const TOKEN_LIFETIME_SECONDS = 300;
/** Matches the name of an IAM role. */
const ROLE_NAME = /^[\w+=,.@-]+$/;

/**
 * Returns new credentials of the role that is attached to this EC2 instance. They
 * come from the instance metadata service, with the session tokens of IMDSv2.
 */
async function fetchInstanceCredentials(
  { context, http }: CredentialSource,
): Promise<Credentials> {
  const service = getMetadataUrl(context);
  const token = await fetchSessionToken(http, service);
  const get = (path: string): Promise<string> =>
    askCredentialService(http, {
      method: "GET",
      url: new URL(path, service),
      headers: { "x-aws-ec2-metadata-token": token },
    }, token);
  const roles = await get(ROLES_PATH).catch((error: unknown) => {
    if (isProglogError(error) && error.details.status === 404) return "";
    throw error;
  });
  const role = roles.trim();
  if (!ROLE_NAME.test(role)) {
    throw deniedError("this EC2 instance has no IAM role");
  }
  return parseTemporaryCredentials(service, await get(ROLES_PATH + role));
}

/** Returns the URL of the metadata service that the environment selects. */
export function getMetadataUrl(context: StoreContext): URL {
  const read = (name: string): string | undefined =>
    readSetting(context, name)?.toLowerCase();
  if (read("AWS_EC2_METADATA_DISABLED") === "true") {
    throw deniedError(
      "--s3-credentials is ec2, but AWS_EC2_METADATA_DISABLED forbids requests for instance metadata",
    );
  }
  const name = "AWS_EC2_METADATA_SERVICE_ENDPOINT";
  if (read(name) !== undefined) return readUrl(context, name);
  return new URL(read(`${name}_MODE`) === "ipv6" ? ORIGIN_IPV6 : ORIGIN_IPV4);
}

async function fetchSessionToken(
  http: HttpClient,
  service: URL,
): Promise<string> {
  const text = await askCredentialService(http, {
    method: "PUT",
    url: new URL("/latest/api/token", service),
    headers: {
      "x-aws-ec2-metadata-token-ttl-seconds": `${TOKEN_LIFETIME_SECONDS}`,
    },
    body: new Uint8Array(),
  }).catch((error: unknown) => {
    if (!isProglogError(error) || "status" in error.details) throw error;
    // With a hop limit of 1, the response does not reach a container.
    throw new ProglogError(
      error.code,
      `the instance metadata service does not respond: ${error.message}; in a container, the instance needs a metadata hop limit of 2`,
    );
  });
  const token = text.trim();
  checkPrintable(token, { name: `the token from ${service.origin}` });
  return token;
}
