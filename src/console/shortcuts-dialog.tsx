import type { JSX } from 'preact';
import { Dialog } from './parts/dialog.js';

const GROUPS = {
  Everywhere: [
    ['?', 'Show these keys'],
    ['1', 'Data'],
    ['q', 'Query'],
    ['i', 'Indexes'],
    ['2', 'Cluster'],
    ['3', 'Schemas'],
    ['4', 'Access'],
    ['5', 'Backups'],
    ['6', 'Feeds'],
    ['7', 'Plugins'],
    ['Esc', 'Close, or go back'],
  ],
  Data: [
    ['/', 'Find keys'],
    ['t', 'Go to the tree'],
    ['n', 'New key'],
    ['c', 'Copy as code'],
    ['l', 'Follow changes live'],
    ['p', 'Pause the live changes'],
    ['r', 'Read the tree again'],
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

export function ShortcutsDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  return (
    <Dialog title="Keys" onClose={onClose} isWide>
      <div class="shortcuts">
        {Object.entries(GROUPS).map(([title, keys]) => (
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
