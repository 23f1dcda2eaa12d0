/**
 * One HTTP request and its answer, whatever version brought it: what the faces of
 * the port that are not gRPC stand on. The request is whole when its handler runs.
 */
import type { AnswerGrant, Peer } from "../grpc/types.ts";
import type { HeaderList } from "../http2/types.ts";
import type { Coding } from "./content_coding.ts";

export interface HttpHead {
  readonly method: string;
  /** Without the query: "/log.v1.Log/Produce". */
  readonly path: string;
  /** Behind the "?", as it came; empty without. */
  readonly query: string;
  readonly headers: HeaderList;
  readonly peer: Peer;
}

/** What became of compressed bytes. */
export type Plain =
  | { readonly ok: true; readonly bytes: Uint8Array }
  | { readonly ok: false; readonly reason: "too_large" | "damaged" };

export interface HttpAnswer {
  /** The client has left, or the connection is gone: nothing can be sent. */
  readonly isOver: boolean;
  /** The head is out: it can be refused no more, only ended. */
  readonly isStarted: boolean;
  readonly signal: AbortSignal;
  /** As `ServerCall.answerRoom` of net/protocol/grpc; not there where nobody shares. */
  readonly answerRoom?: (bytes: number) => Promise<AnswerGrant>;
  /** Decompresses a part of the request, within the memory that requests have. */
  decode(bytes: Uint8Array, coding: Coding, bytesMax: number): Promise<Plain>;
  /** The head, once, before anything else. Throws for a value that is no field's. */
  start(status: number, headers: HeaderList): void;
  /**
   * The bytes must not change afterwards. False: await `drained` before the next.
   */
  write(bytes: Uint8Array): boolean;
  /** Whether something may be written now. */
  hasRoom(): boolean;
  /** Rejects when it is over. */
  drained(): Promise<void>;
  end(): void;
}

/** What becomes of a request, told by its head. */
export interface HttpRoute {
  /**
   * A longer body is answered with 413 before the handler runs, also if it grows
   * by decompression; with 0 the server ignores the body.
   */
  readonly bodyBytesMax: number;
  /** Answers, or fails and is answered with 500. */
  readonly handle: (body: Uint8Array, answer: HttpAnswer) => Promise<void>;
}

export type HttpRouter = (head: HttpHead) => HttpRoute;
