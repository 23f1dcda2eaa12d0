/**
 * Describes a raise of the feature level to the caller whose request causes it. The
 * wire form, such as "from=9&to=11&version=0.7.0&feature=paused+queues&done=true", is
 * the value of a trailer, and the detail `raise` of the error "feature_raise_declined".
 */
import { isProglogError } from "../../errors.ts";

/** A raise of the cluster's feature level by a request that uses a newer feature. */
export interface FeatureLevelRaise {
  /** The level before the request. */
  readonly previousLevel: number;
  /** The level that the feature needs. */
  readonly level: number;
  /** The oldest version that can run the cluster at `level`. */
  readonly minVersion: string;
  /** The name of the feature, such as "paused queues". */
  readonly feature: string;
  /** Whether the level was raised. It is false after a dry run. */
  readonly done: boolean;
}

/** Describes a raise and its consequence, worded to follow "this request". */
export function describeLevelRaise(
  { previousLevel, level, minVersion, feature, done }: FeatureLevelRaise,
): string {
  return `${
    done ? "raised" : "would raise"
  } the feature level from ${previousLevel} to ${level} for ${feature}; versions before ${minVersion} cannot run a cluster at level ${level}`;
}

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
