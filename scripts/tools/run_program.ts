/** Runs external programs for the release scripts. */

/**
 * Runs a program to completion and returns its standard output. If the program
 * fails, throws an error that includes its standard error.
 */
export async function runProgram(
  command: string,
  args: readonly string[],
  cwd?: string,
): Promise<Uint8Array> {
  const { success, stdout, stderr } = await new Deno.Command(command, {
    args: [...args],
    stdin: "null",
    ...(cwd === undefined ? {} : { cwd }),
  }).output();
  if (success) return stdout;
  const message = new TextDecoder().decode(stderr);
  throw new Error(`${command} ${args.join(" ")}: ${message}`);
}
