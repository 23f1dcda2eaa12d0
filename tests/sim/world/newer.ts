/**
 * What a node of a later version sends: messages with more fields than this
 * version knows, and now and then one of a kind that it does not know at all.
 */
import { isEntryMessage } from "../../../core/replica/repair/entry_messages.ts";
import type { SimOptions } from "./options.ts";

/** Append and snapshot: their last field goes on to the end. */
const WITHOUT_NEW_FIELDS = [5, 10];
const NEW_KIND = 200;
const NEW_KIND_EVERY = 10;

type Send = (to: string, bytes: Uint8Array) => void;

/** Every other node is newer, where any is. */
export function versionOf(
  name: string,
  { newerNodes }: Pick<SimOptions, "newerNodes">,
  send: Send,
): Send {
  const isNewer = newerNodes === "some" && name.charCodeAt(0) % 2 === 0;
  if (!isNewer) return send;
  let count = 0;
  return (to, bytes) => {
    if (isEntryMessage(bytes)) return send(to, bytes);
    if (count++ % NEW_KIND_EVERY === 0) {
      const unheardOf = bytes.slice();
      unheardOf[1] = NEW_KIND;
      send(to, unheardOf);
    }
    const hasRoom = !WITHOUT_NEW_FIELDS.includes(bytes[1] ?? 0);
    send(to, hasRoom ? Uint8Array.of(...bytes, 1, 2, 3) : bytes);
  };
}
