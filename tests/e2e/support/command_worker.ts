/** The worker of a `CommandPool`. It responds to each request with its result. */
import { proglog } from "../../cli/support/proglog.ts";
import type { CommandRequest, CommandResult } from "./command_pool.ts";

self.onmessage = async ({ data }: MessageEvent<CommandRequest>) => {
  const { code, out, err } = await proglog(data.args, data);
  self.postMessage({ code, stdout: out, stderr: err } satisfies CommandResult);
};
