/**
 * Detects import cycles, including those through type-only imports. A file in a
 * cycle cannot be understood without reading all the others.
 */
import { posix } from "node:path";
import { findImports, type SourceFile, type Violation } from "./source_text.ts";

/** Returns one violation for each import cycle. */
export function checkCycles(files: readonly SourceFile[]): Violation[] {
  return findCycles(buildGraph(files)).map((cycle) => {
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
 * Returns the strongly connected components that have more than one file. See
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
