import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Button } from '../parts/button.tsx';
import { Dialog } from '../parts/dialog.tsx';
import { shortcuts } from '../parts/shortcuts.ts';
import { settings } from '../state/settings.ts';
import { Code, LanguageSwitch } from './code-block.tsx';
import type { Snippets } from './snippets.ts';

export type Action = readonly [title: string, snippets: Snippets];

interface CodeButtonProps {
  readonly actions: () => readonly Action[];
  /** Why there is no code now. */
  readonly blocked?: string | null;
}

/** The button, and the key `c`, that show every action of a view as code to copy. */
export function CodeButton({ actions, blocked = null }: CodeButtonProps): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => shortcuts({ c: () => setOpen(blocked === null) }), [blocked]);
  return (
    <>
      <Button
        icon="code"
        label="Copy as curl, TypeScript or command (c)"
        blocked={blocked}
        onClick={() => setOpen(true)}
      />
      {isOpen && blocked === null && (
        <Dialog title="Do it from code" onClose={() => setOpen(false)} isWide>
          <LanguageSwitch />
          {actions().map(([title, snippets]) => (
            <section key={title} class="code-action">
              <h3>{title}</h3>
              <Code text={snippets[settings.language.value]} label={`Copy: ${title}`} />
            </section>
          ))}
        </Dialog>
      )}
    </>
  );
}
