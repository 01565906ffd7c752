import { describe, expect, it } from 'vitest';
import { whenHeld } from '../../../client/index.ts';

describe('whenHeld', () => {
  it.each([null, 'name', {}, { assertHeld() {} }, Promise.resolve()])('rejects the owner %o', async (owner) => {
    await expect(whenHeld(owner as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});
