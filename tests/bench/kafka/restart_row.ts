/** The row that measures the pauses of five Kafka clients when the leader changes. */
import {
  goLibrary,
  javaLibrary,
  kafkaJsLibrary,
  librdkafkaLibrary,
} from "../../interop/restarts/libraries.ts";
import { runRestarts } from "../../interop/restarts/scenario.ts";
import type { RowContext } from "../storage/row.ts";

/** Reports the longest pause of each client in each event, and the graceful failures. */
export async function measureRestarts(
  { workspace, scale, report }: RowContext,
): Promise<void> {
  let errorCount = 0;
  await runRestarts(workspace, {
    libraries: [
      javaLibrary(),
      librdkafkaLibrary(),
      kafkaJsLibrary(),
      goLibrary("franz-go"),
      goLibrary("sarama"),
    ],
    transferCount: Math.ceil(3 * scale),
    intervalMs: 50,
    // franz-go refreshes its metadata at most every 5 s.
    spacingMs: 6_000,
    onResult({ library, event, isGraceful, errors, ...pauses }) {
      const { producerPauseMs, consumerPauseMs } = pauses;
      if (isGraceful) errorCount += errors.length;
      report({
        work: `longest pause of ${library.name}: ${event}`,
        value: Math.max(producerPauseMs, consumerPauseMs),
        unit: "ms",
        goal: ["at most", isGraceful ? 2_000 : 10_000],
        note: [
          `producer ${producerPauseMs}`,
          `consumer ${consumerPauseMs}`,
          ...errors,
        ].join(", "),
      });
    },
  });
  report({
    work: "errors of clients during transfers and restarts",
    value: errorCount,
    unit: "",
    goal: ["at most", 0],
  });
}
