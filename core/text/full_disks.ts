/** The reason why a leader rejects appends when the disks of its followers are full. */

const PREFIX = "no majority has space; the disk is full on ";

/** Formats the reason for the nodes with these names. The leader is among them if it is low on space. */
export function formatFullFollowers(names: readonly string[]): string {
  return `${PREFIX}${names.join(", ")}`;
}

/** Returns the names of the followers that a message blames, or undefined for another reason. */
export function parseFullFollowers(message: string): string | undefined {
  return message.split(PREFIX)[1];
}
