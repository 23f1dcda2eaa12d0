/** Activity: reads a topic with `proglog consume --topic --cursor`. */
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
        runCommand(["consume", "--topic", log, "--cursor", CURSOR], {
          ...context,
          signal,
          onLine: deliver,
        }),
    };
  },
};
