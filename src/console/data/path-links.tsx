import type { JSX } from 'preact';
import { Icon } from '../parts/icons.tsx';
import { visible } from '../parts/text.ts';
import { SchemaLink } from '../schemas/schema-mark.tsx';
import { addressOf, route } from '../state/address.ts';
import { groupsOf } from './grouping.ts';

/** A key or prefix. Each of its groups is a link, and so is its schema. */
export function PathLinks({ text }: { readonly text: string }): JSX.Element {
  const { at } = route.value;
  const groups = groupsOf(text);
  const last = text.slice(groups.at(-1)?.length ?? 0);
  const moment = at === undefined ? {} : { at };
  return (
    <>
      <h1 class="path">
        <a class="back" href={addressOf({ view: 'data', ...moment })} aria-label="Back to the tree">
          <Icon name="back" />
        </a>
        <a
          class="home"
          href={addressOf({ view: 'data', prefix: '', ...moment })}
          aria-label="All keys"
          title="All keys"
        >
          <Icon name="home" size={14} />
        </a>
        {groups.map((group, i) => (
          <a key={group} href={addressOf({ view: 'data', prefix: group, ...moment })}>
            {visible(group.slice(groups[i - 1]?.length ?? 0))}
          </a>
        ))}
        <span>{last === '' ? 'All keys' : visible(last)}</span>
      </h1>
      <SchemaLink name={text} />
    </>
  );
}
