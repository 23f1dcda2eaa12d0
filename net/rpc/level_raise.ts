/** Reads a raise of the feature level from the trailers of a gRPC call. */
import { FEATURE_LEVEL_RAISE } from "../../core/call_headers.ts";
import {
  decodeLevelRaise,
  type FeatureLevelRaise,
} from "../../core/cluster/features/level_raise.ts";
import type { Metadata } from "../protocol/grpc/metadata.ts";
import { StatusError } from "../protocol/grpc/status.ts";

/**
 * Makes a gRPC call, and calls `onRaise` if its trailers report a raise. A call may
 * fail after it has raised the level.
 */
export async function watchLevelRaise<T>(
  send: (onTrailers: (trailers: Metadata) => void) => Promise<T>,
  onRaise: (raise: FeatureLevelRaise) => void,
): Promise<T> {
  const onTrailers = (trailers: Metadata): void => {
    const raise = decodeLevelRaise(trailers.get(FEATURE_LEVEL_RAISE));
    if (raise !== undefined) onRaise(raise);
  };
  try {
    return await send(onTrailers);
  } catch (error) {
    if (error instanceof StatusError) onTrailers(error.trailers);
    throw error;
  }
}
