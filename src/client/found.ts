/** Describes a value for messages of the form "expected ..., found ...": NaN, "text", a Map, an array, undefined. */
export function found(value: unknown): string {
  switch (typeof value) {
    case 'string':
      return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}...` : value);
    case 'bigint':
      return `the BigInt ${value}`;
    case 'function':
      return 'a function';
    case 'symbol':
      return 'a symbol';
    case 'object':
      return value === null ? 'null' : withArticle(typeTagOf(value));
    default:
      return String(value);
  }
}

/** `Object` for plain objects and instances of classes, `Array`, `Map`, `Promise`, ... */
export function typeTagOf(value: object): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

function withArticle(kind: string): string {
  const name = kind === 'Object' || kind === 'Array' ? kind.toLowerCase() : kind;
  return `${/^[aeio]/i.test(name) ? 'an' : 'a'} ${name}`;
}
