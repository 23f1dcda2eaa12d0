/**
 * Simulates nodes of a newer version, to test forward compatibility. Their
 * messages have additional fields, and some have a kind that this version does
 * not know.
 */
import { isRepairMessage } from "../../../core/replica/repair/messages.ts";
import type { SimOptions } from "./options.ts";

/**
 * The kind bytes of append and snapshot messages. They cannot be extended,
 * because their last field runs to the end of the message.
 */
const FIXED_LAYOUT_KINDS = [5, 10];
const NEW_KIND = 200;
const NEW_KIND_EVERY = 10;

type Send = (to: string, bytes: Uint8Array) => void;

/**
 * Returns the send function of node `name`. If `newerNodes` is "some", every
 * second node sends like a newer version.
 */
export function createVersionedSend(
  name: string,
  { newerNodes }: Pick<SimOptions, "newerNodes">,
  send: Send,
): Send {
  const isNewer = newerNodes === "some" && name.charCodeAt(0) % 2 === 0;
  if (!isNewer) return send;
  let count = 0;
  return (to, bytes) => {
    if (isRepairMessage(bytes)) return send(to, bytes);
    if (count++ % NEW_KIND_EVERY === 0) {
      const unknownKind = bytes.slice();
      unknownKind[1] = NEW_KIND;
      send(to, unknownKind);
    }
    const isExtensible = !FIXED_LAYOUT_KINDS.includes(bytes[1] ?? 0);
    send(to, isExtensible ? Uint8Array.of(...bytes, 1, 2, 3) : bytes);
  };
}
