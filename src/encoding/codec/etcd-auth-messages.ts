// The types of the service Auth in proto/etcd.proto.

export interface Permission {
  /** 0 is READ, 1 is WRITE, and 2 is READWRITE. */
  readonly permType: number;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

interface Credentials {
  readonly name: string;
  readonly password: string;
}

/** `Response` has the fields that all responses share. */
export interface AuthMessages<Response> {
  AuthenticateRequest: Credentials;
  AuthenticateResponse: Response & { readonly token: string };
  AuthStatusResponse: Response & { readonly enabled: boolean; readonly authRevision: bigint };
  AuthNameRequest: { readonly name: string };
  AuthRoleRequest: { readonly role: string };
  AuthUserAddRequest: Credentials & { readonly options: { readonly noPassword: boolean } | null };
  AuthUserChangePasswordRequest: Credentials;
  AuthUserGrantRoleRequest: { readonly user: string; readonly role: string };
  AuthUserRevokeRoleRequest: { readonly name: string; readonly role: string };
  AuthRoleGrantPermissionRequest: { readonly name: string; readonly perm: Permission | null };
  AuthRoleRevokePermissionRequest: Omit<Permission, 'permType'> & { readonly role: string };
  AuthChangeResponse: Response;
  AuthRolesResponse: Response & { readonly roles: readonly string[] };
  AuthUserListResponse: Response & { readonly users: readonly string[] };
  AuthRoleGetResponse: Response & { readonly perm: readonly Permission[] };
}
