/**
 * Archives that are the same bytes wherever and whenever they are made. Wants
 * GNU tar.
 */
import { gzipSync } from "node:zlib";

const SAME_EVERYWHERE = [
  "--sort=name",
  "--mtime=@0",
  "--owner=0",
  "--group=0",
  "--numeric-owner",
  "--mode=u=rwX,go=rX",
  "--format=ustar",
];

/** A .tar.gz of these names, as they lie in the directory. */
export async function tarball(
  directory: string,
  names: readonly string[],
): Promise<Uint8Array> {
  const tar = await runProgram("tar", [
    ...SAME_EVERYWHERE,
    "-cf",
    "-",
    "-C",
    directory,
    ...names,
  ]);
  return gzipSync(tar);
}

/** Answers with its output. Throws with its words when it fails. */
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
  const why = new TextDecoder().decode(stderr);
  throw new Error(`${command} ${args.join(" ")}: ${why}`);
}
