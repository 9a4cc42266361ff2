import assert from 'node:assert/strict';
import { read } from '../docs/pages.ts';

const PAGES = ['docs/operate/kubernetes.md', 'docs/operate/kubernetes-data.md'];

export interface Image {
  readonly repository: string;
  readonly tag: string;
}

/** Returns a code block of the guide, with the test's image and a CPU request that fits a small host. */
export function guideBlock(heading: string, index: number, { repository, tag }: Image): string {
  const section = PAGES.flatMap((page) => read(page).split(/^## /m)).find((text) => text.startsWith(`${heading}\n`));
  const block = [...(section ?? '').matchAll(/^```\w*\n(.*?)^```$/gms)][index]?.[1];
  assert.ok(block !== undefined, `the guide has no code block ${index} under "${heading}"`);
  return block
    .replace(/^docker .*\n/m, '')
    .replace(/image\.tag=[\d.]+/, `image.tag=${tag}`)
    .replace(/registry\.example\/cairn:[\d.]+/, `${repository}:${tag}`)
    .replace('registry.example/cairn', `${repository} --set-string image.tag=${tag},resources.requests.cpu=10m`);
}
