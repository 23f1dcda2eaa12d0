/**
 * Decodes the messages of a text stream for server-sent events. A writer may split a
 * UTF-8 character or a CRLF between two messages, but an event carries only complete
 * characters. Each character is therefore sent with the message that completes it.
 */
import { concatBytes } from "../../../core/bytes.ts";
import type { StreamStore } from "./store.ts";

/** An incomplete UTF-8 character has at most this many bytes. */
const PENDING_BYTES_MAX = 3;
/** Bounds the search through empty records, which gRPC clients can append. */
const LOOKBACK_MESSAGES_MAX = 8;

/** A streaming UTF-8 decoder that can resume at any message. */
export class ResumableTextDecoder {
  /** Without `ignoreBOM`, the runtime drops U+FEFF at the start of later chunks too. */
  readonly #decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  #isAtStart = true;
  #endsWithCarriageReturn = false;

  /**
   * Creates a decoder. `preceding` holds the bytes just before the first
   * message, and is empty at the start of the stream.
   */
  constructor(preceding: Uint8Array) {
    this.decode([preceding], { isLast: false });
  }

  /** Restores the decoder of a reader that has received the messages before `from`. */
  static async resume(
    store: Pick<StreamStore, "read">,
    { name, from, lowestOffset }: {
      readonly name: string;
      readonly from: number;
      readonly lowestOffset: number;
    },
  ): Promise<ResumableTextDecoder> {
    const lookbackStart = Math.max(lowestOffset, from - LOOKBACK_MESSAGES_MAX);
    let tail: Uint8Array = new Uint8Array(0);
    for (let offset = from - 1; offset >= lookbackStart; offset--) {
      const [message] = await store.read(name, { from: offset, bytesMax: 1 });
      if (message === undefined) break;
      tail = concatBytes([message.subarray(-PENDING_BYTES_MAX), tail]);
      if (tail.length >= PENDING_BYTES_MAX) break;
    }
    return new ResumableTextDecoder(tail);
  }

  /**
   * Decodes messages and returns their complete characters. If `isLast` is set,
   * a trailing incomplete character becomes U+FFFD.
   */
  decode(
    messages: readonly Uint8Array[],
    { isLast }: { readonly isLast: boolean },
  ): string {
    const text = this.#decoder.decode(concatBytes(messages), {
      stream: !isLast,
    });
    if (text === "") return "";
    // Skip a byte order mark, and the LF of a CRLF that was sent as a line break.
    const skipsFirstCharacter =
      (this.#isAtStart && text.startsWith("\ufeff")) ||
      (this.#endsWithCarriageReturn && text.startsWith("\n"));
    this.#isAtStart = false;
    this.#endsWithCarriageReturn = text.endsWith("\r");
    return skipsFirstCharacter ? text.slice(1) : text;
  }
}
