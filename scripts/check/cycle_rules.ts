/**
 * Detects import cycles, including those through type-only imports. A file in a
 * cycle cannot be understood without reading all the others.
 */
import { posix } from "node:path";
import { importsOf, type SourceFile, type Violation } from "./source_text.ts";

/** Returns one violation for each import cycle. */
export function checkCycles(files: readonly SourceFile[]): Violation[] {
  return circlesOf(graphOf(files)).map((circle) => {
    const [path = "", ...others] = circle.sort();
    const text = `is in an import cycle with ${others.join(", ")}`;
    return { path, line: 1, text };
  });
}

type Graph = ReadonlyMap<string, readonly string[]>;

function graphOf(files: readonly SourceFile[]): Graph {
  const paths = new Set(files.map(({ path }) => path));
  return new Map(files.map(({ path, text }) => [
    path,
    importsOf(text)
      .filter(({ specifier }) => specifier.startsWith("."))
      .map(({ specifier }) => posix.join(posix.dirname(path), specifier))
      .filter((target) => paths.has(target)),
  ]));
}

/**
 * Returns the strongly connected components that have more than one file. See
 * Tarjan, "Depth-First Search and Linear Graph Algorithms" (1972).
 */
function circlesOf(graph: Graph): string[][] {
  const order = new Map<string, number>();
  const stack: string[] = [];
  const onStack = new Set<string>();
  const circles: string[][] = [];
  const visit = (path: string): number => {
    const own = order.size;
    order.set(path, own);
    let low = own;
    stack.push(path);
    onStack.add(path);
    for (const target of graph.get(path) ?? []) {
      if (!order.has(target)) low = Math.min(low, visit(target));
      else if (onStack.has(target)) {
        low = Math.min(low, order.get(target) ?? low);
      }
    }
    if (low === own) {
      const component = stack.splice(stack.indexOf(path));
      for (const member of component) onStack.delete(member);
      if (component.length > 1) circles.push(component);
    }
    return low;
  };
  for (const path of graph.keys()) if (!order.has(path)) visit(path);
  return circles;
}
