import type { JSX } from 'preact';
import { Dialog } from './parts/dialog.tsx';

const GROUPS = {
  Data: [
    ['/', 'Find keys'],
    ['t', 'Go to the tree'],
    ['n', 'New key'],
    ['c', 'Copy as code'],
    ['l', 'Follow changes live'],
    ['p', 'Pause the live changes'],
    ['r', 'Reload the tree'],
  ],
  Query: [
    ['Ctrl Enter', 'Run'],
    ['Esc', 'Cancel'],
    ['c', 'Copy as code'],
  ],
  'Indexes, schemas and access': [
    ['/', 'Filter the list'],
    ['n', 'New entry'],
    ['c', 'Copy as code'],
  ],
  Tree: [
    ['↑ ↓', 'Move'],
    ['→ ←', 'Open and close a group'],
    ['Enter', 'Show'],
  ],
  Editor: [
    ['Ctrl S', 'Save'],
    ['Ctrl F', 'Find in the value'],
    ['Ctrl Z', 'Undo'],
    ['Tab', 'Leave the editor'],
  ],
};

interface ShortcutsDialogProps {
  readonly views: readonly { readonly shortcut: string; readonly title: string }[];
  readonly onClose: () => void;
}

export function ShortcutsDialog({ views, onClose }: ShortcutsDialogProps): JSX.Element {
  const everywhere = [
    ['?', 'Show these shortcuts'],
    ...views.map(({ shortcut, title }) => [shortcut, title]),
    ['Esc', 'Close, or go back'],
  ];
  return (
    <Dialog title="Keys" onClose={onClose} isWide>
      <div class="shortcuts">
        {Object.entries({ Everywhere: everywhere, ...GROUPS }).map(([title, keys]) => (
          <section key={title}>
            <h3>{title}</h3>
            <dl>
              {keys.map(([key, text]) => (
                <div key={key}>
                  <dt>
                    <kbd>{key}</kbd>
                  </dt>
                  <dd>{text}</dd>
                </div>
              ))}
            </dl>
          </section>
        ))}
      </div>
    </Dialog>
  );
}
