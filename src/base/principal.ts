/**
 * For whom a request is carried out: the name of a user, and behind a line break the roles that its
 * token adds, separated by spaces. It is one string, as only `access/` needs the parts and
 * everything else passes it on.
 *
 * Between nodes the two parts are separate fields. A node that does not know `roles` then judges by
 * the stored roles of the user, so it may refuse more but never allows more.
 */
export type Principal = string;

/** No user name contains this character. */
const SEPARATOR = '\n';

export function principalOf(user: string, roles: string | null | undefined): Principal {
  return roles ? `${user}${SEPARATOR}${roles}` : user;
}

export function userField(principal: Principal | undefined): string | null {
  if (principal === undefined) return null;
  const end = principal.indexOf(SEPARATOR);
  return end === -1 ? principal : principal.slice(0, end);
}

export function rolesField(principal: Principal | undefined): string | null {
  const end = principal?.indexOf(SEPARATOR) ?? -1;
  return end === -1 ? null : principal!.slice(end + 1);
}
