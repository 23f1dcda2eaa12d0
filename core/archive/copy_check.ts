/** Checks that a new address of an archive leads to a complete copy of its objects. */
import { isProglogError } from "../errors.ts";
import type { ArchiveProblem, VerifyArchiveOptions } from "./types.ts";
import { verifyArchive } from "./verify.ts";

/**
 * Resolves to the problems of `options.store` that `original` does not have. If the
 * original cannot be accessed, all problems count. The copy may lack the latest
 * entries, which the leader uploads again.
 */
export async function findCopyProblems(
  original: VerifyArchiveOptions["store"],
  options: VerifyArchiveOptions,
): Promise<ArchiveProblem[]> {
  const { problems } = await verifyArchive(options);
  if (problems.length === 0) return [];
  const known = await verifyArchive({ ...options, store: original }).catch(
    (error) => {
      if (!isProglogError(error)) throw error;
      return { problems: [] };
    },
  );
  const knownKeys = new Set(known.problems.map(({ key }) => key));
  return problems.filter(({ key }) => !knownKeys.has(key));
}
