/**
 * Detects import cycles, including those through type-only imports. A file in a
 * cycle cannot be understood without reading all the others. Sibling folders must
 * not form a cycle either, so that they can be read from the bottom up.
 */
import { posix } from "node:path";
import { findImports, type SourceFile, type Violation } from "./source_text.ts";

/** Returns one violation for each cycle of files or of sibling folders. */
export function checkCycles(files: readonly SourceFile[]): Violation[] {
  const graph = buildGraph(files);
  const cycles = [...findCycles(graph), ...findCycles(toFolderGraph(graph))];
  return cycles.map((cycle) => {
    const [path = "", ...others] = cycle.sort();
    const message = `is in an import cycle with ${others.join(", ")}`;
    return { path, line: 1, message };
  });
}

type Graph = ReadonlyMap<string, readonly string[]>;

function buildGraph(files: readonly SourceFile[]): Graph {
  const paths = new Set(files.map(({ path }) => path));
  return new Map(files.map(({ path, text }) => [
    path,
    findImports(text)
      .filter(({ specifier }) => specifier.startsWith("."))
      .map(({ specifier }) => posix.join(posix.dirname(path), specifier))
      .filter((target) => paths.has(target)),
  ]));
}

/**
 * Returns the imports between sibling folders. An import of `a/c/d/y.ts` by
 * `a/b/x.ts` is an edge from `a/b/` to `a/c/`. Files that lie directly in `a/` add
 * none, because they hold both the vocabulary and the assembly of the subfolders.
 */
function toFolderGraph(graph: Graph): Graph {
  const folders = new Map<string, string[]>();
  for (const [path, targets] of graph) {
    const source = path.split("/");
    for (const target of targets.map((name) => name.split("/"))) {
      const depth = source.findIndex((name, i) => name !== target[i]) + 1;
      if (depth === source.length || depth === target.length) continue;
      const from = `${source.slice(0, depth).join("/")}/`;
      const to = `${target.slice(0, depth).join("/")}/`;
      const edges = folders.get(from) ?? [];
      if (!edges.includes(to)) folders.set(from, [...edges, to]);
    }
  }
  return folders;
}

/**
 * Returns the strongly connected components that have more than one node. See
 * Tarjan, "Depth-First Search and Linear Graph Algorithms" (1972).
 */
function findCycles(graph: Graph): string[][] {
  const visitIndexes = new Map<string, number>();
  const stack: string[] = [];
  const onStack = new Set<string>();
  const cycles: string[][] = [];
  const visit = (path: string): number => {
    const index = visitIndexes.size;
    visitIndexes.set(path, index);
    let lowLink = index;
    stack.push(path);
    onStack.add(path);
    for (const target of graph.get(path) ?? []) {
      if (!visitIndexes.has(target)) lowLink = Math.min(lowLink, visit(target));
      else if (onStack.has(target)) {
        lowLink = Math.min(lowLink, visitIndexes.get(target) ?? lowLink);
      }
    }
    if (lowLink === index) {
      const component = stack.splice(stack.indexOf(path));
      for (const member of component) onStack.delete(member);
      if (component.length > 1) cycles.push(component);
    }
    return lowLink;
  };
  for (const path of graph.keys()) if (!visitIndexes.has(path)) visit(path);
  return cycles;
}
