/** Formats the command lines that messages suggest, so that they can be pasted. */
import { quoteForShell } from "../../core/text/shell.ts";

export { quoteForShell };

/**
 * Returns a `proglog` command line. Values are quoted for the shell, and one that
 * begins with "-" is placed so that it cannot be parsed as an option.
 */
export function formatCommand(
  command: string,
  operands: readonly string[],
  options: Readonly<Record<string, string | true>> = {},
): string {
  const flags = Object.entries(options).map(([name, value]) =>
    value === true
      ? `--${name}`
      : `--${name}${value.startsWith("-") ? "=" : " "}${quoteForShell(value)}`
  );
  const quoted = operands.map(quoteForShell);
  const words = operands.some((operand) => operand.startsWith("-"))
    ? [...flags, "--", ...quoted]
    : [...quoted, ...flags];
  return ["proglog", command, ...words].join(" ");
}

/** The address of an archive. The endpoint and the region are empty if they are not set. */
export type ArchiveLocation = Readonly<
  Record<"url" | "endpoint" | "region", string>
>;

/** Returns the `backup restore` command that reads an archive or, without one, a file. */
export function formatRestoreCommand(
  archive: ArchiveLocation | undefined,
): string {
  if (archive === undefined) return formatCommand("backup restore", ["FILE"]);
  const { url, endpoint, region } = archive;
  return formatCommand("backup restore", [url], {
    ...(endpoint && { endpoint }),
    ...(region && { region }),
  });
}
