/**
 * The wire form of a raise of the feature level, such as
 * "from=9&to=11&version=0.7.0&feature=paused+queues&done=true". It is the value of a
 * response trailer, and the detail `raise` of the error "feature_raise_declined".
 */
import { FEATURE_LEVEL_RAISE } from "../../core/call_headers.ts";
import type { FeatureLevelRaise } from "../../core/cluster/feature_levels.ts";
import { isProglogError } from "../../core/errors.ts";
import type { Metadata } from "../protocol/grpc/metadata.ts";
import { StatusError } from "../protocol/grpc/status.ts";

/** Encodes a raise. */
export function encodeLevelRaise(raise: FeatureLevelRaise): string {
  return new URLSearchParams({
    from: `${raise.previousLevel}`,
    to: `${raise.level}`,
    version: raise.minVersion,
    feature: raise.feature,
    done: `${raise.done}`,
  }).toString();
}

/** Decodes a raise. Returns undefined if the text is absent or malformed. */
export function decodeLevelRaise(
  text: string | undefined,
): FeatureLevelRaise | undefined {
  if (text === undefined) return undefined;
  const fields = new URLSearchParams(text);
  const raise = {
    previousLevel: Number(fields.get("from")),
    level: Number(fields.get("to")),
    minVersion: fields.get("version") ?? "",
    feature: fields.get("feature") ?? "",
    done: fields.get("done") === "true",
  };
  return raise.level > raise.previousLevel ? raise : undefined;
}

/** Returns the raise for which a request was rejected, or undefined for other errors. */
export function findDeclinedRaise(
  error: unknown,
): FeatureLevelRaise | undefined {
  const isDeclined = isProglogError(error) &&
    error.details["kind"] === "feature_raise_declined";
  return isDeclined ? decodeLevelRaise(`${error.details["raise"]}`) : undefined;
}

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
