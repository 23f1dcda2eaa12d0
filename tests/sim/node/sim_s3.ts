/**
 * Connects the production S3 client to the simulated bucket. The client builds
 * each HTTP request, and retries and interprets each response. Only the signature
 * and the socket are left out.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type { ObjectStore } from "../../../core/object_store.ts";
import { withDeadline } from "../../../net/store/deadline.ts";
import {
  type ObjectStoreOptions,
  openObjectStore,
} from "../../../net/store/open.ts";
import type {
  HttpRequest,
  HttpResponse,
} from "../../../net/store/s3/http_client.ts";
import { S3Store } from "../../../net/store/s3/s3_store.ts";
import { ARCHIVE_ADDRESS, type SimArchive } from "../world/archive.ts";
import { createClock, createScheduler, type Machine } from "../world/host.ts";
import type { SeededRandom } from "../world/random.ts";

const LOCATION = {
  bucket: "simulated",
  prefix: "archive/",
  endpoint: "http://127.0.0.1",
  region: "simulated",
};
const ROOT_PATH = `/${LOCATION.bucket}/${LOCATION.prefix}`;
const ENVIRONMENT: Readonly<Record<string, string>> = {
  AWS_ACCESS_KEY_ID: "simulated",
  AWS_SECRET_ACCESS_KEY: "simulated",
};
const STALL_TIMEOUT_MS = 1_000;
/** The probability that a failed request gets no response at all. */
const SILENCE_CHANCE = 0.1;
/** The status and the S3 error code of each expected failure. */
const REFUSALS: Readonly<Record<string, readonly [number, string]>> = {
  not_found: [404, "NoSuchKey"],
  already_exists: [412, "PreconditionFailed"],
  corrupt: [416, "InvalidRange"],
};

const utf8 = new TextEncoder();

/** Returns an S3 client for the process on `machine`. */
export function openS3Client(
  archive: SimArchive,
  machine: Machine,
  options: Partial<ObjectStoreOptions> = {},
): ObjectStore {
  const server = new S3Server(archive.open(machine), machine.random);
  return openObjectStore(ARCHIVE_ADDRESS, {
    ...options,
    getEnv: (name) => ENVIRONMENT[name],
    clock: createClock(machine),
    scheduler: createScheduler(machine),
    random: machine.random,
    stallTimeoutMs: STALL_TIMEOUT_MS,
    openBackend: (context) =>
      new S3Store(LOCATION, context, {
        signer: { sign: (request) => Promise.resolve(request) },
        http: {
          send: (request) =>
            withDeadline(context, "the store", () => server.serve(request)),
        },
      }),
  });
}

/** Serves the four operations of S3 from an object store. */
class S3Server {
  readonly #store: ObjectStore;
  readonly #random: SeededRandom;
  #pageCount = 0;

  constructor(store: ObjectStore, random: SeededRandom) {
    this.#store = store;
    this.#random = random;
  }

  /** Handles a request. A failure of the store takes one of three forms. */
  async serve(request: HttpRequest): Promise<HttpResponse> {
    try {
      return await this.#route(request);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      const refusal = REFUSALS[error.code];
      if (refusal !== undefined) return respondWithError(...refusal);
      if (this.#random.chance(SILENCE_CHANCE)) return new Promise(() => {});
      if (this.#random.chance(0.5)) return respondWithError(503, "SlowDown");
      throw new ProglogError("unavailable", "the connection was closed");
    }
  }

  async #route(
    { method, url, headers, body }: HttpRequest,
  ): Promise<HttpResponse> {
    const key = decodeURIComponent(url.pathname.slice(ROOT_PATH.length));
    if (method === "PUT") {
      const ifAbsent = headers["if-none-match"] === "*";
      await this.#store.put(key, body!, { ifAbsent });
      return respond(200, new Uint8Array(0), { etag: '"0"' });
    }
    if (method === "DELETE") {
      await this.#store.delete(key);
      return respond(204, new Uint8Array(0));
    }
    return url.search === ""
      ? this.#get(key, headers["range"])
      : this.#list(url.searchParams);
  }

  async #get(key: string, range: string | undefined): Promise<HttpResponse> {
    if (range === undefined) return respond(200, await this.#store.get(key));
    const [position, last] = range.match(/\d+/g)!.map(Number);
    const length = last - position + 1;
    return respond(206, await this.#store.get(key, { position, length }), {
      "content-range": `bytes ${position}-${last}/*`,
    });
  }

  async #list(query: URLSearchParams): Promise<HttpResponse> {
    const { objects, nextToken } = await this.#store.list(
      query.get("prefix")!.slice(LOCATION.prefix.length),
      query.get("continuation-token")?.replace(/^\d+:/, ""),
    );
    const contents = objects.map(({ key, sizeBytes }) =>
      `<Contents><Key>${LOCATION.prefix}${key}</Key><Size>${sizeBytes}</Size></Contents>`
    );
    // The number makes the token of an empty page differ from the previous one.
    const end = nextToken === undefined
      ? "<IsTruncated>false</IsTruncated>"
      : `<IsTruncated>true</IsTruncated><NextContinuationToken>${++this
        .#pageCount}:${nextToken}</NextContinuationToken>`;
    const xml = `<ListBucketResult>${end}${
      contents.join("")
    }</ListBucketResult>`;
    return respond(200, utf8.encode(xml));
  }
}

function respond(
  status: number,
  body: Uint8Array,
  headers: Record<string, string> = {},
): HttpResponse {
  const length = { "content-length": String(body.length) };
  return { status, body, headers: { ...headers, ...length } };
}

function respondWithError(status: number, code: string): HttpResponse {
  return respond(status, utf8.encode(`<Error><Code>${code}</Code></Error>`));
}
