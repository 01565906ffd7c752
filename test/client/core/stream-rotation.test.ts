import { expect, it } from 'vitest';
import type { DiscoveredMembers } from '../../../client/core/member-rotation.js';
import { StreamRotation } from '../../../client/core/stream-rotation.js';

const first = { below: () => 0 };

it('a stream goes from one named member to the next, once for each that fails', () => {
  const rotation = new StreamRotation(['a', 'b'], first);
  rotation.failed('a');
  rotation.failed('a');
  expect(rotation.current).toBe('b');
  rotation.failed('b');
  expect(rotation.current).toBe('a');
});

it('it goes where calls are answered, and back to the named ones in between', () => {
  const told: DiscoveredMembers = { addresses: ['x', 'y'] };
  const rotation = new StreamRotation(['a', 'b'], first, told);
  told.fallbackMember = 'x';
  const turns = Array.from({ length: 5 }, () => {
    const { current } = rotation;
    rotation.failed(current);
    return current;
  });
  expect(turns).toEqual(['a', 'x', 'b', 'x', 'a']);
});
