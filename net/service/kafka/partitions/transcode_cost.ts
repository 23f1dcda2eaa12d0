/** The cost of converting records to or from Kafka's format. */
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";

/** The fixed cost of reading or writing a partition, as a number of bytes. */
const PARTITION_COST_BYTES = 1024;

/** Charges `bytes` of one partition to the current turn of the event loop. */
export function chargePartition(slicer: TimeSlicer, bytes: number): void {
  slicer.charge("transcode", bytes + PARTITION_COST_BYTES);
}
