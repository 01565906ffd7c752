import { describe, expect, it } from 'vitest';
import { LeaseBinding } from '../../../client/core/lease-binding.ts';

const [MAIN, SPARE] = [{}, {}];
const BOTH = [MAIN, SPARE];

/** Returns a binding whose first renewal got `epoch` on both streams, and the epochs that its second renewal sends. */
function bound(epoch: string) {
  const binding = new LeaseBinding(500);
  binding.next(BOTH);
  for (const stream of BOTH) binding.answered(stream, 1n, epoch);
  const fieldsOn = binding.next(BOTH);
  return { binding, epochs: BOTH.map((stream) => fieldsOn(stream).epoch) };
}

describe('LeaseBinding', () => {
  it('binds to a pair of streams, and is broken only when both are', () => {
    const { binding, epochs } = bound('3.1/');
    binding.broke(MAIN);
    expect([epochs, binding.isBroken]).toEqual([['3.1/1', '3.1/2'], false]);
    binding.broke(SPARE);
    expect(binding.isBroken).toBe(true);
  });

  it('binds to one stream if the epoch allows no pair, and stays broken until a newer renewal succeeds', () => {
    const { binding, epochs } = bound('3.1');
    binding.broke(MAIN);
    binding.answered(SPARE, 2n, '3.1');
    expect([epochs, binding.isBroken, binding.isOutdated([SPARE])]).toEqual([['3.1', ''], true, true]);
    binding.next([SPARE]);
    expect([binding.answered(SPARE, 3n, '3.1'), binding.isBroken]).toEqual(['bound', false]);
  });

  it('requests no further renewal while one member cannot bind the lease', () => {
    const { binding } = bound('3.1/');
    binding.answered(MAIN, 2n, undefined);
    binding.answered(SPARE, 2n, '3.2/');
    expect(binding.isOutdated(BOTH)).toBe(false);
  });
});
