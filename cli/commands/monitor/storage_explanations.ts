/** Finds the incidents of packs, retention and the archive in the nodes' log events. */
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type { TimelineEvent } from "./timeline.ts";

/** The incident that each log message reports, worded to follow a node's name. */
const INCIDENTS: ReadonlyMap<string, string> = new Map([
  [LOG_MESSAGES.clockJumped, "had a clock that jumped ahead"],
  [LOG_MESSAGES.packingFailed, "could not pack old records"],
  [LOG_MESSAGES.packDamaged, "found a missing or damaged pack"],
  [LOG_MESSAGES.entriesDamaged, "found damaged records on its disk"],
  [LOG_MESSAGES.backupFailed, "could not back up to the archive"],
  [LOG_MESSAGES.ownerCheckFailed, "could not check who owns the archive"],
  [LOG_MESSAGES.archiveDenied, "stopped using the archive"],
  [
    LOG_MESSAGES.sweepFailed,
    "could not delete expired objects from the archive",
  ],
]);

/** Returns an explanation for each storage incident. */
export function explainStorage(events: readonly TimelineEvent[]) {
  return events.flatMap((event) => {
    const incident = INCIDENTS.get(event.message);
    if (incident === undefined) return [];
    const repair = findRepair(events, event);
    const repairNote = repair === undefined
      ? ""
      : "; it was repaired from another node";
    return [{
      timeMs: event.timeMs,
      incident: `${event.node} ${incident}`,
      cause: `${describeError(event.fields["error"])}${repairNote}`,
      evidence: repair === undefined ? [event] : [event, repair],
    }];
  });
}

function findRepair(
  events: readonly TimelineEvent[],
  damage: TimelineEvent,
): TimelineEvent | undefined {
  const [repaired, field] = damage.message === LOG_MESSAGES.entriesDamaged
    ? [LOG_MESSAGES.entriesRepaired, "damage"]
    : [LOG_MESSAGES.packRepaired, "pack"];
  return events.find(({ message, node, fields, timeMs }) =>
    message === repaired && node === damage.node &&
    fields[field] === damage.fields[field] && timeMs >= damage.timeMs
  );
}

/** Words a logged error, which is a string or an object, to follow "because". */
function describeError(error: unknown): string {
  const hasMessage = typeof error === "object" && error !== null &&
    "message" in error;
  const message = `${hasMessage ? error.message : error}`;
  if (message.startsWith("The ")) return message.replace("The", "the");
  return message.startsWith("Cannot ")
    ? message.replace("Cannot", "it could not")
    : `of an error: ${message}`;
}
