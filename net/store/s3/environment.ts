/** Reads the `AWS_*` environment variables, and the files that they name. */
import * as fs from "node:fs/promises";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import { normalizeLines, readUtf8 } from "../../../core/text/text_format.ts";
import { getSystemCode } from "../../os/system_error.ts";
import { withDeadline } from "../deadline.ts";
import type { StoreContext } from "../types.ts";

const FILE_BYTES_MAX = 4 * 1024 * 1024;

const FILE_ERROR_REASONS: Readonly<Record<string, string>> = {
  ENOENT: "it does not exist",
  EACCES: "permission denied",
};

/** A file that an environment variable names. */
export interface FileSetting {
  /** The name of the variable. */
  readonly name: string;
  readonly path: string;
  /** The code of the error if the file cannot be read. */
  readonly errorCode: ErrorCode;
}

/**
 * Returns a variable, or undefined if it is unset or empty. Surrounding
 * whitespace is removed, because Kubernetes secrets often end with a newline.
 */
export function readSetting(
  { getEnv }: StoreContext,
  name: string,
): string | undefined {
  return getEnv(name)?.trim() || undefined;
}

/** Returns the variable that names the region of this process, if one is set. */
export function findRegionSetting(
  context: StoreContext,
): { readonly name: string; readonly value: string } | undefined {
  for (const name of ["AWS_REGION", "AWS_DEFAULT_REGION"]) {
    const value = readSetting(context, name);
    if (value !== undefined) return { name, value };
  }
  return undefined;
}

/** Returns the text of a file, without surrounding whitespace. */
export function readFileSetting(
  context: StoreContext,
  { name, path, errorCode }: FileSetting,
): Promise<string> {
  const fileError = (reason: string): ProglogError =>
    new ProglogError(errorCode, `cannot read ${path} (${name}): ${reason}`);
  return withDeadline(context, path, async () => {
    try {
      const stats = await fs.stat(path);
      if (!stats.isFile()) throw fileError("it is not a regular file");
      if (stats.size > FILE_BYTES_MAX) throw fileError("it is too large");
      const decoded = readUtf8(await fs.readFile(path));
      if (!decoded.ok) throw fileError(decoded.problem);
      return normalizeLines(decoded.text).trim();
    } catch (error) {
      if (isProglogError(error)) throw error;
      const code = getSystemCode(error);
      throw fileError(FILE_ERROR_REASONS[code] ?? `the system reports ${code}`);
    }
  });
}

/** The AWS partitions that have their own domain, by the prefix of their regions. */
const PARTITION_DOMAINS = [
  ["cn-", "amazonaws.com.cn"],
  ["eusc-", "amazonaws.eu"],
] as const;

/** Returns the host name of an AWS service in a region. */
export function getAwsHost(service: "s3" | "sts", region: string): string {
  const [, domain = "amazonaws.com"] =
    PARTITION_DOMAINS.find(([prefix]) => region.startsWith(prefix)) ?? [];
  return `${service}.${region}.${domain}`;
}
