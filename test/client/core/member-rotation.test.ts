import { describe, expect, it } from 'vitest';
import { MemberRotation } from '../../../client/core/member-rotation.ts';

const first = { below: () => 0 };

/** Returns the members that the rotation chooses when each one fails in turn. */
function addressesTried(rotation: MemberRotation, count: number): readonly string[] {
  return Array.from({ length: count }, () => {
    const { current } = rotation;
    rotation.failed(current, 'refused');
    return current;
  });
}

describe('SDK failover to members discovered from the cluster', () => {
  it('tries them after all configured endpoints have failed', () => {
    const rotation = new MemberRotation(['a', 'b'], first);
    rotation.learn(['b', 'c', 'd', undefined]);
    expect(addressesTried(rotation, 6)).toEqual(['a', 'b', 'c', 'd', 'a', 'b']);
  });

  it('deduplicates their addresses', () => {
    const rotation = new MemberRotation(['a'], first);
    rotation.learn(['b', 'b', 'b']);
    expect(addressesTried(rotation, 4)).toEqual(['a', 'b', 'a', 'b']);
  });

  it('does not use them while a configured endpoint responds', () => {
    const rotation = new MemberRotation(['a', 'b'], first);
    rotation.learn(['c']);
    rotation.failed('a', 'refused');
    rotation.answered('b');
    rotation.failed('b', 'refused');
    expect(rotation.current).toBe('a');
    // Behind a proxy, the leader's advertised address may be unreachable.
    expect(rotation.prefer(['c'])).toBeUndefined();
  });

  it('switches from one discovered member to another that is reported as the leader', () => {
    const rotation = new MemberRotation(['a'], first);
    rotation.learn(['b', 'c']);
    addressesTried(rotation, 1);
    rotation.answered('b');
    expect([rotation.current, rotation.prefer(['c']), rotation.current]).toEqual(['b', 'c', 'c']);
    rotation.failed('c', 'refused');
    expect(rotation.current).toBe('a');
  });
});

describe('in SDK failover, a sole configured endpoint (such as a load balancer)', () => {
  it('is tried again after a dropped connection, before the advertised addresses', () => {
    const rotation = new MemberRotation(['service'], first);
    rotation.learn(['a', 'b']);
    rotation.answered('service');
    expect(addressesTried(rotation, 5)).toEqual(['service', 'service', 'a', 'b', 'service']);
  });

  it('is preferred over the advertised member addresses as soon as it responds again', () => {
    const rotation = new MemberRotation(['service'], first);
    rotation.learn(['a', 'b']);
    addressesTried(rotation, 1);
    rotation.answered('service');
    expect([rotation.prefer(['b']), rotation.current]).toEqual([undefined, 'service']);
  });
});
