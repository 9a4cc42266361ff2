// `npm run pack:client`: makes a package with the TypeScript client and its adapters alone, without
// dependencies, and prints its path. It bears the name of the whole package, so that programs import
// `cairn-kv` or `cairn-kv/client` from either.
//   client.cjs    the bundle; keyv.cjs and unstorage.cjs are the adapters, which use it
//   client.mjs    the same for `import`: one implementation, so that `instanceof` holds between both kinds of modules
//   client.d.cts  the types, client.d.ts for `import`; TypeScript's older resolution (`node`) finds them by these names
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { prepare, root } from './prepare.mjs';

const BUILD = path.join(root, '.build');
const FOLDER = path.join(BUILD, 'client');
/** The declarations in a relative import or export of a .d.ts file. */
const DECLARED_IN = /\bfrom '([^']+)'/g;

prepare();
fs.rmSync(FOLDER, { recursive: true, force: true });
fs.mkdirSync(FOLDER, { recursive: true });
// Not before `prepare`, which installs it.
const { CLIENT_ENTRIES, writeCommonJs } = await import('./commonjs.mjs');
await writeCommonJs(CLIENT_ENTRIES, FOLDER);
for (const [name, entry] of Object.entries(CLIENT_ENTRIES)) {
  const { default: main, ...named } = await import(pathToFileURL(path.join(root, `${entry}.js`)).href);
  const types = `./${entry.replace('dist/', 'types/')}.cjs`;
  // The default of a module also has a name, as `import` takes the whole of a CommonJS module for its default.
  const inTypes = Object.keys(named).flatMap((each) =>
    named[each] === main ? `export { ${each} as default } from` : [],
  );
  write(`${name}.d.cts`, [`export * from`, ...inTypes].map((line) => `${line} '${types}';\n`).join(''));
  write(`${name}.d.ts`, [`export * from`, ...inTypes].map((line) => `${line} './${name}.cjs';\n`).join(''));
}
copyTypes();
const { version, license, engines } = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));
write(
  'package.json',
  `${JSON.stringify(
    {
      name: 'cairn-kv',
      version,
      description: 'The TypeScript client of Cairn, a distributed JSON key/value store.',
      license,
      type: 'module',
      engines,
      // For TypeScript's older resolution, which ignores `exports`.
      types: './client.d.ts',
      exports: {
        '.': filesOf('client'),
        ...Object.fromEntries(Object.keys(CLIENT_ENTRIES).map((name) => [`./${name}`, filesOf(name)])),
        './package.json': './package.json',
      },
    },
    null,
    2,
  )}\n`,
);
write('README.md', readme());
fs.copyFileSync(path.join(root, 'LICENSE'), path.join(FOLDER, 'LICENSE'));
process.stdout.write(`${pack(`cairn-kv-client-${version}.tgz`)}\n`);

/** The guide of the client. This package has no other pages, so each link to one becomes its path. */
function readme() {
  const guide = fs.readFileSync(path.join(root, 'docs/guides/client.md'), 'utf8');
  const text = guide.replace(/\[([^\]]+)\]\((?![a-z]+:)([^)#]+\.md)[^)]*\)/g, (_, words, target) => {
    const page = `\`${path.posix.join('docs/guides', target)}\``;
    return words.endsWith('.md') ? page : `${words} (${page})`;
  });
  return text.replace('\n\n## ', '\nPaths that begin with `docs/` are pages in the repository of Cairn.\n\n## ');
}

function filesOf(name) {
  return {
    import: { types: `./${name}.d.ts`, default: `./${name}.mjs` },
    require: { types: `./${name}.d.cts`, default: `./${name}.cjs` },
  };
}

function write(name, text) {
  const file = path.join(FOLDER, name);
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
}

/**
 * Copies the declarations that the entries reach, for CommonJS. They may not need another package,
 * since none is installed with them.
 */
function copyTypes() {
  const reached = new Set(Object.values(CLIENT_ENTRIES).map((entry) => `${entry}.d.ts`));
  for (const file of reached) {
    const text = fs.readFileSync(path.join(root, file), 'utf8');
    for (const [, specifier] of text.matchAll(DECLARED_IN)) {
      if (!specifier.startsWith('.'))
        throw new Error(`${file}: expected types of this project only, found ${specifier}`);
      reached.add(path.posix.join(path.posix.dirname(file), specifier.replace(/\.js$/, '.d.ts')));
    }
    const name = file.replace(/^dist\//, 'types/').replace(/\.d\.ts$/, '.d.cts');
    write(
      name,
      text.replace(DECLARED_IN, (found) => found.replace(/\.js'$/, ".cjs'")),
    );
  }
}

/** Returns the path of the package. */
function pack(name) {
  const { status, stdout } = spawnSync('npm', ['pack', '--json', '--pack-destination', BUILD], {
    cwd: FOLDER,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  if (status !== 0) process.exit(1);
  const file = path.join(BUILD, name);
  // npm 12 prints an object keyed by package name, and older versions print an array.
  const [{ filename }] = Object.values(JSON.parse(stdout));
  fs.renameSync(path.join(BUILD, filename), file);
  return file;
}
