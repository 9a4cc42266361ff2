import { importsOf } from './imports.ts';
import type { SourceTree } from './source-tree.ts';

type ImportGraph = ReadonlyMap<string, readonly string[]>;

/**
 * Returns the import cycles of the tree, each as `a -> b -> a`. Imports of types and lazy imports count too, because
 * a reader has to follow them like any other import.
 */
export function importCycles(tree: SourceTree): string[] {
  const graph = importGraph(tree);
  const cycles: string[] = [];
  const finished = new Set<string>();
  const path: string[] = [];
  const visit = (file: string): void => {
    if (finished.has(file)) return;
    if (path.includes(file)) {
      cycles.push([...path.slice(path.indexOf(file)), file].join(' -> '));
      return;
    }
    path.push(file);
    for (const imported of new Set(graph.get(file))) visit(imported);
    path.pop();
    finished.add(file);
  };
  for (const file of graph.keys()) visit(file);
  return cycles;
}

function importGraph(tree: SourceTree): ImportGraph {
  const graph = new Map<string, string[]>(Array.from(tree.keys(), (file) => [file, []]));
  for (const { from, target, kind } of importsOf(tree)) {
    if (target !== null && kind === 'import') graph.get(from)!.push(target);
  }
  return graph;
}
