import { describe, expect, it } from 'vitest';
import { revision } from '../../../../client/core/ids.ts';
import { RangeMirror } from '../../../../client/recipes/runtime/range-mirror.ts';

describe('RangeMirror.isCurrent (whether a local copy of a key range is up to date)', () => {
  it('is false until the watch reaches the revision passed to expectWrite()', () => {
    const copy = new RangeMirror();
    copy.expectWrite(9);
    copy.apply({ kind: 'synced', revision: revision(8) });
    expect(copy.isCurrent).toBe(false);
    copy.apply({ kind: 'events', events: [], revision: revision(9) });
    expect(copy.isCurrent).toBe(true);
  });

  it('is true after a reload, even if a backup restore has removed a write that it was waiting for', () => {
    const copy = new RangeMirror();
    copy.expectWrite(9);
    copy.apply({ kind: 'resync', revision: revision(3) });
    expect(copy.isCurrent).toBe(false);
    copy.apply({ kind: 'synced', revision: revision(3) });
    expect(copy.isCurrent).toBe(true);
  });
});
