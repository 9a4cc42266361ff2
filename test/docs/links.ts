// Finds the links of Markdown pages that lead nowhere. Links to other sites are not followed.
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

export interface Link {
  /** From the root. It is the page itself for a link with only an anchor. */
  readonly file: string;
  readonly anchor: string | undefined;
}

const FENCED = /^ *```.*?^ *```/gms;

/** The relative links and images of `page`, which is a path from `root`. */
export function linksOf(root: string, page: string): Link[] {
  const prose = readFileSync(join(root, page), 'utf8')
    .replace(FENCED, '')
    .replace(/`[^`\n]*`/g, '');
  return [...prose.matchAll(/\]\((?![a-z]+:)([^)\s]+)\)/g)].map(([, target]) => {
    const [path = '', anchor] = target!.split('#');
    return { file: path === '' ? page : posix.join(posix.dirname(page), path), anchor };
  });
}

/** Says for each link that leads nowhere what is missing. */
export function brokenLinks(root: string, links: readonly Link[]): string[] {
  return links.flatMap(({ file, anchor }) => {
    if (!existsSync(join(root, file))) return [`there is no ${file}`];
    if (anchor === undefined || !file.endsWith('.md')) return [];
    return anchorsOf(readFileSync(join(root, file), 'utf8')).has(anchor) ? [] : [`${file} has no heading #${anchor}`];
  });
}

/** The anchors that GitHub gives to headings. One that comes again gets a number. */
function anchorsOf(text: string): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading] of text.replace(FENCED, '').matchAll(/^#+ (.*)$/gm)) {
    const slug = heading!
      .toLowerCase()
      .replace(/\]\([^)]*\)|[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-');
    let anchor = slug;
    for (let i = 1; anchors.has(anchor); i++) anchor = `${slug}-${i}`;
    anchors.add(anchor);
  }
  return anchors;
}
