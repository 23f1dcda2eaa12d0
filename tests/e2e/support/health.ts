/**
 * Calls the gRPC health service of a running agent with the project's own
 * client.
 */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { dialGrpc } from "../../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import {
  HealthCheckRequestSchema,
  HealthCheckResponse_ServingStatus,
  HealthCheckResponseSchema,
} from "../../../net/rpc/gen/grpc/health/v1/health_pb.ts";
import type { TlsMaterial } from "../../../net/transport/types.ts";

/** The status of a healthy server. */
export const { SERVING } = HealthCheckResponse_ServingStatus;

/**
 * Returns the overall health status of the server. Connects in plaintext if
 * `tls` is omitted.
 */
export async function checkHealth(
  options: { port: number; tls?: TlsMaterial },
): Promise<HealthCheckResponse_ServingStatus> {
  const link = await dialGrpc({
    host: "127.0.0.1",
    port: options.port,
    tls: options.tls,
    clock: createClock(),
    scheduler: createScheduler(),
  });
  try {
    const response = await link.client.unary(
      "/grpc.health.v1.Health/Check",
      toBinary(HealthCheckRequestSchema, create(HealthCheckRequestSchema)),
    );
    return fromBinary(HealthCheckResponseSchema, response).status;
  } finally {
    link.close();
  }
}
