/** A GrantMember that throws when used. Grants are tested with real members. */
import type { GrantMember } from '../../../server/member/grant-member.ts';

const unexpected = (): never => {
  throw new Error('this test does not expect a grant call');
};

export const NO_GRANTS: GrantMember = {
  acquire: unexpected,
  release: unexpected,
  proclaim: unexpected,
  force: unexpected,
  subscribe: unexpected,
  nameCount: unexpected,
  isExpiring: unexpected,
  joinsCrowd: unexpected,
  keeps: unexpected,
  granted: unexpected,
  blockingHolder: unexpected,
  values: unexpected,
  describe: unexpected,
  ranked: unexpected,
  next: unexpected,
  header: unexpected,
  time: { timeMs: 0, estimatedMs: 0 },
};
