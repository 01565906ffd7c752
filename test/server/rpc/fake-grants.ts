/** A GrantMember that throws when used. Grants are tested with real members. */
import type { GrantMember } from '../../../server/member/grant-member.js';

const nobody = (): never => {
  throw new Error('this test does not expect a grant call');
};

export const NO_GRANTS: GrantMember = {
  acquire: nobody,
  release: nobody,
  proclaim: nobody,
  force: nobody,
  granted: nobody,
  blockingHolder: nobody,
  describe: nobody,
  ranked: nobody,
  next: nobody,
  header: nobody,
  timeMs: 0,
};
