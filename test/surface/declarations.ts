/** Asks the compiler what the built .d.ts files declare, as an editor of a user would. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createFileSystemLayer } from 'typescript/fs';
import {
  API,
  ModifierFlags,
  ObjectFlags,
  SignatureKind,
  SymbolFlags,
  type Checker,
  type Project,
  type Symbol as Declared,
  type Type,
} from 'typescript/sync';

/** How many members deep a line goes, as in `CairnClient.txn(1).compare.key`. It ends recursive types. */
const MAX_DEPTH = 5;

/** Runs `read` with a compiler that has loaded these files of the package in `root`. */
export function withDeclarations<T>(root: string, files: readonly string[], read: (project: Project) => T): T {
  const path = join(root, 'tsconfig.surface.json');
  const text = JSON.stringify({ extends: './tsconfig.json', include: [], files });
  const compiler = new API({ cwd: root });
  try {
    const fileSystem = createFileSystemLayer([[path, text]]);
    return read(compiler.createSnapshot({ openProjects: [path], fileSystem }).getConfiguredProject(path)!);
  } finally {
    compiler.close();
  }
}

/** The file of declarations for each name that programs can import. */
export function entryPoints(root: string): Map<string, string> {
  const { name, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    name: string;
    exports: Record<string, string | { types: string }>;
  };
  return new Map(
    Object.entries(exports).flatMap(([entry, files]) =>
      typeof files === 'string' ? [] : [[name + entry.slice(1), join(root, files.types)]],
    ),
  );
}

/** The strings of an exported union type. */
export function unionMembers(project: Project, file: string, name: string): string[] {
  return stringsOf(project.checker.getDeclaredTypeOfSymbol(exportsOf(project, file).get(name)!));
}

/**
 * Exports with their members. `put(3).ttlSeconds` is an option in the third argument, and `get().value`
 * a member of the result. Lines follow the structure, so a type that is not exported may change its name.
 */
export function exportLines(project: Project, entries: ReadonlyMap<string, string>): string[] {
  const { checker } = project;
  const exported = [...entries].flatMap(([entry, file]) =>
    [...exportsOf(project, file)].map(([name, symbol]) => ({ path: `export ${entry} ${name}`, symbol })),
  );
  const classes = exported.filter(({ symbol }) => (symbol.flags & SymbolFlags.Class) !== 0);
  const members = new MemberLines(checker, new Set(classes.map(({ symbol }) => symbol)));
  return exported.flatMap(({ path, symbol }) => {
    const lines = [path];
    if ((symbol.flags & SymbolFlags.Value) !== 0) {
      const type = checker.getTypeOfSymbol(symbol);
      lines.push(...members.ofSignatures(path, type, 0));
      if ((symbol.flags & SymbolFlags.Class) === 0) lines.push(...members.of(path, type, 0));
    }
    if ((symbol.flags & SymbolFlags.Type) !== 0) {
      const type = checker.getDeclaredTypeOfSymbol(symbol);
      lines.push(...stringsOf(type).map((value) => `${path} = ${value}`), ...members.of(path, type, 0));
    }
    return lines;
  });
}

function exportsOf({ checker, program }: Project, file: string): Map<string, Declared> {
  const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
  return new Map(
    checker
      .getExportsOfModule(module)
      .map((symbol) => [
        symbol.name,
        (symbol.flags & SymbolFlags.Alias) === 0 ? symbol : checker.getAliasedSymbol(symbol),
      ]),
  );
}

function stringsOf(type: Type): string[] {
  const alternatives = type.isUnionType() ? type.getTypes() : [type];
  return alternatives.flatMap((each) => (each.isStringLiteralType() ? [each.value] : []));
}

class MemberLines {
  readonly #checker: Checker;
  /** They have their own lines, so these are not repeated where an instance is a member or a result. */
  readonly #exportedClasses: ReadonlySet<Declared>;

  constructor(checker: Checker, exportedClasses: ReadonlySet<Declared>) {
    this.#checker = checker;
    this.#exportedClasses = exportedClasses;
  }

  *of(path: string, type: Type, depth: number): Generator<string> {
    if (depth > MAX_DEPTH) return;
    if (type.isUnionType() || type.isIntersectionType()) {
      for (const each of type.getTypes()) yield* this.of(path, each, depth);
      return;
    }
    if (!type.isObjectType()) return;
    const symbol = type.getSymbol();
    if (depth > 0 && symbol !== undefined && this.#exportedClasses.has(symbol)) return;
    // Arrays, promises and iterators stand for what they hold. Mapped types such as Omit have members of ours.
    const isMapped = (type.objectFlags & ObjectFlags.Mapped) !== 0;
    if (!isMapped && (symbol === undefined || !isOwn(symbol))) {
      const held = type.isTypeReference() ? this.#checker.getTypeArguments(type) : [];
      for (const each of held) yield* this.of(path, each, depth + 1);
      return;
    }
    yield* this.ofSignatures(path, type, depth);
    for (const member of this.#checker.getPropertiesOfType(type).filter(isPublic)) {
      // The compiler numbers the names of symbols: __@asyncDispose@17.
      const line = `${path}.${member.name.replace(/^__@(\w+)@\d+$/, '[Symbol.$1]')}`;
      yield* [line, ...this.of(line, this.#checker.getTypeOfSymbol(member), depth + 1)];
    }
  }

  *ofSignatures(path: string, type: Type, depth: number): Generator<string> {
    for (const kind of [SignatureKind.Call, SignatureKind.Construct]) {
      for (const signature of this.#checker.getSignaturesOfType(type, kind)) {
        for (const [index, parameter] of signature.getParameters().entries()) {
          const line = `${path}(${index + 1})`;
          yield* [line, ...this.of(line, this.#checker.getTypeOfSymbol(parameter), depth + 1)];
        }
        yield* this.of(`${path}()`, this.#checker.getReturnTypeOfSignature(signature), depth + 1);
      }
    }
  }
}

/** Whether Cairn declares it, and not a library or the language. */
function isOwn({ declarations }: Declared): boolean {
  return declarations.some(({ path }) => path.includes('/dist/src/') && !path.includes('/node_modules/'));
}

function isPublic(member: Declared): boolean {
  if (member.name.includes('#') || (member.declarations.length > 0 && !isOwn(member))) return false;
  const { modifierFlags = 0 } = (member.valueDeclaration?.resolve() ?? {}) as { modifierFlags?: number };
  return (modifierFlags & ModifierFlags.NonPublicAccessibilityModifier) === 0;
}
