/** Reports the topics whose keys, job IDs, results and waiting jobs take much space. */
import { isProglogError } from "../../../core/errors.ts";
import { formatSize } from "../../../core/text/units.ts";
import type { ProglogClient, TopicInfo } from "../../../net/client/mod.ts";
import type { ClientOptions } from "../../options/options.ts";
import type { ClusterSnapshot } from "../../shared/cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import { formatCommand } from "../../text/command_line.ts";
import type { Diagnosis } from "./diagnoses.ts";

/** The size below which hidden space is never reported. */
const HIDDEN_BYTES_MIN = 1024 * 1024;
/** The fraction of the smallest free space from which hidden space is reported. */
const FREE_FRACTION_MIN = 1 / 10;
const TOPICS_MAX = 3;

/** The name and the hidden space of a topic. */
type HiddenSpace = Pick<TopicInfo, "name" | "hiddenBytes">;

/** Returns the topics that have hidden space, largest first. */
export async function listHiddenSpace(
  { topics }: ProglogClient,
): Promise<HiddenSpace[]> {
  const found: HiddenSpace[] = [];
  for await (const { name, hiddenBytes } of topics.list()) {
    if (hiddenBytes > 0) found.push({ name, hiddenBytes });
  }
  return found.sort((a, b) => b.hiddenBytes - a.hiddenBytes);
}

/** Returns notices of the hidden space that is large compared with the free space. */
export async function checkHiddenSpace(
  { leader, nodes }: ClusterSnapshot,
  options: ClientOptions,
): Promise<Diagnosis[]> {
  if (leader === undefined) return [];
  const freeBytes = Math.min(
    ...nodes.flatMap(({ status }) =>
      status ? Number(status.diskFreeBytes) : []
    ),
  );
  const bytesMin = Math.max(HIDDEN_BYTES_MIN, FREE_FRACTION_MIN * freeBytes);
  try {
    const topics = await withClient(options, listHiddenSpace);
    return topics.filter(({ hiddenBytes }) => hiddenBytes >= bytesMin)
      .slice(0, TOPICS_MAX).map(toDiagnosis);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    const observation = `hidden space was not checked: ${error.message}`;
    return [{ observation, isNotice: true }];
  }
}

function toDiagnosis({ name, hiddenBytes }: HiddenSpace): Diagnosis {
  const command = formatCommand("topics trim --erase-results", [name], {
    before: "latest",
  });
  return {
    observation: `topic ${name} has ${
      formatSize(hiddenBytes)
    } of hidden space: results, waiting jobs, job IDs and idempotency keys`,
    remedy:
      `Results, IDs and keys are freed when they expire. To delete all its jobs now, open ones too, and their results, run \`${command}\`; an age such as 1d in place of latest keeps the newer jobs`,
    isNotice: true,
  };
}
