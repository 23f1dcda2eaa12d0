/** Signs S3 requests with Signature Version 4. Only this file imports aws4fetch. */
import { AwsV4Signer } from "aws4fetch";
import type { Credentials } from "./credentials.ts";
import type { HttpRequest } from "./http_client.ts";

/** A key is derived for each secret and day, so old ones must be evicted. */
const CACHED_KEYS_MAX = 4;

/** Signs the requests for one region. */
export class Signer {
  readonly #region: string;
  readonly #signingKeys = new Map<string, ArrayBuffer>();

  constructor(region: string) {
    this.#region = region;
  }

  /**
   * Returns `request` with its authentication headers. The body is not hashed
   * again: the signature covers it through the Content-MD5 header.
   */
  async sign(
    request: HttpRequest,
    { accessKeyId, secretAccessKey, sessionToken }: Credentials,
    nowMs: number,
  ): Promise<HttpRequest> {
    if (this.#signingKeys.size > CACHED_KEYS_MAX) this.#signingKeys.clear();
    const { headers } = await new AwsV4Signer({
      method: request.method,
      url: request.url.href,
      headers: { ...request.headers },
      accessKeyId,
      secretAccessKey,
      ...(sessionToken !== undefined && { sessionToken }),
      service: "s3",
      region: this.#region,
      datetime: new Date(nowMs).toISOString().replace(/[:-]|\.\d+/g, ""),
      cache: this.#signingKeys,
    }).sign();
    return { ...request, headers: Object.fromEntries(headers) };
  }
}
