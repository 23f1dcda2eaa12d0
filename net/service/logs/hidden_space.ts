/** Measures the hidden logs of topics: their ledgers, and the stores of their queues. */
import type { LogId } from "../../../core/ids.ts";
import type { GroupReplica } from "../replica.ts";

/** Returns the approximate size in bytes of the hidden logs that some logs own. */
export function sumHiddenBytes(
  { logs }: Pick<GroupReplica, "logs">,
  ownerIds: readonly LogId[],
): number {
  let sizeBytes = 0;
  for (const ownerId of ownerIds) {
    for (const id of logs.listHidden(ownerId)) {
      sizeBytes += logs.get(id)!.sizeBytes;
    }
  }
  return sizeBytes;
}
