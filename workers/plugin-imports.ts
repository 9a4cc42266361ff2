// A module hook in the process of a plugin. `cairn-kv` means the package of the node there, also if
// the plugin's folder has another copy or none. With a second copy, `instanceof ConflictError` would
// be false for the errors of the clients that the plugin is given.

const OWN_MODULES: ReadonlyMap<string, string> = new Map([
  ['cairn-kv', new URL('../src/client/index.js', import.meta.url).href],
  ['cairn-kv/client', new URL('../src/client/index.js', import.meta.url).href],
  ['cairn-kv/plugin', new URL('../src/plugins/runtime/index.js', import.meta.url).href],
]);

export function resolve<Context, Result>(
  specifier: string,
  context: Context,
  nextResolve: (specifier: string, context: Context) => Result,
): Result | { url: string; shortCircuit: true } {
  const url = OWN_MODULES.get(specifier);
  return url === undefined ? nextResolve(specifier, context) : { url, shortCircuit: true };
}
