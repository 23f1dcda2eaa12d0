/** A call as the handlers of gRPC see it, over any HTTP request. */
import { Metadata } from "../../protocol/grpc/metadata.ts";
import type {
  InterceptedCall,
  Peer,
  ResponseReservation,
} from "../../protocol/grpc/types.ts";
import { getHeader } from "../../protocol/http/response.ts";
import type { HttpHead, HttpResponse } from "../../protocol/http/types.ts";
import type { Codec } from "./formats.ts";
import { BATCH_BYTES_MAX, RECORDS_MAX } from "./answers.ts";

/** A stream over HTTP takes the memory of four streams of gRPC. */
const STREAM_PLACES = 4;

export class ConnectCall implements InterceptedCall {
  readonly path: string;
  /** Of the connection, until a token says more. */
  peer: Peer;
  readonly deadlineMs: number | undefined;
  readonly signal: AbortSignal;
  readonly trailers = new Metadata();
  readonly reserveResponse?: (bytes: number) => Promise<ResponseReservation>;
  readonly showsUnsetFields?: boolean;
  readonly recordsMax?: number;
  readonly batchBytesMax?: number;
  readonly streamSlots = STREAM_PLACES;
  readonly #head: HttpHead;
  #metadata: Metadata | undefined;

  constructor(
    head: HttpHead,
    answer: HttpResponse,
    about: {
      readonly deadlineMs: number | undefined;
      readonly signal: AbortSignal;
      readonly codec: Codec;
    },
  ) {
    this.#head = head;
    this.path = head.path;
    this.peer = head.peer;
    this.deadlineMs = about.deadlineMs;
    this.signal = about.signal;
    if (about.codec === "json") {
      this.showsUnsetFields = true;
      this.recordsMax = RECORDS_MAX;
      this.batchBytesMax = BATCH_BYTES_MAX;
    }
    if (answer.reserveResponse !== undefined) {
      this.reserveResponse = (bytes) => answer.reserveResponse!(bytes);
    }
  }

  get isClosed(): boolean {
    return this.signal.aborted;
  }

  get metadata(): Metadata {
    return this.#metadata ??= Metadata.fromHeaders(this.#head.headers);
  }

  header(name: string): string | undefined {
    return getHeader(this.#head, name);
  }
}
