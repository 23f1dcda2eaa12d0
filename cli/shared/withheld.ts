/** The notice of a command that stops at an open Kafka transaction. */
import { formatWithheld } from "../../core/cluster/logs/log_ends.ts";
import { printNotice } from "../terminal/output.ts";

/** Reports on stderr that a result omits withheld records of a log or a topic. */
export function printWithheldNotice(name: string, count: number): void {
  printNotice(
    `stopped before the end of ${name}: ${
      formatWithheld(count)
    }; see \`proglog cluster transactions\``,
  );
}
