/** Translates the error responses of S3 into errors that name their cause. */
import { type ErrorCode, ProglogError } from "../../../core/errors.ts";
import { STORE_FULL } from "../../../core/object_store.ts";
import type { StoreOperation } from "../types.ts";
import type { Credentials } from "./credentials.ts";
import type { HttpResponse } from "./http_client.ts";
import { findText, sanitize } from "./response_text.ts";

/** The possible causes of AccessDenied, which does not tell them apart. */
const DENIAL_REASONS: Readonly<Record<StoreOperation, string>> = {
  put:
    "the credentials lack the permission s3:PutObject or kms:GenerateDataKey, or the bucket policy requires --s3-encryption",
  // Without s3:ListBucket, Amazon S3 reports a missing object as AccessDenied.
  get:
    "the credentials lack the permission s3:GetObject, s3:ListBucket or kms:Decrypt",
  list: "the credentials lack the permission s3:ListBucket",
  delete: "the credentials lack the permission s3:DeleteObject",
};

/** The errors with a 4xx status that a retry may resolve. */
const TRANSIENT_CODES: readonly string[] = [
  "BadDigest",
  "ConditionalRequestConflict",
  "IncompleteBody",
  "OperationAborted",
  "RequestTimeout",
];
/** The errors with which MinIO and Ceph report a full disk or an exhausted quota. */
const FULL_CODES: readonly string[] = [
  "QuotaExceeded",
  "XMinioAdminBucketQuotaExceeded",
  "XMinioStorageFull",
];
/** The message with which Garage reports an exhausted quota. Its code is AccessDenied. */
const FULL_MESSAGE = /quota is reached/;
const TOKEN_CODES: readonly string[] = [
  "ExpiredToken",
  "InvalidToken",
  "InvalidTokenId",
  "TokenRefreshRequired",
];

/** The facts about a request that explain its failure. */
export interface FailedRequest {
  readonly operation: StoreOperation;
  readonly bucket: string;
  readonly region: string;
  readonly credentials: Credentials;
  /** The local wall-clock time. */
  readonly nowMs: number;
}

/** A failed attempt, and what may resolve it. */
export interface Failure {
  readonly error: ProglogError;
  readonly remedy: "retry" | "slow_down" | "refresh_credentials" | "none";
}

/** The fields of an error response. A missing field is "". */
interface ErrorResponse {
  readonly status: number;
  readonly code: string;
  /** The region of the bucket. */
  readonly region: string;
  /** The server's wall-clock time, or NaN. */
  readonly dateMs: number;
}

/** Returns the failure that a response with a status of 300 or more reports. */
export function toFailure(
  { status, headers, body }: HttpResponse,
  request: FailedRequest,
): Failure {
  const { secretAccessKey, sessionToken, expiresAtMs } = request.credentials;
  const xml = new TextDecoder().decode(body);
  const clean = (text = ""): string =>
    sanitize(text, [secretAccessKey, sessionToken]);
  const code = findText(xml, "Code")?.trim() ?? "";
  const region = clean(
    findText(xml, "Region") ?? headers["x-amz-bucket-region"]?.toString(),
  );
  const dateMs = Date.parse(headers.date ?? "");
  const isFull = status === 507 || FULL_CODES.includes(code) ||
    FULL_MESSAGE.test(findText(xml, "Message") ?? "");
  const [errorCode, reason] = isFull
    ? ["unavailable", "the store is full"] as const
    : explain({ status, code, region, dateMs }, request);
  const summary = [`HTTP ${status}`, code, findText(xml, "Message")]
    .filter(Boolean).join(", ");
  const error = new ProglogError(errorCode, `${reason} (${clean(summary)})`, {
    details: { status, ...(isFull && { kind: STORE_FULL }) },
  });
  if (isFull) return { error, remedy: "none" };
  if (isThrottled(status, code)) return { error, remedy: "slow_down" };
  if (isTransient(status) || TRANSIENT_CODES.includes(code)) {
    return { error, remedy: "retry" };
  }
  // MinIO reports expired temporary credentials as an unknown access key.
  const isStale = expiresAtMs !== Infinity &&
    (TOKEN_CODES.includes(code) || code === "InvalidAccessKeyId");
  return { error, remedy: isStale ? "refresh_credentials" : "none" };
}

function isThrottled(status: number, code: string): boolean {
  return status === 429 || code === "SlowDown";
}

function explain(
  response: ErrorResponse,
  request: FailedRequest,
): readonly [ErrorCode, string] {
  const { status, code, region } = response;
  if (isTransient(status)) {
    return isThrottled(status, code)
      ? ["unavailable", "the server is throttling requests"]
      : ["unavailable", "the server failed"];
  }
  if (status <= 400 && region !== "" && region !== request.region) {
    return [
      "invalid_argument",
      `the bucket is in the region ${region}, not ${request.region}`,
    ];
  }
  return explainCode(response, request) ?? explainStatus(response, request);
}

function explainCode(
  { status, code, dateMs }: ErrorResponse,
  { operation, bucket, region, nowMs }: FailedRequest,
): readonly [ErrorCode, string] | undefined {
  if (TOKEN_CODES.includes(code)) {
    return ["permission_denied", "the session token is invalid or has expired"];
  }
  switch (code) {
    case "NoSuchKey":
      return status === 404 && (operation === "get" || operation === "delete")
        ? ["not_found", "the object does not exist"]
        : ["invalid_argument", "the endpoint must not include a bucket name"];
    case "NoSuchBucket":
    case "InvalidBucketName":
      return ["invalid_argument", `the bucket ${bucket} does not exist`];
    case "PermanentRedirect":
    case "IllegalLocationConstraintException":
    case "InvalidRegion":
      return ["invalid_argument", `the bucket is not in the region ${region}`];
    case "InvalidAccessKeyId":
      return ["permission_denied", "the access key ID is unknown"];
    case "SignatureDoesNotMatch":
      return [
        "permission_denied",
        "the secret access key is wrong, or a proxy changed the request",
      ];
    case "RequestTimeTooSkewed":
      return ["unavailable", describeClockSkew(nowMs - dateMs)];
    case "InvalidObjectState":
      return [
        "unavailable",
        "the object is in a storage class that must be restored before reading",
      ];
    default:
      return undefined;
  }
}

function explainStatus(
  { status, code }: ErrorResponse,
  { operation }: FailedRequest,
): readonly [ErrorCode, string] {
  if (status < 400) {
    return [
      code === "TemporaryRedirect" ? "unavailable" : "invalid_argument",
      "the server sent a redirect, which is not followed; check the endpoint and the region",
    ];
  }
  if (status === 412) return ["already_exists", "the object exists"];
  if (status === 413) {
    return [
      "unavailable",
      "the object exceeds the size limit of the server or of a proxy",
    ];
  }
  if (status === 416) {
    return ["corrupt", "the object ends before the requested range"];
  }
  if (code === "AccessDenied") {
    return ["permission_denied", DENIAL_REASONS[operation]];
  }
  if (status === 401 || status === 403) {
    return ["permission_denied", "the server denied access"];
  }
  // A 404 from a proxy does not prove that the object is missing.
  return code === ""
    ? ["unavailable", "the response is not from an S3 API; check the endpoint"]
    : ["unavailable", "the server rejected the request"];
}

function describeClockSkew(skewMs: number): string {
  if (Number.isNaN(skewMs)) return "the local clock differs from the server's";
  const seconds = Math.round(Math.abs(skewMs) / 1000);
  const direction = skewMs > 0 ? "ahead of" : "behind";
  return `the local clock is ${seconds} s ${direction} the server's`;
}

function isTransient(status: number): boolean {
  return (status >= 500 && status !== 501) || status === 429 || status === 408;
}
