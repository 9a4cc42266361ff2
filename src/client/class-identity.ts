// A hot reload, or a test runner's `resetModules`, loads this package again while the application keeps its client.
// The client and its errors then belong to the classes of the first copy. Each public class therefore marks its
// instances with a global symbol, which all copies share, and `instanceof` looks for that mark.

/** Makes `instanceof` accept the instances of other copies. The names are given, because minifiers rename classes. */
export function shareAcrossCopies(classes: Readonly<Record<string, { readonly prototype: object }>>): void {
  for (const [name, type] of Object.entries(classes)) {
    const mark = Symbol.for(`cairn-kv.${name}`);
    const hasMark = (value: unknown): boolean => typeof value === 'object' && value !== null && mark in value;
    Object.defineProperty(type.prototype, mark, { value: true });
    Object.defineProperty(type, Symbol.hasInstance, {
      configurable: true,
      // An application's subclass inherits this getter, and must keep the ordinary `instanceof`.
      get(this: unknown) {
        return this === type ? hasMark : Function.prototype[Symbol.hasInstance];
      },
    });
  }
}
