/**
 * Maps the stream IDs of the gossip state machine to open transport streams. It
 * performs the requested stream operations and passes received data back.
 */
import { unreachable } from "../../core/assert.ts";
import type { StreamWork } from "../../core/swim/swim_state.ts";
import type { GossipStream, GossipTransport, StreamHandler } from "./types.ts";

/** Receives the data and close events of all streams. */
export interface StreamsHandler {
  onData(streamId: number, bytes: Uint8Array): void;
  onClose(streamId: number, reason: string): void;
}

/** The open streams of a gossip node. */
export class GossipStreams {
  readonly #handler: StreamsHandler;
  readonly #streams = new Map<number, GossipStream>();

  constructor(handler: StreamsHandler) {
    this.#handler = handler;
  }

  /** Registers an inbound stream and returns the handler for its events. */
  add(streamId: number, stream: GossipStream): StreamHandler {
    this.#streams.set(streamId, stream);
    return this.#createHandler(streamId);
  }

  /** Performs one stream operation that the state machine has requested. */
  perform(work: StreamWork, transport: GossipTransport): void {
    const { streamId } = work;
    switch (work.kind) {
      case "open": {
        const stream = transport.open(work.to, this.#createHandler(streamId));
        this.#streams.set(streamId, stream);
        return stream.write(work.bytes);
      }
      case "send":
        return this.#streams.get(streamId)?.write(work.bytes);
      case "close":
        this.#streams.get(streamId)?.end();
        this.#streams.delete(streamId);
        return;
      default:
        return unreachable(work);
    }
  }

  /** Drops all streams without closing them. */
  clear(): void {
    this.#streams.clear();
  }

  #createHandler(streamId: number): StreamHandler {
    return {
      data: (bytes) => this.#handler.onData(streamId, bytes),
      closed: (reason) => {
        this.#handler.onClose(streamId, reason);
        this.#streams.delete(streamId);
      },
    };
  }
}
