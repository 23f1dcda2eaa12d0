/** `proglog queues pause` and `proglog queues resume`: stop and restart the assignment of jobs. */
import type { QueuePauseResult } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { readClientOptions } from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { formatCount } from "../../shared/queue_table.ts";
import { printEscaped, printJson } from "../../terminal/output.ts";
import {
  defineJobCommand,
  readSelection,
  selectQueues,
} from "./queue_selection.ts";
import {
  describeNamedQueue,
  describeTopicQueue,
} from "../../shared/queue_names.ts";

type Action = "pause" | "resume";

/** Creates the `queues pause` command. */
export function pauseCommand(): AnyCommand {
  return definePauseCommand(
    "pause",
    "stop assigning the jobs of a queue; running jobs finish",
  );
}

/** Creates the `queues resume` command. */
export function resumeCommand(): AnyCommand {
  return definePauseCommand(
    "resume",
    "assign the jobs of a paused queue again",
  );
}

function definePauseCommand(action: Action, summary: string): AnyCommand {
  return defineJobCommand(action, {
    summary,
    examples: [
      `proglog queues ${action} jobs`,
      `proglog queues ${action} --topic orders --queue mail`,
    ],
  }).action(async (_log, _values, cmd) => {
    const selection = readSelection(cmd);
    const options = readClientOptions(cmd);
    await withClient(options, async (client) => {
      const info = (await selectQueues(client, selection))[0]!;
      const { log, queue } = info;
      const isWholeTopic = selection.kind === "topic" &&
        selection.partition === undefined;
      const target = isWholeTopic
        ? { topic: selection.name, queue }
        : { log, queue };
      const result = await client.queues[action](target);
      if (!options.json) {
        const title = isWholeTopic
          ? describeTopicQueue(selection.name, queue)
          : describeNamedQueue(info);
        return printEscaped(formatPauseResult(action, title, result));
      }
      const { hasAbsentWorkers, ...counts } = result;
      printJson({
        ...target,
        paused: action === "pause",
        ...counts,
        ...hasAbsentWorkers && { running_partial: true },
      });
    });
  });
}

/** Formats the result of a pause or a resumption. */
export function formatPauseResult(
  action: Action,
  title: string,
  { queues, changed, running, hasAbsentWorkers }: QueuePauseResult,
): string {
  const subject = queues > 1 ? `${title} (${queues} partitions)` : title;
  if (action === "resume") {
    return changed > 0 ? `resumed ${subject}` : `${subject} is not paused`;
  }
  const outcome = changed > 0
    ? `paused ${subject}`
    : `${subject} is already paused`;
  return [
    outcome,
    running > 0 && `${formatCount(running, "job")} still running`,
    hasAbsentWorkers &&
    "workers that have not reconnected to the leader may still be running jobs",
  ].filter(Boolean).join("; ");
}
