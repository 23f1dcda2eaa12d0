/**
 * Activity: mirrors a log with `proglog copy --follow`. Events apply to the
 * source log.
 */
import { runCommand } from "../support/commands.ts";
import { tailLog } from "../support/log_tail.ts";
import type { Activity } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  async setUp(context) {
    const { log, admin } = context;
    const target = `${log}-copy`;
    await admin().logs.create(log);
    return {
      run: (signal) =>
        runCommand(["copy", "--from", log, "--to", target, "--follow"], {
          ...context,
          signal,
        }),
      poll: tailLog(context, target),
    };
  },
};
