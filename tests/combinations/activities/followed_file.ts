/** `proglog produce --follow`. The events happen to the log that it appends to. */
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
    // A log that replaces the first one begins with records from the test.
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
