/** The cost of converting records to or from Kafka's format. */
import type {
  TimeSlicer,
  WorkKind,
} from "../../../../core/timing/time_slicer.ts";

/** The fixed cost of reading or writing a partition, as a number of bytes. */
const PARTITION_COST_BYTES = 1024;

/** Charges `bytes` of one partition to the current turn of the event loop. */
export function chargePartition(
  slicer: TimeSlicer,
  bytes: number,
  kind: WorkKind = "transcode",
): void {
  slicer.charge(kind, bytes + PARTITION_COST_BYTES);
}
