/** An AuthMember for a cluster with authentication disabled: every call is allowed. */
import { CallStats } from '../../../server/stats/call-stats.ts';
import type { AuthMember, Credentials } from '../../../server/member/auth/auth-member.ts';
import { MEMBER, NOBODY } from '../../../server/state/model/caller.ts';
import { accessRuleOf } from '../../../server/rpc/access-rules.ts';

const refuse = (): Promise<never> => Promise.reject(new Error('no users here'));

export const openAuth: AuthMember = {
  callerOf: () => NOBODY,
  nameOf: () => '',
  allow: () => Promise.resolve(),
  allowLocally: () => Promise.resolve(),
  onCallerRevoked: () => () => undefined,
  authenticate: refuse,
  enable: refuse,
  changePassword: refuse,
  change: refuse,
  status: refuse,
  user: refuse,
  role: refuse,
  names: refuse,
};

/** Like `openAuth`, but every call runs as the member itself. */
export const memberAuth: AuthMember = { ...openAuth, callerOf: () => MEMBER };
export const memberCallDeps = { auth: memberAuth, ruleOf: accessRuleOf, stats: new CallStats() };

export const openCallDeps = { auth: openAuth, ruleOf: accessRuleOf, stats: new CallStats() };

export const noCredentials: Credentials = {
  token: undefined,
  certificateName: () => undefined,
  address: () => '127.0.0.1:1',
};
