import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterRight, KeyRight, Role, Rule } from '../../base/roles.ts';
import * as calls from '../../client/management/calls.ts';
import { sendIfUnchanged } from '../api/conditional-change.ts';
import { listSnippets, roleSnippets } from '../code/admin-snippets.ts';
import { Button } from '../parts/button.tsx';
import { Confirm } from '../parts/confirm.tsx';
import { Entry, EntryList } from '../parts/entry-list.tsx';
import { Checkbox, Field, Select, toggled } from '../parts/fields.tsx';
import { Empty } from '../parts/states.tsx';
import { count, visible } from '../parts/text.ts';
import { addressOf, changeIfStillAt, route } from '../state/address.ts';
import { useAccessBlocked } from '../state/session.ts';
import { sayChanged, useEntries, type Tagged } from './changes.ts';
import { RemoveDialog } from './remove-dialog.tsx';

/** All keys are a choice of their own, so that a field that was left empty does not allow them. */
const SCOPES = { prefix: 'Prefix', key: 'Key', all: 'All keys' };
const NEW_ROW: Row = { scope: 'prefix', text: '', rights: ['read'] };
const KEY_RIGHTS: readonly KeyRight[] = ['read', 'write'];
const CLUSTER_RIGHTS: readonly (readonly [ClusterRight, string])[] = [
  ['metrics', 'metrics and the status of the cluster'],
  ['backup', 'start and stop backups, which contain all keys'],
  ['feeds', 'see all feeds, and create feeds for keys that the user can read'],
  ['mirror', 'mirror the keys that the user can read to an edge cluster'],
  ['standby', 'copy password hashes as a standby, and demote this cluster in a failover'],
  ['admin', 'users, roles, schemas, nodes, and all of the above'],
];

export function Roles(): JSX.Element {
  const roles = useEntries('roles');
  const users = useEntries('users').value;
  const blocked = useAccessBlocked('admin');
  const [isNew, setNew] = useState(false);
  const [removed, setRemoved] = useState<Tagged<Role> | null>(null);
  const shown = route.value;
  const { name } = shown;
  const open = roles.value?.find((role) => role.name === name);
  // The list is outdated after a change, and after a conflict too.
  const close = (): void => {
    setNew(false);
    setRemoved(null);
    roles.again();
  };
  return (
    <>
      {name !== undefined && roles.value !== null && open === undefined && (
        <p class="note" role="status">
          There is no role {name}.
        </p>
      )}
      <EntryList
        noun="role"
        entries={roles}
        idOf={(role) => role.name}
        textOf={(role) => `${role.name} ${roleText(role)}`}
        empty={<Empty icon="lock" title="No roles yet" />}
        blocked={blocked}
        onNew={() => setNew(true)}
        code={() => [
          ['List the roles', listSnippets('roles')],
          ['Create a role', roleSnippets({ name: 'NAME', allow: [{ prefix: 'orders/', rights: ['read'] }] })],
        ]}
        render={(role) => {
          const owners = users?.filter((user) => user.roles.includes(role.name)).length;
          return (
            <Entry
              name={role.name}
              address={addressOf({ ...shown, name: role.name })}
              label={owners !== undefined && <span class="label">{count(owners, 'user')}</span>}
              detail={roleText(role)}
            >
              <Button
                icon="trash"
                label={`Delete the role ${role.name}`}
                blocked={blocked ?? (owners ? `Remove it from its ${count(owners, 'user')} first` : null)}
                onClick={() => setRemoved(role)}
              />
            </Entry>
          );
        }}
      />
      {isNew && <RoleDialog role={null} blocked={blocked} onClose={close} />}
      {open !== undefined && (
        <RoleDialog
          key={open.name}
          role={open}
          blocked={blocked}
          onClose={() => {
            changeIfStillAt(shown, { name: undefined });
            roles.again();
          }}
        />
      )}
      {removed !== null && (
        <RemoveDialog kind="roles" name={removed.name} etag={removed.etag} blocked={blocked} onClose={close}>
          <p>Tokens from an external identity provider that name this role lose its rights. This can't be undone.</p>
        </RemoveDialog>
      )}
    </>
  );
}

interface RoleDialogProps {
  /** Null for a new role. */
  readonly role: Tagged<Role> | null;
  readonly blocked: string | null;
  readonly onClose: () => void;
}

/** A rule about keys, as the form has it. */
interface Row {
  readonly scope: keyof typeof SCOPES;
  readonly text: string;
  readonly rights: readonly KeyRight[];
}

function RoleDialog({ role, blocked, onClose }: RoleDialogProps): JSX.Element {
  // Keeps the role as it was when the dialog opened, because the list is still polled.
  const [base] = useState(role);
  const [name, setName] = useState(base?.name ?? '');
  const [rows, setRows] = useState(() => base?.allow.flatMap(rowsOf) ?? [NEW_ROW]);
  const [ranges, setRanges] = useState(() => base?.allow.filter((rule) => 'start' in rule) ?? []);
  const [cluster, setCluster] = useState(() =>
    (base?.allow ?? []).flatMap((rule) => ('cluster' in rule ? rule.cluster : [])),
  );
  const [rateLimit, setRateLimit] = useState(base?.rateLimit ?? '');
  const allow = [...rows.map(ruleOf), ...ranges, ...(cluster.length === 0 ? [] : [{ cluster }])];
  const wanted: Role = { name, allow, ...(rateLimit !== '' && { rateLimit }) };
  const problem = whyNotSaved(name, rows);
  return (
    <Confirm
      title={base === null ? 'New role' : `Role ${name}`}
      action={base === null ? 'Create' : 'Save'}
      blocked={blocked ?? problem}
      {...(problem === null && { snippets: roleSnippets(wanted) })}
      onClose={onClose}
      onConfirm={async () => {
        const { name: _, ...role } = wanted;
        const done = await sendIfUnchanged(calls.setRole(name, role), base?.etag);
        sayChanged(`${base === null ? 'Created' : 'Saved'} the role ${name}`, done);
      }}
    >
      {base === null && <Field label="Name" value={name} onInput={setName} isFirst />}
      <fieldset>
        <legend>Rights on keys</legend>
        {rows.map((row, i) => (
          <RuleRow
            key={i}
            row={row}
            number={i + 1}
            onChange={(next) => setRows(rows.with(i, next))}
            onRemove={() => setRows(rows.toSpliced(i, 1))}
          />
        ))}
        {ranges.map((rule, i) => (
          <div key={ruleText(rule)} class="actions">
            <code>{ruleText(rule)}</code>
            <Button icon="close" label={`Remove range ${i + 1}`} onClick={() => setRanges(ranges.toSpliced(i, 1))} />
          </div>
        ))}
        <Button icon="plus" onClick={() => setRows([...rows, NEW_ROW])}>
          Add a rule
        </Button>
        <p class="note">
          End a prefix with a separator: <code>orders</code> also allows <code>orders-secret</code>.
        </p>
      </fieldset>
      <fieldset>
        <legend>Rights on the cluster</legend>
        {CLUSTER_RIGHTS.map(([right, text]) => (
          <Checkbox
            key={right}
            isChecked={cluster.includes(right)}
            onChange={(isIn) => setCluster(toggled(cluster, right, isIn))}
          >
            {right} <small class="note">{text}</small>
          </Checkbox>
        ))}
      </fieldset>
      <Field
        label="Rate limit"
        value={rateLimit}
        onInput={setRateLimit}
        hint="The maximum request rate for each user on each node, such as 5000/s or 300/m. Leave empty for the node's limit."
      />
    </Confirm>
  );
}

interface RuleRowProps {
  readonly row: Row;
  readonly number: number;
  readonly onChange: (row: Row) => void;
  readonly onRemove: () => void;
}

function RuleRow({ row, number, onChange, onRemove }: RuleRowProps): JSX.Element {
  return (
    <div class="rule" role="group" aria-label={`Rule ${number}`}>
      <Select
        label="Applies to"
        isBare
        value={row.scope}
        options={SCOPES}
        onChange={(scope) => onChange({ ...row, scope })}
      />
      <input
        class="mono"
        aria-label={SCOPES[row.scope]}
        disabled={row.scope === 'all'}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        value={row.scope === 'all' ? '' : row.text}
        onInput={(event) => onChange({ ...row, text: event.currentTarget.value })}
      />
      <div class="actions">
        {KEY_RIGHTS.map((right) => (
          <Checkbox
            key={right}
            isChecked={row.rights.includes(right)}
            onChange={(isIn) => onChange({ ...row, rights: toggled(row.rights, right, isIn) })}
          >
            {right}
          </Checkbox>
        ))}
        <Button icon="close" label={`Remove rule ${number}`} onClick={onRemove} />
      </div>
    </div>
  );
}

function rowsOf(rule: Rule): Row[] {
  if ('cluster' in rule || 'start' in rule) return [];
  if ('key' in rule) return [{ scope: 'key', text: rule.key, rights: rule.rights }];
  return [{ scope: rule.prefix === '' ? 'all' : 'prefix', text: rule.prefix, rights: rule.rights }];
}

function ruleOf({ scope, text, rights }: Row): Rule {
  return scope === 'key' ? { key: text, rights } : { prefix: scope === 'all' ? '' : text, rights };
}

function whyNotSaved(name: string, rows: readonly Row[]): string | null {
  if (name === '') return 'Type a name first';
  if (!/^[A-Za-z0-9][\w.-]*$/.test(name)) return 'A name begins with a letter or a digit, and may have . _ - too';
  for (const [i, { scope, text, rights }] of rows.entries()) {
    if (scope !== 'all' && text === '') return `Rule ${i + 1} needs a ${scope}, or remove it`;
    if (rights.length === 0) return `Rule ${i + 1} needs a right, or remove it`;
  }
  return null;
}

/** What a role allows, in one line. */
export function roleText({ allow, rateLimit }: Role): string {
  const parts = [...allow.map(ruleText), ...(rateLimit === undefined ? [] : [`at most ${rateLimit}`])];
  return parts.join(' · ') || 'Allows nothing';
}

function ruleText(rule: Rule): string {
  if ('cluster' in rule) return rule.cluster.join(', ');
  const rights = rule.rights.join(', ');
  if ('start' in rule) return `${rights}: range [${visible(rule.start)}, ${visible(rule.end)})`;
  if ('key' in rule) return `${rights}: key ${visible(rule.key)}`;
  return `${rights}: ${rule.prefix === '' ? 'all keys' : `prefix ${visible(rule.prefix)}`}`;
}
