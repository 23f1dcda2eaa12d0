/**
 * Finds, samples and instruments the mutation sites of the source. A site is a
 * guard that a mutant deletes, or a comparison whose boundary it shifts.
 *
 * All sampled mutants are compiled into one copy of the source, in which
 * `probe.ts` activates one at a time. The technique is known as mutant schemata.
 */
import { createHash } from "node:crypto";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import type { SiteRange } from "./site_rule.ts";

/** A place in the source at which a mutant is generated. */
export type Site = SiteRange & {
  /** A hash of the file name and the code, which survives edits elsewhere. */
  readonly id: string;
  readonly file: string;
  readonly line: number;
  /** The code of the site, on one line. */
  readonly code: string;
};

/** Returns the sites of `files`, which are relative to `root`, in source order. */
export async function findSites(
  root: string,
  files: readonly string[],
): Promise<Site[]> {
  const rangesByFile = Map.groupBy(
    await runLinter(root, files),
    ({ filename }) => relative(root, fileURLToPath(filename)),
  );
  return files.flatMap((file) => {
    const source = Deno.readTextFileSync(join(root, file));
    const occurrences = new Map<string, number>();
    return (rangesByFile.get(file) ?? [])
      .map(({ message }): SiteRange => JSON.parse(message))
      .sort((a, b) => a.range[0] - b.range[0])
      .map((site) => {
        const code = source.slice(...site.range).replace(/\s+/g, " ");
        const key = `${file} ${site.kind} ${code}`;
        occurrences.set(key, (occurrences.get(key) ?? 0) + 1);
        const id = hash(`${key} ${occurrences.get(key)}`);
        const line = source.slice(0, site.range[0]).split("\n").length;
        return { ...site, id, file, line, code };
      });
  });
}

async function runLinter(
  root: string,
  files: readonly string[],
): Promise<{ readonly filename: string; readonly message: string }[]> {
  const config = join(import.meta.dirname ?? ".", "site_rule.json");
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["lint", "--json", "--config", config, ...files],
    cwd: root,
  }).output();
  const decoder = new TextDecoder();
  const { diagnostics, errors } = JSON.parse(decoder.decode(stdout) || "{}");
  if (errors?.length !== 0) {
    throw new Error(
      `Cannot parse the source: ${
        errors?.[0].message ?? decoder.decode(stderr)
      }`,
    );
  }
  return diagnostics.filter(({ code }) => code === "mutants/site");
}

/**
 * Returns `count` random sites, in source order. A site's rank depends only on
 * the seed and on its ID, so a sample changes little when the source changes.
 */
export function sampleSites(
  sites: readonly Site[],
  { seed, count }: { readonly seed: number; readonly count: number },
): Site[] {
  const rank = ({ id }: Site) => hash(`${seed} ${id}`);
  const sampled = new Set(sites.map(rank).sort().slice(0, count));
  return sites.filter((site) => sampled.has(rank(site)));
}

/** Returns the source of a file with a call of the probe at each of its sites. */
export function instrument(source: string, sites: readonly Site[]): string {
  // Sites can be nested. Opening text of an outer site comes first, and its
  // closing text last.
  const edits = sites.flatMap((site) => {
    const [start, end] = site.range;
    const [open, close] = toProbeCall(site);
    const isOuter = site.kind !== "comparison";
    return [
      { at: start, order: isOuter ? 2 : 3, text: open, length: 0 },
      { at: end, order: isOuter ? 1 : 0, text: close, length: 0 },
      ...site.kind === "comparison"
        ? [{
          at: site.operatorStart,
          order: 0,
          text: `, "${site.operator}",`,
          length: site.operator.length,
        }]
        : [],
    ];
  });
  return edits
    .sort((a, b) => b.at - a.at || b.order - a.order)
    .reduce(
      (result, { at, text, length }) =>
        result.slice(0, at) + text + result.slice(at + length),
      source,
    );
}

/** Returns the text to insert before and after a site. */
function toProbeCall({ kind, id }: Site): [string, string] {
  switch (kind) {
    case "guard":
      return ["(", `) && !mutantProbe.isActive("${id}")`];
    case "check":
      return [`mutantProbe.isActive("${id}") || (`, ")"];
    case "comparison":
      return [`mutantProbe.compare("${id}", `, ")"];
  }
}

/** Describes the mutant of a site. */
export function describeSite({ id, file, line, kind, code }: Site): string {
  const change = kind === "comparison" ? "shift" : "delete";
  return `${id} ${file}:${line}: ${change} the ${kind} \`${code}\``;
}

function hash(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 8);
}
