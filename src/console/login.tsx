import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { isLoginNeeded } from './api/request.js';
import { Button } from './parts/button.js';
import { Field } from './parts/fields.js';
import { Logo } from './parts/icons.js';
import { Failure } from './parts/states.js';
import { loadSession, logIn, session } from './state/session.js';
import { useSubmit } from './state/use-submit.js';

/** Somebody may have turned authentication on meanwhile. Then the login comes back by itself. */
async function goBack(): Promise<void> {
  isLoginNeeded.value = false;
  await loadSession().catch(() => (session.value = null));
}

/** Shown instead of every view while the node wants to know who asks. */
export function Login(): JSX.Element {
  const [user, setUser] = useState('');
  const [password, setPassword] = useState('');
  const { isBusy, error, onSubmit } = useSubmit(() => logIn(user, password));
  return (
    <main class="login">
      <form onSubmit={onSubmit}>
        <Logo />
        <h1>Log in to Cairn</h1>
        <p class="note">{location.host}</p>
        <Field label="User" autocomplete="username" value={user} onInput={setUser} requiredAs="username" isFirst />
        <Field
          label="Password"
          type="password"
          autocomplete="current-password"
          value={password}
          onInput={setPassword}
          requiredAs="password"
        />
        {error !== null && <Failure error={error} isSmall />}
        <Button type="submit" kind="primary" isBusy={isBusy}>
          Log in
        </Button>
        <p class="note">
          An administrator makes users in the console, or with <code>cairn user set</code>.
        </p>
        {session.value?.required === false && (
          <button type="button" class="link" onClick={() => void goBack()}>
            Go back without logging in
          </button>
        )}
      </form>
    </main>
  );
}
