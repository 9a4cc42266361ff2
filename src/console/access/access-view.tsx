import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import * as calls from '../../client/management/calls.ts';
import { pausingFeedsWarning } from '../../client/management/feeds-without-user.ts';
import { isLoginNeeded, send } from '../api/request.ts';
import { authenticationSnippets, initCommand } from '../code/admin-snippets.ts';
import { Code } from '../code/code-block.tsx';
import { Button } from '../parts/button.tsx';
import { Card } from '../parts/card.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { SegmentedControl } from '../parts/fields.tsx';
import { PageHead } from '../parts/page-head.tsx';
import { Failure, PendingPage } from '../parts/states.tsx';
import { go, route } from '../state/address.ts';
import { useLoaded, usePolled } from '../state/poll.ts';
import { hasRight, loadSession, session, useAccessBlocked } from '../state/session.ts';
import { sayChanged } from './changes.ts';
import { PasswordDialog } from './password-dialog.tsx';
import { Roles } from './roles.tsx';
import { Tokens } from './tokens.tsx';
import { Users } from './users.tsx';

const TITLES = { users: 'Users', roles: 'Roles', tokens: 'Tokens' };
const LISTS = { users: Users, roles: Roles, tokens: Tokens };

/** The page follows `cairn init` and `cairn auth enable` in a terminal beside it. */
const EVERY_MS = 5_000;

export function AccessView(): JSX.Element {
  const { error, again } = usePolled(loadSession, EVERY_MS);
  const [dialog, setDialog] = useState<'enable' | 'disable' | 'password' | null>(null);
  // A new password changes the user's ETag, so the list must be read again.
  const [passwordChanges, setPasswordChanges] = useState(0);
  const blocked = useAccessBlocked('admin');
  const ownBlocked = useAccessBlocked(null);
  const close = (): void => setDialog(null);
  if (session.value === null) return <PendingPage what="users" error={error} onRetry={again} />;
  const { enabled, required, initialized, user } = session.value;
  const { tab: named } = route.value;
  const isAdmin = hasRight('admin');
  const adminTab = named === 'roles' || named === 'tokens' ? named : 'users';
  const tab = isAdmin ? adminTab : 'tokens';
  const List = LISTS[tab];
  const title = enabled ? 'Authentication is on' : `Authentication is off${required ? ' in the cluster' : ''}`;
  const whileOff = required
    ? 'This node still requires a login. Other nodes might accept requests without one.'
    : 'Anyone who can reach a port may read and change all keys.';
  const text = enabled ? 'Each request needs a user whose roles allow it.' : whileOff;
  return (
    <main class="page admin">
      <PageHead level={enabled ? 'good' : 'warning'} title={title} text={text}>
        {user !== null && (
          <>
            <Button blocked={ownBlocked} onClick={() => setDialog('password')}>
              Change my password
            </Button>
            <Button
              kind={enabled ? 'plain' : 'primary'}
              blocked={blocked}
              onClick={() => setDialog(enabled ? 'disable' : 'enable')}
            >
              {enabled ? 'Turn it off' : 'Turn it on'}
            </Button>
          </>
        )}
      </PageHead>
      {user === null ? (
        <Steps isInitialized={initialized} />
      ) : (
        <>
          {isAdmin && (
            <SegmentedControl
              label="What to show"
              value={tab}
              options={TITLES}
              onChange={(next) => go({ view: 'access', tab: next })}
            />
          )}
          <List key={passwordChanges} self={user} />
        </>
      )}
      {dialog === 'password' && user !== null && (
        <PasswordDialog name={user} isOwn onSaved={() => setPasswordChanges(passwordChanges + 1)} onClose={close} />
      )}
      {(dialog === 'enable' || dialog === 'disable') && (
        <SwitchDialog isOn={dialog === 'enable'} blocked={blocked} onClose={close} />
      )}
    </main>
  );
}

function Steps({ isInitialized }: { readonly isInitialized: boolean }): JSX.Element {
  return (
    <Card name="steps" title="How to turn authentication on">
      <ol class="steps">
        <li>
          {isInitialized ? (
            'The first administrator exists.'
          ) : (
            <>
              Create the first administrator by running this command on the node's machine. The command needs to read
              the file admin-token in the node's data directory.
              <Code
                text={initCommand()}
                placeholders={{ DATA_DIR: 'the --data-dir of the node, which is ./data by default' }}
              />
            </>
          )}
        </li>
        <li>
          Log in here. Create roles and users, and give each program a token.
          {isInitialized && (
            <p>
              <Button kind="primary" onClick={() => (isLoginNeeded.value = true)}>
                Log in
              </Button>
            </p>
          )}
        </li>
        <li>
          Turn authentication on, on this page or with <code>cairn auth enable</code>. From then on the nodes refuse
          requests without a token.
        </li>
      </ol>
    </Card>
  );
}

interface SwitchDialogProps {
  readonly isOn: boolean;
  readonly blocked: string | null;
  readonly onClose: () => void;
}

function SwitchDialog({ isOn, blocked, onClose }: SwitchDialogProps): JSX.Element {
  const state = isOn ? 'on' : 'off';
  const feeds = useLoaded(isOn ? (signal) => send(calls.listFeeds, { signal }) : null, [isOn]);
  const warning = feeds.value && pausingFeedsWarning(feeds.value);
  return (
    <Confirm
      title={`Turn authentication ${state}`}
      action={`Turn it ${state}`}
      isDangerous={!isOn}
      blocked={blocked ?? (isOn && feeds.value === null ? 'It is not known yet which feeds will pause' : null)}
      snippets={authenticationSnippets(isOn)}
      onClose={onClose}
      onConfirm={async () => {
        sayChanged(`Authentication is ${state}`, await send(calls.setAuthentication(isOn)));
        await loadSession();
      }}
    >
      {isOn ? (
        <p>All nodes then refuse requests without a token. Give your programs their tokens first.</p>
      ) : (
        <p>
          Anyone who can reach a port may then read and change all keys. Users, roles and tokens stay. A node that other
          machines can reach still requires a login, unless it runs with <code>--insecure</code>.
        </p>
      )}
      {warning !== null && <p class="warning">{warning}</p>}
      {feeds.error !== null && <Failure error={feeds.error} isSmall />}
    </Confirm>
  );
}
