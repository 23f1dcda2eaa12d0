/**
 * Obtains the credentials of an EC2 instance's role from the instance metadata
 * service, with the session tokens of IMDSv2.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { StoreContext } from "../types.ts";
import {
  askCredentialService,
  checkPrintable,
  type Credentials,
  type CredentialSource,
  deniedError,
  parseTemporaryCredentials,
  readUrl,
} from "./credentials.ts";
import { readSetting } from "./environment.ts";
import type { HttpClient } from "./http_client.ts";

const ORIGIN_IPV4 = "http://169.254.169.254";
const ORIGIN_IPV6 = "http://[fd00:ec2::254]";
const ROLES_PATH = "/latest/meta-data/iam/security-credentials/";
/** The lifetime of a session token. Each refresh requests a new one. */
const TOKEN_LIFETIME_SECONDS = 300;
/** Matches the name of an IAM role. */
const ROLE_NAME = /^[\w+=,.@-]+$/;

/** Returns new credentials of the role that is attached to this instance. */
export async function fetchInstanceCredentials(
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
