/**
 * Activity: mirrors a topic with `proglog copy --topic --follow`. Events apply to
 * the source.
 */
import { runCommand } from "../support/commands.ts";
import { tailLog } from "../support/log_tail.ts";
import type { Activity } from "../support/types.ts";

const TOPIC = "topic-mirror";
const TARGET = `${TOPIC}-copy`;

export const activity: Activity = {
  role: "reader",
  topic: TOPIC,
  async setUp(context) {
    await context.admin().topics.create(TOPIC, { partitionCount: 2 });
    return {
      run: (signal) =>
        runCommand(["copy", "--topic", TOPIC, "--to", TARGET, "--follow"], {
          ...context,
          signal,
        }),
      poll: tailLog(context, `${TARGET}/1`),
    };
  },
};
