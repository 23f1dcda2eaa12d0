/**
 * Runs the gRPC probe of doctor for each message. grpc-js keeps timers after its client
 * has closed, and only ending the thread stops them.
 */
import { probe } from "../../../../cli/commands/monitor/grpc_check.ts";

self.onmessage = async ({ data: { address, options } }) => {
  self.postMessage(await probe(address, options, "direct") ?? "no failure");
};
