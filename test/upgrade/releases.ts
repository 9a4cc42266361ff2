export interface Release {
  readonly name: string;
  readonly commit: string;
  /** The highest cluster version that it can run. Null for data format 1, which has none. */
  readonly version: number | null;
  /** The name of its archives in test/fixtures/, if an earlier build wrote those of its cluster version. */
  readonly fixture?: string;
}

/** Every release, the oldest first. All tests of upgrades follow from this list. */
export const RELEASES: readonly Release[] = [
  { name: '0.1.0', commit: '9a5227425df8ec3c14f4d58d527f6be03451d9f7', version: null },
  { name: '0.1.1', commit: '21ecdda4beb56967606106175c8ef8ece7fffc37', version: 5 },
  { name: '0.2.0', commit: '1de8ec24c10a406a61d08c4f5f96bf5b487536c0', version: 12 },
  { name: '0.3.0', commit: '8bdcfaa4acbf8b3f669c165476e11a84c5d5d7d2', version: 14 },
  { name: '0.4.0', commit: 'c03d9cab38adabb6f653b6294961cd7f284f46ff', version: 15 },
  { name: '0.5.0', commit: '01e9bbc8cffd9e61328b80c30377f0fe4bf17b76', version: 16 },
  { name: '0.6.0', commit: 'baf6731ba9db1da8620cbf793aea5a32e89f4977', version: 17 },
  { name: '0.7.0', commit: '7ce55da7d42a2899a2282055e01cf224c4fce4c7', version: 18 },
  { name: '0.8.0', commit: '9809f77606eefbb6e4b3ccad5aace4e3900aa79b', version: 19 },
  { name: '0.9.0', commit: '1a347a150ac5a100182b768ae389f5e6ca6557b7', version: 20 },
  { name: '0.10.0', commit: 'b18d6476d7e47a203582fef71208a9693c81356a', version: 20, fixture: 'release-0.10.0' },
  { name: '0.11.0', commit: '133610909b302fcbd0a5de4d71dea41bd74335b1', version: 20, fixture: 'release-0.11.0' },
  { name: '0.12.0', commit: 'c47bc7a0d652c8392c6e4710351a2df643531eb1', version: 21, fixture: 'release-0.12.0' },
];
