/**
 * No file imports itself by way of others, not even for a type: a reader of
 * one file of a circle must read all of them. Tarjan, "Depth-First Search and Linear
 * Graph Algorithms" (1972). Pure.
 */
import { posix } from "node:path";
import { importsOf, type SourceFile, type Violation } from "./source_text.ts";

export function checkCycles(files: readonly SourceFile[]): Violation[] {
  return circlesOf(graphOf(files)).map((circle) => {
    const [path = "", ...others] = circle.sort();
    const text = `is in a circle of imports with ${others.join(", ")}`;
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

/** The strongly connected components of more than one file. */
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
