/** Encodes a message that proglog receives from Go peers but never sends. */
import { MsgpackWriter } from "../../../../core/swim/wire/msgpack_writer.ts";
import { MESSAGE_TYPE } from "../../../../core/swim/wire/swim_messages.ts";

/** Encodes a user message for a stream, where it has a length header. */
export function encodeUserStream(payload: Uint8Array): Uint8Array {
  return new MsgpackWriter().byte(MESSAGE_TYPE.user).map(1)
    .text("UserMsgLen").integer(payload.length).bytes(payload).finish();
}
