/** Tests run this module from src/base/, and everything else runs it from dist/src/base/. */
const ROOT = new URL(import.meta.url.endsWith('.ts') ? '../../' : '../../../', import.meta.url);

/** `path` begins in the folder of Cairn's package.json. */
export function packageFile(path: string): URL {
  return new URL(path, ROOT);
}
