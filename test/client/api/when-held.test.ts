import { describe, expect, it } from 'vitest';
import { whenHeld } from '../../../client/index.js';

const lost = new Error('lost');
const fail = (): void => {
  throw lost;
};

describe('whenHeld', () => {
  it("passes its options to a fake's own method", async () => {
    const calls: unknown[] = [];
    const fake = { assertHeld: fail, whenHeld: async (options: unknown) => void calls.push(options) };
    await whenHeld(fake, { timeout: 5 });
    expect(calls).toEqual([{ timeout: 5 }]);
  });

  it('checks a fake lock or lease that lacks the method', async () => {
    await expect(whenHeld({ assertHeld: () => undefined })).resolves.toBeUndefined();
    await expect(whenHeld({ assertHeld: fail })).rejects.toBe(lost);
    await expect(whenHeld({ assertAlive: fail })).rejects.toBe(lost);
  });

  it.each([null, 'name', {}, Promise.resolve()])('rejects the owner %o', async (owner) => {
    await expect(whenHeld(owner as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});
