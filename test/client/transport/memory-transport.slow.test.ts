import { expectTypeOf, it } from 'vitest';
import type { MemberDoor } from '../../../client/index.js';
import type { InProcessMember } from '../../../client/transport/memory-transport.js';

it('the package exports the type MemberDoor as an alias of InProcessMember', () => {
  expectTypeOf<MemberDoor>().toEqualTypeOf<InProcessMember>();
});
