/** Presents an HTTP request as a call to the gRPC handlers and the service. */
import { Metadata } from "../../protocol/grpc/metadata.ts";
import type {
  InterceptedCall,
  Peer,
  ResponseReservation,
} from "../../protocol/grpc/types.ts";
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead, HttpResponse } from "../../protocol/http/types.ts";
import type { MessageEncoding } from "./formats.ts";
import { JSON_BATCH_BYTES_MAX, JSON_RECORDS_MAX } from "./response_writer.ts";

/**
 * The number of slots that an HTTP stream counts against the node's limit on
 * open streams. It needs as much memory as four gRPC streams.
 */
const STREAM_SLOTS = 4;

/** The context of a call that arrived as an HTTP request. */
export class ConnectCall implements InterceptedCall {
  readonly path: string;
  /**
   * The caller. It is the peer of the connection until a token is
   * authenticated.
   */
  peer: Peer;
  readonly deadlineMs: number | undefined;
  readonly signal: AbortSignal;
  readonly trailers = new Metadata();
  readonly reserveResponse?: (bytes: number) => Promise<ResponseReservation>;
  readonly readAdmission: HttpResponse["readAdmission"];
  readonly showsUnsetFields?: boolean;
  readonly recordsMax?: number;
  readonly batchBytesMax?: number;
  readonly streamSlots = STREAM_SLOTS;
  readonly #head: HttpHead;
  #metadata: Metadata | undefined;

  constructor(
    head: HttpHead,
    response: HttpResponse,
    options: {
      readonly deadlineMs: number | undefined;
      readonly signal: AbortSignal;
      readonly encoding: MessageEncoding;
    },
  ) {
    this.#head = head;
    this.path = head.path;
    this.peer = head.peer;
    this.deadlineMs = options.deadlineMs;
    this.signal = options.signal;
    this.readAdmission = response.readAdmission;
    if (options.encoding === "json") {
      this.showsUnsetFields = true;
      this.recordsMax = JSON_RECORDS_MAX;
      this.batchBytesMax = JSON_BATCH_BYTES_MAX;
    }
    if (response.reserveResponse !== undefined) {
      this.reserveResponse = (bytes) => response.reserveResponse!(bytes);
    }
  }

  get isClosed(): boolean {
    return this.signal.aborted;
  }

  get metadata(): Metadata {
    return this.#metadata ??= Metadata.fromHeaders(this.#head.headers);
  }

  /** Returns the value of a request header, or undefined if it is absent. */
  header(name: string): string | undefined {
    return getHeader(this.#head, name);
  }
}
