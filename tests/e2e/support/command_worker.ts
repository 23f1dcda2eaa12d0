/** The worker of a `CommandPool`. It responds to each request with its result. */
import { parentPort } from "node:worker_threads";
import { proglog } from "../../cli/support/proglog.ts";
import type { CommandRequest, CommandResult } from "./command_pool.ts";

parentPort?.on("message", async (request: CommandRequest) => {
  const { code, out, err } = await proglog(request.args, request);
  const result: CommandResult = { code, stdout: out, stderr: err };
  parentPort?.postMessage(result);
});
