/**
 * Activity: follows a log with `proglog consume --follow`, and counts lines to
 * track its offset.
 */
import { runCommand } from "../support/commands.ts";
import type { Activity } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  async setUp(context) {
    const { log, admin, deliver } = context;
    await admin().logs.create(log);
    let offset = 0;
    const onLine = (line: string) => {
      deliver(line);
      offset += 1;
    };
    return {
      run: (signal) =>
        runCommand(
          ["consume", "--log", log, "--follow", "--offset", `${offset}`],
          { ...context, signal, onLine },
        ),
    };
  },
};
