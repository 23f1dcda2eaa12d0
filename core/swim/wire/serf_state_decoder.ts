/**
 * Decodes Serf's part of a push/pull message. The input is untrusted and can be
 * megabytes long, so every count is checked against a limit before it is used.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  EVENT_RING_SLOT_MESSAGES_MAX,
  NAME_BYTES_MAX,
  PUSH_PULL_NODES_MAX,
} from "../swim_limits.ts";
import { MsgpackReader } from "./msgpack_reader.ts";
import { LAMPORT_MAX } from "./serf_decoder.ts";
import {
  type RecentEvents,
  SERF_TYPE,
  type SerfState,
} from "./serf_messages.ts";

const NAMES_MAX = PUSH_PULL_NODES_MAX;
/**
 * Maximum number of event slots. Serf's default is 512, but peers may have
 * more.
 */
const SLOTS_MAX = 4096;

/**
 * Decodes a Serf state. Returns undefined if it is malformed or has another
 * type byte.
 */
export function decodeSerfState(bytes: Uint8Array): SerfState | undefined {
  if (bytes[0] !== SERF_TYPE.pushPull) return undefined;
  const reader = new MsgpackReader(bytes, 1);
  let [lamportTime, eventTime, queryTime] = [0, 0, 0];
  let statusTimes = new Map<string, number>();
  let leftMembers: string[] = [];
  let events: RecentEvents[] = [];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "LTime") lamportTime = reader.unsigned(LAMPORT_MAX);
    else if (key === "StatusLTimes") statusTimes = readTimes(reader);
    else if (key === "LeftMembers") leftMembers = readNames(reader);
    else if (key === "EventLTime") eventTime = reader.unsigned(LAMPORT_MAX);
    else if (key === "Events") events = readEvents(reader);
    else if (key === "QueryLTime") queryTime = reader.unsigned(LAMPORT_MAX);
    else reader.skip();
  }
  if (!reader.ok) return undefined;
  return {
    lamportTime,
    statusTimes,
    leftMembers,
    eventTime,
    events,
    queryTime,
  };
}

function readTimes(reader: MsgpackReader): Map<string, number> {
  const times = new Map<string, number>();
  for (
    let remaining = reader.map(NAMES_MAX);
    remaining > 0 && reader.ok;
    remaining--
  ) {
    const name = reader.text(NAME_BYTES_MAX);
    times.set(name, reader.unsigned(LAMPORT_MAX));
  }
  return times;
}

function readNames(reader: MsgpackReader): string[] {
  const names: string[] = [];
  for (
    let remaining = reader.array(NAMES_MAX);
    remaining > 0 && reader.ok;
    remaining--
  ) {
    names.push(reader.text(NAME_BYTES_MAX));
  }
  return names;
}

/**
 * Reads the recent events. Serf sends its entire ring buffer, in which most
 * slots are nil.
 */
function readEvents(reader: MsgpackReader): RecentEvents[] {
  const slots: RecentEvents[] = [];
  for (
    let remaining = reader.array(SLOTS_MAX);
    remaining > 0 && reader.ok;
    remaining--
  ) {
    if (!reader.takeNil()) slots.push(readSlot(reader));
  }
  return slots;
}

function readSlot(reader: MsgpackReader): RecentEvents {
  let lamportTime = 0;
  const events: { name: string; payload: Uint8Array }[] = [];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "LTime") lamportTime = reader.unsigned(LAMPORT_MAX);
    else if (key === "Events") {
      const count = reader.array(EVENT_RING_SLOT_MESSAGES_MAX);
      for (let eventsLeft = count; eventsLeft > 0 && reader.ok; eventsLeft--) {
        events.push(readEventEntry(reader));
      }
    } else reader.skip();
  }
  return { lamportTime, events };
}

function readEventEntry(reader: MsgpackReader) {
  let name = "";
  let payload: Uint8Array = EMPTY_BYTES;
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "Name") name = reader.text();
    else if (key === "Payload") payload = reader.raw().slice();
    else reader.skip();
  }
  return { name, payload };
}
