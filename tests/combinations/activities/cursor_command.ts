/** Activity: reads a log with `proglog consume --cursor`. */
import { runCommand } from "../support/commands.ts";
import { type Activity, CURSOR } from "../support/types.ts";

export const activity: Activity = {
  role: "reader",
  usesCursor: true,
  async setUp(context) {
    const { log, admin, deliver } = context;
    await admin().logs.create(log);
    return {
      run: (signal) =>
        runCommand(["consume", "--log", log, "--cursor", CURSOR], {
          ...context,
          signal,
          onLine: deliver,
        }),
    };
  },
};
