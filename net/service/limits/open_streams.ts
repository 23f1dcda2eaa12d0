/**
 * Bounds the streams that are open on a node: each takes memory for as long as it
 * lasts, also while it only waits. When all places are taken, a new stream is refused
 * and the open ones go on.
 */
import { ProglogError } from "../../../core/errors.ts";
import { STREAMS_MAX, STREAMS_PER_SUBJECT_MAX } from "../../../core/limits.ts";
import type {
  BidiHandler,
  MethodHandler,
  Methods,
  ServerCall,
  ServerStreamHandler,
} from "../../protocol/grpc/types.ts";
import type { StatusError } from "../../protocol/grpc/status.ts";
import { toStatusError } from "../../rpc/error_status.ts";

/** Some stream ends all the time. */
const RETRY_MS = 1_000;

/** What opening a stream leaves behind, for each place that it takes. */
const PLACE_BYTES = 8 * 1024;

export class OpenStreams {
  /** Places that each subject has taken; also of calls that a peer passes on. */
  readonly #taken = new Map<string, number>();
  #allTaken = 0;
  readonly #ofSubject = tooMany(
    `one subject may have ${STREAMS_PER_SUBJECT_MAX}`,
  );
  readonly #ofAll = tooMany(`all together may have ${STREAMS_MAX}`);
  readonly #onBytes: (count: number) => void;

  /** `onBytes`: opening or refusing a stream used `count` bytes, which are free again. */
  constructor(onBytes: (count: number) => void) {
    this.#onBytes = onBytes;
  }

  /** The same methods, each of whose streams takes a place. */
  counted(methods: Methods): Methods {
    return new Map([...methods].map(([path, method]) => [
      path,
      this.#counted(method),
    ]));
  }

  #counted(method: MethodHandler): MethodHandler {
    switch (method.kind) {
      case "unary":
        return method;
      case "server_stream": {
        const { handle } = method;
        const counted: ServerStreamHandler = (request, sink, call) =>
          this.#within(call, () => handle(request, sink, call));
        return { ...method, handle: counted };
      }
      case "bidi": {
        const { handle } = method;
        const counted: BidiHandler = (requests, sink, call) =>
          this.#within(call, () => handle(requests, sink, call));
        return { ...method, handle: counted };
      }
    }
  }

  async #within(
    call: ServerCall,
    handle: () => Promise<void>,
  ): Promise<void> {
    const { subject = "" } = call.peer;
    const { streamSlots: places = 1 } = call;
    this.#onBytes(places * PLACE_BYTES);
    this.#take(subject, places);
    try {
      await handle();
    } finally {
      this.#giveBack(subject, places);
    }
  }

  #take(subject: string, places: number): void {
    const taken = (this.#taken.get(subject) ?? 0) + places;
    if (taken > STREAMS_PER_SUBJECT_MAX) {
      throw this.#ofSubject;
    }
    if (this.#allTaken + places > STREAMS_MAX) {
      throw this.#ofAll;
    }
    this.#taken.set(subject, taken);
    this.#allTaken += places;
  }

  #giveBack(subject: string, places: number): void {
    const left = (this.#taken.get(subject) ?? 0) - places;
    if (left > 0) this.#taken.set(subject, left);
    else this.#taken.delete(subject);
    this.#allTaken -= places;
  }
}

/** Made once: a refusal must not cost what it refuses. */
function tooMany(limit: string): StatusError {
  return toStatusError(
    new ProglogError(
      "overloaded",
      `Cannot open one more stream on this node: ${limit}; try again later, or on another node`,
      { outcome: "not_done", details: { retry_after_ms: RETRY_MS } },
    ),
  );
}
