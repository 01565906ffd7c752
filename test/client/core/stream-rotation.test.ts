import { expect, it } from 'vitest';
import type { DiscoveredMembers } from '../../../client/core/member-rotation.js';
import { StreamRotation } from '../../../client/core/stream-rotation.js';

const first = { below: () => 0 };

it('a reconnecting SDK stream does not skip an endpoint when one failure is reported twice', () => {
  const rotation = new StreamRotation(['a', 'b'], first);
  rotation.failed('a');
  rotation.failed('a');
  expect(rotation.current).toBe('b');
  rotation.failed('b');
  expect(rotation.current).toBe('a');
});

it('a reconnecting SDK stream tries the last working member after each configured endpoint that fails', () => {
  const discovered: DiscoveredMembers = { addresses: ['x', 'y'] };
  const rotation = new StreamRotation(['a', 'b'], first, discovered);
  discovered.fallbackMember = 'x';
  const tried = Array.from({ length: 5 }, () => {
    const { current } = rotation;
    rotation.failed(current);
    return current;
  });
  expect(tried).toEqual(['a', 'x', 'b', 'x', 'a']);
});
