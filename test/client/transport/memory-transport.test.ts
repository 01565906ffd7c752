import { expectTypeOf, it } from 'vitest';
import type { MemberDoor } from '../../../client/index.js';
import type { InProcessMember } from '../../../client/transport/memory-transport.js';

it('keeps MemberDoor as an alias of InProcessMember', () => {
  expectTypeOf<MemberDoor>().toEqualTypeOf<InProcessMember>();
});
