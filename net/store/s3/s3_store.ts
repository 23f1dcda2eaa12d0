/**
 * An object store in Amazon S3 or a compatible server. It uses four operations:
 * PutObject, GetObject, ListObjectsV2 and DeleteObject. All of them are
 * idempotent here, so transient failures are retried.
 */
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { type Backoff, backoffMs } from "../../../core/timing/backoff.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  ByteRange,
  ObjectPage,
  PutOptions,
} from "../../../core/object_store.ts";
import { isValidKey, isValidRegion } from "../address.ts";
import { sleep } from "../deadline.ts";
import { PAGE_OBJECTS_MAX, READ_BYTES_MAX, SLICE_BYTES } from "../limits.ts";
import type {
  S3Encryption,
  StoreBackend,
  StoreContext,
  StoreOperation,
} from "../types.ts";
import { CredentialCache } from "./credential_cache.ts";
import { fetchCredentials } from "./credential_sources.ts";
import { findRegionSetting, getAwsHost } from "./environment.ts";
import { type Failure, toFailure } from "./failures.ts";
import {
  HttpClient,
  type HttpRequest,
  type HttpResponse,
} from "./http_client.ts";
import { findElements, findText } from "./response_text.ts";
import { Signer } from "./signer.ts";

const REGION_DEFAULT = "us-east-1";
const ATTEMPTS_MAX = 4;
/** The limit while the server throttles requests. The backoffs add up to several seconds. */
const THROTTLED_ATTEMPTS_MAX = 9;
/** No retry starts later than this many stall timeouts after the request. */
const RETRY_WINDOW_TIMEOUTS = 2;
const BACKOFF: Backoff = { initialMs: 100, maxMs: 1000, jitterFraction: 0.5 };
const LISTING_BYTES_MAX = 8 * 1024 * 1024;
/** Matches the bucket names that Amazon's wildcard certificate covers. */
const HOST_LABEL = /^[a-z0-9-]{3,63}$/;

/** The location of an archive in S3. */
export interface S3Location {
  readonly bucket: string;
  /** The prefix of all keys, which is empty or ends with "/". */
  readonly prefix: string;
  /** The URL of the server, or "" for Amazon S3. */
  readonly endpoint: string;
  /** The region, or "" for the default. */
  readonly region: string;
}

/** The steps of a request that wait for real I/O, and that simulators replace. */
export interface S3Transport {
  readonly http: Pick<HttpClient, "send">;
  readonly signer: Pick<Signer, "sign">;
}

/** Stores objects below a prefix of a bucket. */
export class S3Store implements StoreBackend {
  readonly #location: S3Location;
  readonly #bucketUrl: string;
  readonly #context: StoreContext;
  readonly #http: S3Transport["http"];
  readonly #credentials: CredentialCache;
  readonly #signer: S3Transport["signer"];
  #hasWarnedOfVersioning = false;

  constructor(
    location: S3Location,
    context: StoreContext,
    transport?: S3Transport,
  ) {
    const region = location.region || readRegion(context);
    const http = new HttpClient(context);
    this.#location = { ...location, region };
    this.#bucketUrl = getBucketUrl(this.#location);
    this.#context = context;
    this.#http = transport?.http ?? http;
    this.#credentials = new CredentialCache(
      context,
      () => fetchCredentials({ context, http, region }),
    );
    this.#signer = transport?.signer ?? new Signer(region);
  }

  async put(
    key: string,
    bytes: Uint8Array,
    options?: PutOptions,
  ): Promise<void> {
    const { headers } = await this.#send("put", {
      method: "PUT",
      url: this.#getObjectUrl(key),
      headers: {
        "content-type": "application/octet-stream",
        // Some servers ignore the newer checksums, but all verify this one.
        "content-md5": await computeMd5(bytes, this.#context.signal),
        ...getEncryptionHeaders(this.#context.encryption),
        ...(options?.ifAbsent && { "if-none-match": "*" }),
      },
      body: bytes,
    });
    // A web server may report success without having stored anything.
    if (headers.etag === undefined) throw protocolError("it has no ETag");
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    const response = await this.#send("get", {
      method: "GET",
      url: this.#getObjectUrl(key),
      headers: range === undefined ? {} : {
        range: `bytes=${range.position}-${range.position + range.length - 1}`,
      },
      responseBytesMax: Math.min(range?.length ?? Infinity, READ_BYTES_MAX),
    });
    checkObjectResponse(response, range);
    return response.body;
  }

  async list(prefix: string, token?: string): Promise<ObjectPage> {
    const root = this.#location.prefix;
    const query = [
      "list-type=2",
      `max-keys=${PAGE_OBJECTS_MAX}`,
      `prefix=${encodeComponent(root + prefix)}`,
    ];
    if (token) query.push(`continuation-token=${encodeComponent(token)}`);
    const { body } = await this.#send("list", {
      method: "GET",
      url: new URL(`${this.#bucketUrl}?${query.join("&")}`),
      headers: {},
      responseBytesMax: LISTING_BYTES_MAX,
    });
    const page = parseListing(new TextDecoder().decode(body));
    if (token !== undefined && page.nextToken === token) {
      throw protocolError("it repeats the continuation token");
    }
    if (page.objects.some(({ key }) => !key.startsWith(root + prefix))) {
      throw protocolError("it lists a key outside the prefix");
    }
    const objects = page.objects
      .map(({ key, sizeBytes }) => ({ key: key.slice(root.length), sizeBytes }))
      // Other tools leave objects such as folder markers, which end with "/".
      .filter(({ key }) => isValidKey(key));
    return { objects, nextToken: page.nextToken };
  }

  async delete(key: string): Promise<void> {
    let response: HttpResponse;
    try {
      const url = this.#getObjectUrl(key);
      response = await this.#send("delete", {
        method: "DELETE",
        url,
        headers: {},
      });
    } catch (error) {
      // Amazon S3 reports success for a missing object, but some servers do not.
      if (isProglogError(error, "not_found")) return;
      throw error;
    }
    if (response.body.length > 0) throw protocolError("it has a body");
    const isVersioned = response.headers["x-amz-delete-marker"] === "true";
    if (isVersioned && !this.#hasWarnedOfVersioning) {
      this.#hasWarnedOfVersioning = true;
      this.#context.onWarning(
        `The bucket ${this.#location.bucket} is versioned, so it keeps deleted records; add a lifecycle rule that expires noncurrent versions`,
      );
    }
  }

  #getObjectUrl(key: string): URL {
    const segments = (this.#location.prefix + key).split("/");
    return new URL(
      [this.#bucketUrl, ...segments.map(encodeComponent)].join("/"),
    );
  }

  /** Sends a request, with retries, and returns its successful response. */
  async #send(
    operation: StoreOperation,
    request: HttpRequest,
  ): Promise<HttpResponse> {
    const { clock, random, stats, stallTimeoutMs } = this.#context;
    const retryUntilMs = clock.monotonicMs() +
      RETRY_WINDOW_TIMEOUTS * stallTimeoutMs;
    let hasRefreshed = false;
    for (let attempt = 0;; attempt++) {
      const result = await this.#attempt(operation, request);
      if (!("error" in result)) return result;
      const isThrottled = result.remedy === "slow_down";
      const canRetry = isThrottled || result.remedy === "retry" ||
        (result.remedy === "refresh_credentials" && !hasRefreshed);
      const attemptsMax = isThrottled ? THROTTLED_ATTEMPTS_MAX : ATTEMPTS_MAX;
      const hasBudget = attempt + 1 < attemptsMax &&
        clock.monotonicMs() < retryUntilMs;
      if (!canRetry || !hasBudget) throw result.error;
      hasRefreshed ||= result.remedy === "refresh_credentials";
      await sleep(this.#context, backoffMs(attempt, random, BACKOFF));
      stats[operation].retries += 1;
    }
  }

  async #attempt(
    operation: StoreOperation,
    request: HttpRequest,
  ): Promise<HttpResponse | Failure> {
    const { clock } = this.#context;
    try {
      const credentials = await this.#credentials.get();
      const response = await this.#http.send(
        await this.#signer.sign(request, credentials, clock.wallMs()),
      );
      if (response.status < 300) return response;
      const failure = toFailure(response, {
        ...this.#location,
        operation,
        credentials,
        nowMs: clock.wallMs(),
      });
      if (failure.remedy === "refresh_credentials") {
        this.#credentials.invalidate(credentials);
      }
      return failure;
    } catch (error) {
      if (!isProglogError(error, "unavailable")) throw error;
      return { error, remedy: "retry" };
    }
  }
}

/**
 * Returns the URL of a bucket: in virtual-hosted style for Amazon S3 if the name
 * allows it, and otherwise in path style, which needs no DNS record.
 */
export function getBucketUrl({ bucket, endpoint, region }: S3Location): string {
  if (endpoint !== "") return `${endpoint}/${bucket}`;
  const host = getAwsHost("s3", region);
  return HOST_LABEL.test(bucket)
    ? `https://${bucket}.${host}`
    : `https://${host}/${bucket}`;
}

function readRegion(context: StoreContext): string {
  const setting = findRegionSetting(context);
  if (setting === undefined) return REGION_DEFAULT;
  if (isValidRegion(setting.value)) return setting.value;
  throw new ProglogError(
    "invalid_argument",
    `Invalid ${setting.name}: expected a name such as eu-west-1`,
  );
}

function getEncryptionHeaders(
  encryption: S3Encryption | undefined,
): Record<string, string> {
  if (encryption === undefined) return {};
  const { algorithm, kmsKey } = encryption;
  return {
    "x-amz-server-side-encryption": algorithm,
    ...(kmsKey && { "x-amz-server-side-encryption-aws-kms-key-id": kmsKey }),
  };
}

/** Percent-encodes everything except the unreserved characters of RFC 3986. */
function encodeComponent(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/** Returns the MD5 digest in base64, and yields to the event loop as it goes. */
async function computeMd5(
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<string> {
  const hash = createHash("md5");
  for (let position = 0; position < bytes.length; position += SLICE_BYTES) {
    if (position > 0) await setImmediate();
    signal.throwIfAborted();
    hash.update(bytes.subarray(position, position + SLICE_BYTES));
  }
  return hash.digest("base64");
}

/** Throws unless a response contains the entire object, or exactly `range`. */
function checkObjectResponse(
  { status, headers, body }: HttpResponse,
  range: ByteRange | undefined,
): void {
  if (headers["content-type"]?.startsWith("text/html") && !headers.etag) {
    throw protocolError("it is a web page");
  }
  if (!headers["content-length"] && !headers["transfer-encoding"]) {
    throw protocolError("it has no length, so it may be truncated");
  }
  const [, first, total] = /^bytes (\d+)-\d+\/(\d+|\*)$/
    .exec(headers["content-range"] ?? "") ?? [];
  // A server may respond with 200 if the range covers the entire object.
  const isEntireObject = status === 200 && first === undefined;
  const position = isEntireObject ? 0 : Number(first);
  if (range === undefined ? !isEntireObject : position !== range.position) {
    throw protocolError("it does not contain the requested range");
  }
  if (range === undefined || body.length === range.length) return;
  const sizeBytes = isEntireObject ? body.length : Number(total);
  const end = range.position + range.length;
  throw sizeBytes < end
    ? new ProglogError("corrupt", `the object has fewer than ${end} bytes`)
    : protocolError(`it has ${body.length} of ${range.length} bytes`);
}

/** Parses a ListObjectsV2 response. A partial listing is always an error. */
function parseListing(xml: string): ObjectPage {
  const [result] = findElements(xml, "ListBucketResult");
  if (result === undefined) throw protocolError("it is not a listing");
  const objects = findElements(result, "Contents").map((element) => {
    const key = findText(element, "Key");
    const sizeBytes = Number(findText(element, "Size"));
    if (key === undefined || !Number.isSafeInteger(sizeBytes)) {
      throw protocolError("it lists an object without a key or a size");
    }
    return { key, sizeBytes };
  });
  const isTruncated = findText(result, "IsTruncated")?.trim();
  if (isTruncated === "false") return { objects, nextToken: undefined };
  const nextToken = findText(result, "NextContinuationToken") || undefined;
  if (isTruncated === "true" && nextToken === undefined) {
    throw protocolError("it is truncated but has no continuation token");
  }
  return { objects, nextToken };
}

function protocolError(problem: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `the response is not a valid S3 response: ${problem}; check the endpoint`,
  );
}
