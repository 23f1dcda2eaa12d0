/**
 * Activity: appends a growing file to a log with `proglog produce --follow`.
 * Events apply to that log.
 */
import { join } from "node:path";
import { runCommand } from "../support/commands.ts";
import { tailLog } from "../support/log_tail.ts";
import type { Activity } from "../support/types.ts";

export const activity: Activity = {
  role: "writer",
  async setUp(context) {
    const { log, admin, directory } = context;
    const file = join(directory, "app.log");
    await admin().logs.create(log);
    await Deno.writeTextFile(file, "");
    // Skip the records that events put into the log.
    const deliver = (value: string) => {
      if (!value.startsWith("foreign-")) context.deliver(value);
    };
    return {
      run: (signal) =>
        runCommand(["produce", "--log", log, "--follow", file], {
          ...context,
          signal,
        }),
      send: (values) =>
        Deno.writeTextFile(file, `${values.join("\n")}\n`, { append: true }),
      poll: tailLog({ ...context, deliver }, log),
    };
  },
};
