/** Validates and normalizes the address of an archive, and the keys in it. */
import { fileURLToPath, pathToFileURL } from "node:url";
import { ProglogError } from "../../core/errors.ts";
import type { ArchiveAddress } from "../../core/object_store.ts";

/** Maximum size of each field of an address. */
const FIELD_BYTES_MAX = 255;
/**
 * Matches user information in a URL. A secret key may contain "/", so the
 * authority cannot be relied on to end at the first slash.
 */
const USER_INFO = /^(?:[a-z0-9+]+:\/\/|(?![a-z0-9+]+:\/))[^/@]*(?::.*)?@/i;
const CONTROL_OR_UNPAIRED_SURROGATE = /[\p{Cc}\p{Cs}]/u;
/**
 * Upper case and "_" are allowed for old buckets and for other providers. Bucket
 * and region names become host labels, in which "xn--" is reserved.
 */
const BUCKET_NAME = /^(?!xn--)[a-z0-9][a-z0-9._-]+[a-z0-9]$/i;
const REGION_NAME = /^(?!xn--)[a-z0-9][a-z0-9_-]*$/i;

/** An address as a user typed it. */
export interface ArchiveAddressInput {
  readonly url: string;
  readonly endpoint?: string | undefined;
  readonly region?: string | undefined;
}

/** The parts of an archive's URL. A `prefix` is empty or ends with "/". */
export type ArchiveLocation =
  | { readonly kind: "directory"; readonly path: string }
  | { readonly kind: "s3"; readonly bucket: string; readonly prefix: string };

/**
 * Returns the normalized form of an address. It throws `invalid_argument` with
 * the cause, and never repeats a value that may contain credentials.
 */
export function parseArchiveAddress(
  input: ArchiveAddressInput,
): ArchiveAddress {
  const location = parseArchiveUrl(checkField("URL", input.url));
  const endpoint = checkField("endpoint", input.endpoint ?? "");
  const region = checkField("region", input.region ?? "");
  if (location.kind === "directory") {
    if (endpoint !== "" || region !== "") {
      const field = endpoint !== "" ? "endpoint" : "region";
      throw addressError(field, "it applies only to an s3:// URL");
    }
    const url = checkField("URL", pathToFileURL(location.path).href);
    return { url, endpoint, region };
  }
  if (region !== "" && !isValidRegion(region)) {
    throw addressError("region", "expected a name such as eu-west-1");
  }
  return {
    url: `s3://${location.bucket}/${location.prefix}`.slice(0, -1),
    endpoint: endpoint && checkField("endpoint", normalizeEndpoint(endpoint)),
    region,
  };
}

/** Splits an archive's URL into its parts. Throws `invalid_argument`. */
export function parseArchiveUrl(url: string): ArchiveLocation {
  if (/^s3:\/\//i.test(url)) return parseS3Url(url);
  if (/^file:/i.test(url)) return parseFileUrl(url);
  let hint = "";
  if (url.startsWith("/")) hint = `; for this directory, use file://${url}`;
  if (/^https?:/i.test(url)) hint = "; pass the server's URL as the endpoint";
  throw addressError(
    "URL",
    `expected s3://BUCKET/PREFIX or file:///PATH${hint}`,
  );
}

/** Reports whether `region` can be part of a host name and of a signature. */
export function isValidRegion(region: string): boolean {
  return REGION_NAME.test(region);
}

/**
 * Reports whether `key` can name an object in every kind of store. Its segments
 * must not be empty or start with ".", which is reserved for temporary files.
 */
export function isValidKey(key: string): boolean {
  return !CONTROL_OR_UNPAIRED_SURROGATE.test(key) &&
    key.split("/").every((name) => name !== "" && !name.startsWith("."));
}

/** Applies the checks that all fields share, and returns the trimmed value. */
function checkField(field: string, input: string): string {
  const value = input.trim();
  if (USER_INFO.test(value)) {
    throw addressError(
      field,
      "it must not contain credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead",
    );
  }
  if (/[?#]/.test(value)) {
    throw addressError(field, 'it must not contain "?" or "#"');
  }
  if (CONTROL_OR_UNPAIRED_SURROGATE.test(value)) {
    throw addressError(field, "it contains a control character");
  }
  const sizeBytes = new TextEncoder().encode(value).length;
  if (sizeBytes > FIELD_BYTES_MAX) {
    throw addressError(
      field,
      `it has ${sizeBytes} bytes, and the limit is ${FIELD_BYTES_MAX}`,
    );
  }
  return value;
}

/** Parses an S3 URL. As in the AWS CLI, the prefix is not percent-decoded. */
function parseS3Url(url: string): ArchiveLocation {
  const [bucket = "", ...segments] = url.slice("s3://".length)
    .replace(/\/+$/, "").split("/");
  if (bucket === "") throw addressError("URL", "the bucket name is missing");
  if (bucket.includes(":") || bucket.endsWith(".amazonaws.com")) {
    throw addressError(
      "URL",
      "s3:// must be followed by a bucket name; pass the server's URL as the endpoint",
    );
  }
  if (!BUCKET_NAME.test(bucket)) {
    throw addressError("URL", `"${bucket}" is not a valid bucket name`);
  }
  if (bucket.endsWith("--x-s3")) {
    throw addressError("URL", "S3 directory buckets are not supported");
  }
  if (segments.some((name) => ["", ".", ".."].includes(name))) {
    throw addressError(
      "URL",
      'the prefix must not contain an empty, "." or ".." segment',
    );
  }
  const prefix = segments.map((name) => `${name}/`).join("");
  return { kind: "s3", bucket, prefix };
}

function parseFileUrl(url: string): ArchiveLocation {
  if (!/^file:(\/\/(localhost)?\/|\/(?!\/))/i.test(url)) {
    throw addressError(
      "URL",
      "a directory needs three slashes and an absolute path, as in file:///mnt/archive",
    );
  }
  let path: string;
  try {
    path = fileURLToPath(url).replace(/\/+/g, "/").replace(/\/$/, "");
  } catch {
    throw addressError(
      "URL",
      'the path has an invalid percent-encoding; write "%" as %25',
    );
  }
  if (path === "") throw addressError("URL", "the directory is missing");
  if (CONTROL_OR_UNPAIRED_SURROGATE.test(path)) {
    throw addressError("URL", "it contains a control character");
  }
  return { kind: "directory", path };
}

function normalizeEndpoint(endpoint: string): string {
  if (!/^https?:\/\//i.test(endpoint)) {
    throw addressError("endpoint", "it must start with https:// or http://");
  }
  const url = URL.parse(endpoint);
  // A repeated scheme, as in https://http://host, parses as a host and a path.
  if (url === null || url.pathname.startsWith("//")) {
    throw addressError("endpoint", "its host or port is not valid");
  }
  return url.origin + url.pathname.replace(/\/+$/, "");
}

function addressError(field: string, reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Invalid archive ${field}: ${reason}`,
  );
}
