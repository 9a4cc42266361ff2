import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { isLoginNeeded } from './api/request.ts';
import { Button } from './parts/button.tsx';
import { Field } from './parts/fields.tsx';
import { Logo } from './parts/icons.tsx';
import { Failure } from './parts/states.tsx';
import { loadSession, logIn, logInWithToken, session } from './state/session.ts';
import { useSubmit } from './state/use-submit.ts';

/** Somebody may have turned authentication on meanwhile. Then the login comes back by itself. */
async function goBack(): Promise<void> {
  isLoginNeeded.value = false;
  await loadSession().catch(() => (session.value = null));
}

/** Replaces every view while the node requires a login. */
export function Login(): JSX.Element {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  /** Null: the form asks for a user and a password. */
  const [token, setToken] = useState<string | null>(null);
  const { isBusy, error, onSubmit } = useSubmit(() =>
    token === null ? logIn(user, password) : logInWithToken(token.trim()),
  );
  return (
    <main class="login">
      <form onSubmit={onSubmit}>
        <Logo />
        <h1>Log in to Cairn</h1>
        <p class="note">{location.host}</p>
        {token !== null ? (
          <Field
            key="token"
            label="Token"
            type="password"
            value={token}
            onInput={setToken}
            requiredAs="token"
            isFirst
          />
        ) : (
          <>
            <Field label="User" autocomplete="username" value={user} onInput={setUser} requiredAs="username" isFirst />
            <Field
              label="Password"
              type="password"
              autocomplete="current-password"
              value={password}
              onInput={setPassword}
              requiredAs="password"
            />
          </>
        )}
        {error !== null && <Failure error={error} isSmall />}
        <Button type="submit" kind="primary" isBusy={isBusy}>
          Log in
        </Button>
        <p class="note">
          An administrator creates users in the console, or with <code>cairn user set</code>.
        </p>
        <button type="button" class="link" onClick={() => setToken(token === null ? '' : null)}>
          {token === null ? 'Use a token (required on an edge mirror)' : 'Use a password'}
        </button>
        {session.value?.required === false && (
          <button type="button" class="link" onClick={() => void goBack()}>
            Go back without logging in
          </button>
        )}
      </form>
    </main>
  );
}
